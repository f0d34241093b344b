import Primitives

/// When each node was last heard over its consensus link, and what is sent beside the link while it is silent.
///
/// TCP waits twice as long after each packet that is lost, up to seconds. Messages of Raft need no order and may get lost, so
/// small ones go by datagrams then too: a shard keeps its leader, and writes go on. The link stays what counts: once it has been silent
/// for longer, the node is taken for gone.
package struct RaftDatagrams: Sendable {
    private var heardAt = SortedMap<NodeID, Instant>()
    /// Nodes that have reported that they don't hear this one, and until when datagrams stand in for that reason.
    private var unheardUntil = SortedMap<NodeID, Instant>()
    /// After so much silence datagrams are sent.
    private let patienceMilliseconds: Int

    package init(heartbeatMilliseconds: Int) { patienceMilliseconds = 3 * heartbeatMilliseconds }

    package mutating func heard(_ node: NodeID, now: Instant) {
        if let index = heardAt.index(of: node) {
            heardAt[valueAt: index] = now
        } else {
            heardAt[node] = now
        }
    }

    /// A node whose shards slept has missed this one's heartbeats. Its own still arrive, so the link hasn't been silent yet.
    package mutating func noteUnheard(by node: NodeID, now: Instant) {
        unheardUntil.removeAll { $1 <= now }
        unheardUntil[node] = now.advanced(milliseconds: 2 * patienceMilliseconds)
    }

    /// Whether datagrams stand in for the link to the node.
    func standIn(for node: NodeID, now: Instant) -> Bool {
        if !unheardUntil.isEmpty, let end = unheardUntil[node], now < end { return true }
        guard let heard = heardAt[node] else { return false }
        let silence = now.milliseconds(since: heard)
        return silence >= patienceMilliseconds
            && silence < patienceMilliseconds + standInMilliseconds
    }

    /// Packs messages, each behind its length, into datagrams. Those that are too large for one are left out.
    static func pack(_ messages: [UInt8]) -> [[UInt8]] {
        var packed: [[UInt8]] = []
        var reader = ByteReader(messages)
        while let byteCount = try? reader.read(UInt32.self, "length of a message"),
            let message = try? reader.readBytes(Int(byteCount), "message")
        {
            guard message.count + 4 <= datagramByteCount else { continue }
            if packed.isEmpty
                || packed[packed.count - 1].count + message.count + 4 > datagramByteCount
            {
                packed.append([])
            }
            packed[packed.count - 1].append(littleEndian: byteCount)
            packed[packed.count - 1] += message
        }
        return packed
    }
}

/// For how long datagrams are sent; then the link alone counts.
private let standInMilliseconds = 10_000
/// What every network carries in one piece, with what comes around it.
private let datagramByteCount = 1_100
