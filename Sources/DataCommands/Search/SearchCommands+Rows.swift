import Commands

/// The commands on search indexes (docs/search.md).
enum SearchCommands {
    /// The module that clients look for, and the version whose syntax Martlet follows.
    static let module = (name: "search", version: 21005)

    /// The first Redis with these commands built in.
    private static let since = "8.0.0"

    static let rows: [Command] = [
        row(
            "FT.ALIASADD alias index:string", "Adds an alias to an index.", complexity: "O(1)",
            flags: [.write, .denyOOM], use: .aliases, body: .write(aliasadd)),
        row(
            "FT.ALIASDEL alias", "Removes an alias.", complexity: "O(1)", flags: [.write],
            use: .aliases, body: .write(aliasdel)),
        row(
            "FT.ALIASLIST index:string", "Returns the aliases of an index.",
            complexity: "O(N) for N indexes and aliases.", flags: [.readonly], use: .describes,
            body: .read(aliaslist)),
        row(
            "FT.ALIASUPDATE alias index:string",
            "Adds an alias to an index, and removes it from another.",
            complexity: "O(1)", flags: [.write, .denyOOM], use: .aliases, body: .write(aliasupdate)),
        row(
            "FT.ALTER index:string [SKIPINITIALSCAN] SCHEMA ADD attribute [attribute ...]",
            "Adds fields to an index, which is then built again.",
            complexity: "O(1), and O(N) in the background for N keys.", flags: [.write, .denyOOM],
            use: .describes, body: .write(alter, weigh: weighAlter)),
        row(
            "FT.CREATE index:string [ON <kind: HASH | JSON>] [PREFIX count prefix [prefix ...]] SCHEMA attribute [attribute ...]",
            "Creates an index over the hashes or documents with some prefixes.",
            complexity: "O(1), and O(N) in the background for N keys.", flags: [.write, .denyOOM],
            use: .defines, body: .write(create, weigh: weighCreate)),
        row(
            "FT.DROPINDEX index:string [DD]", "Removes an index, and with DD its keys.",
            complexity: "O(1), or O(N) for N deleted keys.", flags: [.write],
            categories: [.search, .dangerous], events: .deleteIndexed, use: .drops,
            body: .write(dropindex)),
        row(
            "FT.INFO index:string [shape: FLAT | RESP2]",
            "Returns an index's definition, size and progress.",
            complexity: "O(1)",
            flags: [.readonly], use: .describes, body: .read(info)),
        row(
            "FT.MGET index:string document:string [document:string ...]",
            "Returns the contents of keys, or nil for those that the index doesn't cover.",
            complexity: "O(N) for N returned bytes.", flags: [.readonly], use: .describes,
            body: .read(mget)),
        row(
            "FT.SEARCH index:string query [NOCONTENT] [RETURN count identifier [identifier ...]] "
                + "[SORTBY sortby [order: ASC | DESC]] [LIMIT offset num:integer] "
                + "[PARAMS nargs:integer name value [name value ...]] [DIALECT dialect:integer] [RESP2]",
            "Returns the keys that match conditions on TAG, NUMERIC and GEO fields.",
            complexity:
                "O(M log N) for M matches of the most selective condition; O(N) without one.",
            flags: [.readonly], use: .searches, body: .read(search)),
        row(
            "FT.TAGVALS index:string field_name", "Returns the distinct tags of a field.",
            complexity: "O(N) for N indexed keys.", flags: [.readonly],
            categories: [.search, .dangerous],
            use: .searches, body: .read(tagvals)),
        row(
            "FT._LIST", "Returns the names of the database's indexes.",
            complexity: "O(N) for N indexes.",
            flags: [.readonly], use: .names, body: .read(list)),
    ]

    private static func row(
        _ line: String, _ summary: String, complexity: String, flags: CommandFlags,
        categories: CommandCategories? = nil, events: KeyEventRule = .none, use: IndexUse,
        body: Command.Body
    ) -> Command {
        Command(
            line, summary, since: since, group: .search, complexity: complexity,
            flags: flags.union(.coordinates), categories: categories,
            differs: Command.followsDocumentation,
            does: flags.contains(.write)
                ? .write(.long, .anyKeys, events) : .read(.long, .anyKeys, .leader),
            index: use, body: body)
    }
}
