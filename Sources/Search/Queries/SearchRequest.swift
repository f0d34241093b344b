package import JSON
import Primitives

/// The arguments of `FT.SEARCH`, resolved against an index's schema.
package struct SearchRequest: Sendable {
    /// One value that `RETURN` asks for.
    package struct Column: Sendable {
        /// Its name in the reply.
        package let label: [UInt8]
        /// The hash field, in an index of hashes.
        package let identifier: [UInt8]
        /// In an index of documents; `nil` for a name that is neither in the schema nor a path.
        package let path: JSONPath?
    }

    /// The work of parsing one byte, in the units of ``WorkMeter``.
    package static let workPerByte = 64

    package private(set) var query = Query.all([])
    /// `nil`: the whole key.
    package private(set) var columns: [Column]?
    package private(set) var hasContent = true
    package private(set) var order: (field: Int, isDescending: Bool)?
    /// The positions of the wanted results, among all in their order.
    package private(set) var page = 0..<10
    package private(set) var dialect = 1
    /// Whether the reply has RESP2's shape in either protocol.
    package private(set) var isRESP2 = false
    /// Whether a member that is null is returned as nil, instead of being omitted.
    package var returnsNulls: Bool { featureVersion >= FeatureVersion.searchCompatibility }
    private let featureVersion: UInt16
    private var unknownOrder: SearchError?

    /// The most bytes that parameters can add to the query. `words` are the arguments from the query on.
    package static func substitutedByteCount(in words: [[UInt8]]) -> Int {
        let longest = words.dropFirst().map(\.count).max() ?? 0
        let query = words.first ?? []
        let count = query.span.occurrences(of: UInt8(ascii: "$"))
        return min(count * longest, SearchLimits.queryByteCount)
    }

    /// - Parameters:
    ///   - words: The arguments, from the query on.
    ///   - definition: The index's.
    ///   - featureVersion: The shard's feature version.
    ///   - distance: For the conditions on `GEO` fields.
    /// - Throws: What is wrong with the arguments, or which missing feature they need.
    package init(
        words: [[UInt8]], for definition: IndexDefinition, featureVersion: UInt16,
        distance: @escaping Coordinates.Distance
    )
        throws(SearchError)
    {
        self.featureVersion = featureVersion
        var reader = WordReader(words)
        let text = try reader.word(of: "the query")
        var parameters: [QueryParameters.Pair] = []
        var filters: [Query] = []
        var columnLists: [[[UInt8]]] = []
        var textOption: String?
        while !reader.isAtEnd {
            let option = reader.keyword
            let word = try reader.word(of: option)
            switch option {
            case "NOCONTENT": hasContent = false
            case "RESP2": isRESP2 = true
            case "RETURN" where featureVersion >= FeatureVersion.searchCompatibility:
                columnLists.append(try reader.list(of: option))
            case "RETURN": try readColumns(try reader.list(of: option), definition)
            case "SORTBY": try readOrder(&reader, definition)
            case "LIMIT":
                let offset = try reader.integer(of: option, in: 0...1 << 53)
                page =
                    offset..<offset
                    + (try reader.integer(of: option, in: 0...SearchLimits.pageCount))
            case "DIALECT": dialect = try reader.integer(of: option, in: 1...4)
            case "PARAMS":
                var pairs = WordReader(try reader.list(of: option))
                while !pairs.isAtEnd {
                    let name = try pairs.word(of: option)
                    parameters.append((name, try pairs.word(of: "the last of PARAMS")))
                }
            case "FILTER": filters.append(try Self.numericFilter(&reader, definition))
            case "GEOFILTER":
                let position = try Self.field(&reader, .geo, of: option, definition)
                var circle: [[UInt8]] = []
                for _ in 0..<4 { circle.append(try reader.word(of: option)) }
                filters.append(try QueryParser.circle(circle, of: position, distance))
            case "INKEYS": filters.append(.keys(try reader.list(of: option)))
            // These can't change a result without full-text terms. Counts are always exact, and results never partial.
            case "VERBATIM", "NOSTOPWORDS", "INORDER", "WITHCOUNT", "WITHOUTCOUNT": break
            case "LANGUAGE", "EXPANDER", "SCORER", "SLOP": _ = try reader.word(of: option)
            case "INFIELDS": _ = try reader.list(of: option)
            case "TIMEOUT": _ = try reader.integer(of: option)
            case "WITHSCORES", "EXPLAINSCORE": textOption = option
            case "SUMMARIZE", "HIGHLIGHT", "WITHPAYLOADS", "PAYLOAD": throw .needsText(option)
            case "WITHSORTKEYS": throw SearchError("Martlet's FT.SEARCH does not support \(option)")
            default: throw SearchError("Unknown argument `\(word.excerpt)`")
            }
        }
        // The cheapest checks come first.
        let prechecks = featureVersion >= FeatureVersion.searchCompatibility
        if prechecks { try QueryPrecheck.checkStructure(of: text.span, dialect: dialect) }
        for list in columnLists { try Self.precheck(columns: list, definition) }
        let named = try QueryParameters(parameters)
        if prechecks { try QueryPrecheck.checkSize(of: text.span, with: named) }
        for list in columnLists { try readColumns(list, definition) }
        var parser = QueryParser(
            text, for: definition, dialect: dialect, parameters: named,
            featureVersion: featureVersion,
            distance: distance)
        let condition = try parser.query()
        // Sorting waits until the limits have been checked.
        for (position, filter) in filters.enumerated() {
            guard case .keys(let keys) = filter else { continue }
            filters[position] = .keys(keys.sorted { $0.lexicographicallyPrecedes($1) })
        }
        query = .all([condition] + filters)
        // A vector query sorts by its distance, which is in no schema. Its own refusal says more.
        if let unknownOrder { throw unknownOrder }
        if let textOption { throw .needsText(textOption) }
    }

    private mutating func readOrder(_ reader: inout WordReader, _ definition: IndexDefinition)
        throws(SearchError)
    {
        let name = try reader.word(of: "SORTBY")
        let isDescending = reader.take("DESC")
        if !isDescending { _ = reader.take("ASC") }
        guard let position = Self.field(named: name, definition) else {
            return unknownOrder = SearchError("Property `\(name.excerpt)` not loaded nor in schema")
        }
        let kind = definition.fields[position].kind
        guard kind == .numeric || kind == .tag || kind == .text else {
            throw SearchError("\(kind.rawValue) field '\(name.excerpt)' has no order to sort by")
        }
        order = (position, isDescending)
    }

    private static func check(columnCount: Int) throws(SearchError) {
        guard columnCount <= 3 * SearchLimits.fieldCount else {
            throw SearchError("RETURN may have \(3 * SearchLimits.fieldCount) arguments")
        }
    }

    private static func precheck(columns words: [[UInt8]], _ definition: IndexDefinition)
        throws(SearchError)
    {
        try check(columnCount: words.count)
        var reader = WordReader(words)
        while definition.isJSON, !reader.isAtEnd {
            let name = try reader.word(of: "RETURN")
            if reader.take("AS") { _ = try reader.word(of: "AS") }
            guard name.first == UInt8(ascii: "$") else { continue }
            do { try JSONPath.precheck(name.span) } catch {
                if definition.field(named: name) == nil { throw SearchError(error) }
            }
        }
    }

    private mutating func readColumns(_ words: [[UInt8]], _ definition: IndexDefinition)
        throws(SearchError)
    {
        // The option may be repeated.
        try Self.check(columnCount: words.count + (columns?.count ?? 0))
        var (reader, found) = (WordReader(words), columns ?? [])
        if words.isEmpty { hasContent = false }
        while !reader.isAtEnd {
            let name = try reader.word(of: "RETURN")
            let label = reader.take("AS") ? try reader.word(of: "AS") : name
            let field = definition.field(named: name).map { definition.fields[$0] }
            var path = field?.path
            if definition.isJSON, path == nil, name.first == UInt8(ascii: "$") {
                do { path = try JSONPath(parsing: name.span, featureVersion: featureVersion) } catch
                {
                    throw SearchError(error)
                }
            }
            guard !found.contains(where: { $0.label == label }) else { continue }
            found.append(Column(label: label, identifier: field?.identifier ?? name, path: path))
        }
        columns = found
    }

    private static func numericFilter(_ reader: inout WordReader, _ definition: IndexDefinition)
        throws(SearchError) -> Query
    {
        let position = try field(&reader, .numeric, of: "FILTER", definition)
        func bound(_ word: [UInt8]) throws(SearchError) -> (value: Double, isOpen: Bool) {
            let isOpen = word.first == UInt8(ascii: "(")
            var number = WordReader([Array(word.dropFirst(isOpen ? 1 : 0))])
            return (try number.number(of: "FILTER"), isOpen)
        }
        return QueryParser.range(
            of: position, try bound(try reader.word(of: "FILTER")),
            try bound(try reader.word(of: "FILTER")))
    }

    private static func field(
        _ reader: inout WordReader, _ kind: IndexField.Kind, of option: String,
        _ definition: IndexDefinition
    ) throws(SearchError) -> Int {
        let name = try reader.word(of: option)
        guard let position = field(named: name, definition),
            definition.fields[position].kind == kind
        else {
            throw SearchError(
                "\(option) needs a \(kind.rawValue) field, and '\(name.excerpt)' is none")
        }
        try QueryParser.checkIsIndexed(definition.fields[position])
        return position
    }

    /// In an option, a name may have the `@` that it has in queries.
    private static func field(named name: [UInt8], _ definition: IndexDefinition) -> Int? {
        definition.field(named: name)
            ?? (name.first == UInt8(ascii: "@")
                ? definition.field(named: Array(name.dropFirst())) : nil)
    }
}
