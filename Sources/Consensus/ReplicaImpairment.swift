import Primitives

/// What keeps a replica from taking in entries, or from applying them. The numbers go over the wire: append only.
package enum ReplicaImpairment: UInt8, Sendable {
    case none = 0
    /// Its disk has no room for entries; term and vote can still be written.
    case noRoom = 1
    /// Its disk hangs: nothing that it writes becomes durable at present.
    case stalled = 2
    /// It has stopped before an entry that crashed its process.
    case halted = 3

    package init(reading reader: inout ByteReader) throws(DecodingFailure) {
        let offset = reader.offset
        guard let known = Self(rawValue: try reader.read(UInt8.self, "hindrance")) else {
            throw DecodingFailure(what: "hindrance", offset: offset)
        }
        self = known
    }

    /// The state of the replica's disk, as `INFO` and the status show it.
    package var diskState: String {
        switch self {
        case .none, .halted: "ok"
        case .noRoom: "full"
        case .stalled: "hung"
        }
    }
}

/// Leading with disks that are full or hung, here or at followers.
extension RaftGroup {
    /// Whether new entries should be refused: this leader, or so many voters that no majority is left, have no room for
    /// them. One that was silent for long counts as such: it won't take them soon. After a pause it will.
    package func lacksRoom(now: Moment) -> Bool {
        guard role == .leader else { return false }
        if impairment == .noRoom { return true }
        guard followers.indices.contains(where: { followers[$0].impairment == .noRoom }) else {
            return false
        }
        return !quorum.isReached { voter in
            guard voter != replica, let position = followerPosition(voter) else {
                return voter == replica
            }
            return followers[position].impairment != .noRoom
                && isHeard(followers[position], within: Self.pauseTimeoutCount, now: now)
        }
    }

    /// What is left of the memory of the fullest follower's host, as it last said: each applies every write. A
    /// member that can't be heard doesn't count.
    func followersMemoryLeft(now: Moment) -> Int {
        guard role == .leader else { return .max }
        return followers.reduce(.max) { least, follower in
            follower.memoryLeft < least && isHeard(follower, now: now)
                ? follower.memoryLeft : least
        }
    }

    /// The voter that is best fit to take the leadership over: nothing hinders it, it was heard within
    /// an election timeout, and its log is the furthest of such. One with a long backlog comes last.
    package func successor(now: Moment) -> Member? {
        guard role == .leader else { return nil }
        let fit = followers.filter { follower in
            follower.state == .replicate && follower.impairment == .none
                && isHeard(follower, now: now)
                && configuration.voters.contains { $0.replica == follower.member.replica }
        }
        let current = fit.filter { !$0.applyBacklog.isLong }
        return (current.isEmpty ? fit : current).max {
            ($0.match, $1.member.replica) < ($1.match, $0.member.replica)
        }?.member
    }

    /// How many election timeouts a pause may take.
    private static let pauseTimeoutCount = 10

    private func isHeard(
        _ follower: Progress, within timeoutCount: Int = 1, now: Moment
    ) -> Bool {
        let window = timeoutCount * settings.electionMilliseconds
        return isAsleep || follower.lastHeard.advanced(milliseconds: window) >= now.boot
    }
}

extension RaftGroup {
    /// The nodes of a leader's reachable followers that have reported less free memory than that.
    package func followerNodes(withMemoryBelow byteCount: Int, now: Moment) -> [NodeID] {
        followers.filter { $0.memoryLeft < byteCount && isHeard($0, now: now) }.map(\.member.node)
    }

    /// The nodes of a leader's reachable followers that have a memory limit and lack the entry at `index`.
    package func limitedFollowerNodes(lacking index: LogIndex, now: Moment) -> [NodeID] {
        followers.filter { $0.match < index && $0.memoryLeft < .max && isHeard($0, now: now) }
            .map(\.member.node)
    }
}
