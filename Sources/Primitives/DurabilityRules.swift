/// The value of `durability-databases`, such as `1:periodic 2:periodic`.
package struct DurabilityRules: Sendable {
    package static let parameterName = "durability-databases"

    package private(set) var periodic = DatabaseMask()
    /// The databases that are explicitly named as `sync`.
    package private(set) var synced = DatabaseMask()

    /// - Parameters:
    ///   - text: The parameter's value.
    ///   - zero: What database 0 stands for.
    /// - Throws: What is wrong with the text.
    package init(_ text: String, zero: DatabaseID = .whole(0)) throws(EvictionRules.Failure) {
        for word in text.lowercased().split(separator: " ") {
            let parts = word.split(separator: ":", omittingEmptySubsequences: false)
            guard parts.count == 2, parts[1] == "periodic" || parts[1] == "sync" else {
                throw EvictionRules.Failure(
                    text: "'\(word)' is not DATABASE:periodic or DATABASE:sync")
            }
            let database = try EvictionRules.database(parts[0], zero: zero)
            guard !periodic.contains(database), !synced.contains(database) else {
                throw EvictionRules.Failure(text: "database '\(parts[0])' is named twice")
            }
            if parts[1] == "sync" { synced.insert(database) } else { periodic.insert(database) }
        }
    }

    /// The numbers of the databases, and `sharded` for the cluster port's keyspace.
    package static func names(of databases: DatabaseMask) -> [String] {
        DatabaseID.all.filter(databases.contains).map { $0.number.map(String.init) ?? "sharded" }
    }
}
