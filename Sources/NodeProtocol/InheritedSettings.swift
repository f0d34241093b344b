import Primitives

/// The node settings that a proxy reports to its clients or acts on. They are not in the metadata.
package struct InheritedSettings: Equatable, Sendable {
    private var memoryByteCount: Int
    private var evictionPolicy: String
    private var databaseRules: String
    private var durability: Durability
    private var electionMilliseconds: Int

    package init(_ settings: LoopSettings) {
        memoryByteCount = settings.limits.memoryByteCount
        evictionPolicy = settings.limits.evictionPolicy
        databaseRules = settings.limits.databaseRules
        durability = settings.durability
        electionMilliseconds = settings.raft.electionMilliseconds
    }

    /// Where nodes differ, the value that promises least wins. `nil` without nodes.
    package init?(merging nodes: [InheritedSettings]) {
        guard let first = nodes.first else { return nil }
        self = first
        memoryByteCount = nodes.map(\.memoryByteCount).filter { $0 > 0 }.min() ?? 0
        for node in nodes {
            if evictionPolicy == EvictionPolicy.none.rawValue {
                evictionPolicy = node.evictionPolicy
            }
            if databaseRules.isEmpty { databaseRules = node.databaseRules }
            if durability == .sync { durability = node.durability }
            electionMilliseconds = max(electionMilliseconds, node.electionMilliseconds)
        }
    }

    package init(reading reader: inout ByteReader) throws(DecodingFailure) {
        memoryByteCount = Int(clamping: try reader.read(UInt64.self, "memory limit"))
        evictionPolicy = try reader.readText("eviction policy")
        databaseRules = try reader.readText("database rules")
        durability = Durability(rawValue: try reader.read(UInt8.self, "durability")) ?? .periodic
        electionMilliseconds = Int(try reader.read(UInt32.self, "election timeout"))
    }

    package func encode(into bytes: inout [UInt8]) {
        bytes.append(littleEndian: UInt64(memoryByteCount))
        bytes.append(sized: evictionPolicy)
        bytes.append(sized: databaseRules)
        bytes.append(durability.rawValue)
        bytes.append(littleEndian: UInt32(electionMilliseconds))
    }

    package func apply(to settings: inout LoopSettings) {
        settings.limits.memoryByteCount = memoryByteCount
        settings.limits.evictionPolicy = evictionPolicy
        settings.limits.databaseRules = databaseRules
        settings.durability = durability
        settings.scaleLeaderWaits(electionMilliseconds: electionMilliseconds)
    }
}
