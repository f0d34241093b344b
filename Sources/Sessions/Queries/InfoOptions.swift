import Primitives
import RESP

/// Which sections `INFO` is to give, and when it was asked.
package struct InfoOptions: Sendable {
    /// Lowercase.
    var sections: [String]
    /// Whether all sections are asked for, and whether the default ones are: all but those about single
    /// commands.
    var isEverything: Bool
    var isDefault: Bool
    package var askedAt: Moment
    /// Whether the client came in on the plain listener.
    package var isStandaloneClient: Bool
    /// The one that the client has selected.
    package var database: DatabaseID
    package var role = ReportedRole.master
    /// Set for a client of the replica port.
    package var replicaPort: UInt16?

    package init(
        _ request: borrowing Request, isStandaloneClient: Bool, database: DatabaseID, now: Moment
    ) {
        self.database = database
        self.isStandaloneClient = isStandaloneClient
        var sections: [String] = []
        askedAt = now
        for position in 1..<max(1, request.count) {
            let word = String(decoding: request.copy(position), as: UTF8.self)
            sections.append(word.lowercased())
        }
        isEverything = sections.contains("all") || sections.contains("everything")
        isDefault = sections.isEmpty || sections.contains("default")
        self.sections = sections
    }

    package func takes(_ name: String) -> Bool {
        let name = name.lowercased()
        return isEverything || sections.contains(name)
            || isDefault && !Self.aboutCalls.contains(name)
    }

    private static let aboutCalls = ["commandstats", "latencystats"]

    package var takesCalls: Bool { Self.aboutCalls.contains { takes($0) } }

    package var takesExecutionCounts: Bool { takesCalls || takes("stats") || takes("errorstats") }

    /// Whether the key counts are those of the cluster, and not of the shards that the node leads.
    package var countsAllShards: Bool { isStandaloneClient && takes("keyspace") }
}
