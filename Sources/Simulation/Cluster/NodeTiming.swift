import NodeProtocol
import Primitives

/// The `[raft]` settings of one node, which differ from the other nodes' as during a rolling change.
package struct NodeTiming: Sendable {
    let electionMilliseconds: Int
    private let heartbeatMilliseconds: Int
    private let readsByQuorum: Bool
    private let stateCheckMilliseconds: Int

    init(among timeouts: [Int], _ generator: inout SeededGenerator) {
        electionMilliseconds = generator.choice(of: timeouts)
        heartbeatMilliseconds = generator.choice(of: [50, electionMilliseconds / 6])
        readsByQuorum = generator.chance(percent: 15)
        stateCheckMilliseconds = generator.choice(of: [2_000, 8_000])
    }

    func apply(to settings: inout LoopSettings) {
        settings.raft.electionMilliseconds = electionMilliseconds
        settings.raft.heartbeatMilliseconds = heartbeatMilliseconds
        settings.stateCheckMilliseconds = stateCheckMilliseconds
        // Most runs have no leases on any node.
        guard settings.raft.leaseMilliseconds > 0 else { return }
        settings.raft.leaseMilliseconds = readsByQuorum ? 0 : electionMilliseconds * 9 / 10
    }
}
