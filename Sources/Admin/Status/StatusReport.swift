import Primitives

/// What a node knows of its cluster, as `GET /topology` answers it. The JSON's keys are an
/// interface: only ever added to.
package struct StatusReport: Codable, Equatable, Sendable {
    package struct Cluster: Codable, Equatable, Sendable {
        /// Sixteen hexadecimal digits; absent until the cluster is bootstrapped.
        package var id: String?
        package var name: String
        /// Raised by each change of the metadata.
        package var epoch: UInt64
        /// Whether the shards exist.
        package var formed: Bool
        /// What the node waits for while it has no cluster, or what keeps it from serving clients.
        package var obstacle: String?
        /// What to do about it; absent where ``obstacle`` says it.
        var remedy: String?
        /// Nodes that bootstrapped it.
        package var founders: Int
        /// Replicas that each shard is meant to have.
        package var replicas: Int
        /// What database 0 of the plain listener is: whole or sharded.
        package var database0: String?
        /// Bytes that the data of each node may take in memory by `CONFIG SET maxmemory`; absent where each goes by its
        /// limits.max-memory.
        var maxmemory: Int?
        /// What all nodes understand, by number (docs/upgrades.md); absent from the first release, as are the other feature versions.
        package var level: Int?
        /// False where nothing moves by itself (cluster.balance); else absent.
        var balance: Bool?
        /// True while `hold-level` is on; else absent.
        package var held: Bool?
        /// The node that Sentinel clients are sent to; absent without one.
        var sentinelMaster: String?
        /// When the last recorded backup began, in milliseconds since 1970; absent if there is none.
        package var lastBackup: Int64?
        /// The periodic databases (all, if any node has that `durability`), by number or as `sharded`; absent if there are none.
        var periodicDatabases: [String]?
        /// The window that every shard has on some reachable replica; absent without `journal.retention`.
        package var recovery: Recovery?
    }

    /// How far back point-in-time recovery reaches.
    package struct Recovery: Codable, Equatable, Sendable {
        /// Seconds of history, at most ``retention``.
        package var window: Int
        /// `journal.retention` in seconds.
        package var retention: Int
        /// Whether history was lost early. A window is also short while it grows after retention was enabled.
        package var shrunk: Bool
    }

    package struct Node: Codable, Equatable, Sendable {
        package var id: String
        /// `node.name`; absent where it isn't set.
        package var name: String?
        /// alive, suspect, dead, left or unknown, as gossip sees it.
        package var state: String
        /// voter or learner of the metadata group, or joining.
        package var role: String
        /// ok, full or hung.
        package var disk: String
        package var cluster: String
        package var peer: String
        package var admin: String
        /// Absent when nothing was heard of it in the last seconds.
        var activity: Activity?
        /// Absent likewise, and of a node of an earlier version.
        package var memory: Memory?
        /// Absent likewise, and without `journal.retention`.
        package var recovery: Recovery?
        /// The highest feature version that its release and that of the answering node know; absent while that is unknown.
        package var level: Int?
        /// `node.zone` and `node.weight`; absent where they aren't set.
        package var zone: String?
        var weight: Int?
        /// Seconds until others get its copies, while it doesn't answer or its disk doesn't work; else absent.
        var lostIn: Int?
        /// Why it keeps its copies though that time is over, or gets none; else absent.
        package var obstacle: String?
        /// A mark of each cluster.secret that it accepts; it uses the first. Absent as ``activity`` is, and from earlier releases.
        package var secrets: [String]?
        /// Its `tls.mode`; absent likewise.
        package var tls: String?
        /// When its certificate expires, in seconds since 1970; absent without TLS.
        var certificateUntil: Int64?
        /// Absent unless it is starting or catching up, and before 0.3.0.
        package var progress: Progress?
    }

    /// The JSON form of ``CatchUpProgress``.
    package struct Progress: Codable, Equatable, Sendable {
        package var phase: String
        package var done: Int
        var total: Int
        package var percent: Int
        package var seconds: Int?
        package var text: String
    }

    /// Bytes that a node's data takes in memory, and those that it may take; no limit is absent.
    package struct Memory: Codable, Equatable, Sendable {
        package var used: Int
        package var limit: Int?
        /// What is free, or can be freed by evicting keys; absent without a limit.
        var obtainable: Int?
    }

    /// What a node does for clients, over about the last second.
    package struct Activity: Codable, Equatable, Sendable {
        /// Requests a second, and those that failed because of the cluster.
        package var requests: Int
        package var failures: Int
        /// Microseconds within which half of the writes were confirmed, and 99 of 100; 0 without writes.
        var typical: Int
        package var long: Int
        /// Bytes that are free on the disk of its data directory, and its size; absent until they are known.
        package var free: Int?
        package var size: Int?
        /// Keys that reads found, keys that they didn't, and keys that were evicted; each a second.
        var hits: Int?
        var misses: Int?
        var evictions: Int?
    }

    package struct Proxy: Codable, Equatable, Sendable {
        package var id: String
        package var host: String
        package var clients: Int
        /// As in ``Activity``. No node counts these requests.
        package var requests: Int
        package var failures: Int
    }

    package struct Replica: Codable, Equatable, Sendable {
        package var node: String
        package var replica: UInt64
        /// voter or learner.
        package var role: String
        /// How far its log is known to agree with the leader's; absent while that is unknown.
        package var match: UInt64?
        /// Entries that it is behind the leader.
        package var lag: UInt64?
        /// Milliseconds since the leader heard it.
        var silent: Int?
    }

    package struct Shard: Codable, Equatable, Sendable {
        /// 0 is the metadata group.
        package var id: UInt32
        /// First and last of each range.
        package var slots: [[Int]]
        var term: UInt64
        /// A node's id; absent while no leader is known.
        package var leader: String?
        package var commit: UInt64
        var applied: UInt64
        package var keys: Int
        package var replicas: [Replica]
        package var level: Int?
        /// What one copy takes in memory; absent from earlier releases.
        package var bytes: Int?
        /// The numbered databases that it holds; absent before 0.3.0.
        package var databases: [Int]?
    }

    /// A replica that its node must not use, and that is copied again from the other nodes.
    package struct Quarantined: Codable, Equatable, Sendable {
        package var node: String
        /// 0 is the metadata group.
        package var shard: UInt32
        package var replica: UInt64
        /// What is wrong, with file and offset.
        package var reason: String
    }

    /// A replica that has stopped before an entry that crashed its process twice, or that its release can't read.
    package struct Halted: Codable, Equatable, Sendable {
        package var node: String
        /// 0 is the metadata group.
        package var shard: UInt32
        package var replica: UInt64
        /// The entry; absent where the node that answers doesn't know it.
        package var entry: UInt64?
        /// Whether its release can't read the entry; else absent.
        var outdated: Bool?
    }

    /// A replica of the node that answers, which has not caught up with its leader.
    package struct Behind: Codable, Equatable, Sendable {
        /// 0 is the metadata group.
        package var shard: UInt32
        /// Entries that it lacks; absent until the leader has told.
        package var entries: UInt64?
    }

    /// A stream that consumers read in groups.
    package struct Stream: Codable, Equatable, Sendable {
        /// The beginning of its key; absent while the name of a sharded stream isn't known.
        package var key: String?
        /// Of the plain listener; absent for the keys that are spread over the cluster.
        package var database: Int?
        /// The group of consumers that has most to do.
        package var group: String
        /// Entries that none of its consumers was given yet.
        package var lag: Int
        /// Entries that they were given and have not acknowledged.
        package var pending: Int
        /// Entries that the stream's work queues have given up.
        package var dead: Int
    }

    /// A lock that is held.
    package struct Lock: Codable, Equatable, Sendable {
        /// The beginning of its key.
        package var key: String
        /// As of ``Stream``.
        package var database: Int?
        var holders: Int
        /// Requests that wait for it.
        package var waiting: Int
        /// When the last holder's time ends, in milliseconds since 1970.
        package var until: Int64
    }

    /// A node that is leaving the cluster.
    package struct Departure: Codable, Equatable, Sendable {
        package var node: String
        /// Who takes its place; absent where any other nodes do.
        package var successor: String?
        /// Replicas of shards that it still has.
        package var replicas: Int
        /// Whether `martlet cluster remove` empties it, and whether it still votes on the metadata; else absent.
        package var orderly: Bool?
        package var voter: Bool?
        /// What keeps its copies from moving; absent when nothing does.
        package var obstacle: String?
        /// Seconds for which it stays to send clients to the new leaders; absent for none.
        package var lingers: Int?
    }

    /// A copy of a shard that is on its way to a node.
    package struct Move: Codable, Equatable, Sendable {
        package var shard: UInt32
        /// Absent where the shard gets one copy more.
        package var from: String?
        package var to: String
        /// What the copy takes in memory, and how much of it has come.
        package var bytes: Int
        package var percent: Int
    }

    package struct Movement: Codable, Equatable, Sendable {
        package var copies: [Move]
        /// How many will begin later; 1000 at most.
        package var waiting: Int
        /// What is still to be copied of both, and about how long that takes.
        package var bytes: Int
        package var seconds: Int
        /// Why none is on its way; absent while one is.
        package var delay: String?
        /// Whether ``seconds`` comes from measured progress rather than `cluster.move-rate`; absent before 0.3.0.
        package var measured: Bool?
    }

    /// The node that answered.
    package var node: String
    package var cluster: Cluster
    package var warnings: [String]
    package var nodes: [Node]
    /// Group 0; absent until this node knows of it.
    package var directory: Shard?
    package var shards: [Shard]
    /// Absent when there are none; so are ``halted``, ``leaving``, ``moving`` and ``behind``.
    var quarantined: [Quarantined]?
    var halted: [Halted]?
    package var leaving: [Departure]?
    package var moving: Movement?
    package var behind: [Behind]?
    /// The 20 streams whose consumers have most to do, and the 20 held locks that most requests wait for, the worst first;
    /// absent when there are none.
    package var streams: [Stream]?
    package var locks: [Lock]?
    /// What is wrong, the worst first; absent when nothing is.
    package var problems: [Problem]?
    /// Whether the node that answers hands over what it leads, to stop then; absent when it doesn't.
    package var stopping: Bool?
    /// True while the node that answers reads its WAL, and knows only itself; else absent.
    package var starting: Bool?
    /// Those that report to the node that answers, the busiest first; absent when there are none.
    package var proxies: [Proxy]?
    /// Absent when there are none.
    package var hints: [CapacityHint]?
    /// Absent while all keys of database 0 are on one shard.
    package var spread: SpreadStatus?
    /// Absent without clients.
    package var top: TopLoad?

    package var ownProgress: Progress? { nodes.first { $0.id == node }?.progress }

    /// Why the node isn't ready: it stops, one of its own shards can't be served by it, or it has yet to take the place of
    /// a lost node; empty when it is.
    package var missing: [String] {
        if stopping == true { return ["the node is stopping"] }
        let progress = ownProgress.map { ["this node is \($0.text)"] } ?? []
        if starting == true { return progress }
        // A node that only builds new replicas stays ready.
        let reasons = obstacles
        return behind == nil ? reasons : reasons + progress
    }

    private var obstacles: [String] {
        // Other reasons may follow.
        let remedy =
            cluster.remedy.map { ". " + ($0.hasSuffix(".") ? String($0.dropLast()) : $0) } ?? ""
        guard cluster.id != nil else {
            return ["no cluster yet: \(cluster.obstacle ?? "not every seed has agreed")\(remedy)"]
        }
        var reasons = cluster.obstacle.map { [$0 + remedy] } ?? []
        for lost in quarantined ?? [] where lost.node == node {
            reasons.append("\(lost.name) is quarantined and being rebuilt: \(lost.reason)")
        }
        for stuck in halted ?? [] where stuck.node == node { reasons.append(stuck.sentence) }
        guard cluster.formed else {
            if directory?.leader == nil { reasons.append("the metadata group has no known leader") }
            return reasons + [
                cluster.epoch == 0
                    ? "this node doesn't know the cluster's shards yet"
                    : "the shards don't exist yet"
            ]
        }
        let leaderless = shards.filter { shard in
            shard.leader == nil && shard.replicas.contains { $0.node == node }
        }
        if !leaderless.isEmpty { reasons.append(sentence(onLeaderless: leaderless)) }
        if let behind {
            let entries =
                behind.compactMap(\.entries).filter { $0 > 0 }.max().map {
                    ", by up to \($0) entries"
                } ?? ""
            reasons.append(
                "this node is lagging on \(Self.list(behind.map(\.shard)))\(entries)")
        }
        if let disk = nodes.first(where: { $0.id == node })?.disk, disk != "ok" {
            reasons.append("the disk of this node is \(disk)")
        }
        return reasons + [vacancy].compactMap { $0 }
    }

    /// What this node lacks to stand in for a lost one; `nil` when none is lost, or this node isn't meant to.
    ///
    /// A server that has come back without its disk is such a node. If it counted as ready, whoever restarts the servers one
    /// after the other would go on with the next, and most copies would be gone.
    private var vacancy: String? {
        let lost = nodes.filter { !$0.isAlive && hasReplica($0.id) }
        for departure in leaving ?? [] where departure.successor == node {
            if let old = lost.first(where: { $0.id == departure.node }) {
                return
                    "this node is replacing \(old.label), and lacks \(departure.replicas) of its replicas"
            }
        }
        // It gets the copies by itself once the other one has been away long enough, one after the other.
        let own = nodes.first { $0.id == node }
        if let former = lost.first(where: { $0.peer == own?.peer }), hasReplica(node) {
            return
                "this node has taken over the address of \(former.label), whose replicas are not all rebuilt yet"
        }
        guard let old = lost.first, !hasReplica(node) else { return nil }
        return
            "this node has no data, and \(old.label) is unreachable; if it is permanently lost: martlet "
            + "cluster replace \(old.id) \(node)"
    }

    /// The numbered databases that a shard holds. Derived from its slots, so it works with reports of every release.
    package func databases(of shard: Shard) -> [Int] {
        let first = cluster.database0 == DatabaseID.sharded.kindName ? 1 : 0
        return (first..<DatabaseID.wholeCount).filter { number in
            guard let slot = DatabaseID.whole(number).slot?.rawValue else { return false }
            return shard.slots.contains {
                $0.count == 2 && $0[0] <= Int(slot) && Int(slot) <= $0[1]
            }
        }
    }

    func hasReplica(_ node: String) -> Bool {
        shards.contains { shard in shard.replicas.contains { $0.node == node } }
    }

    private func sentence(onLeaderless shards: [Shard]) -> String {
        let absent = nodes.filter { node in
            !node.isAlive
                && shards.contains { shard in shard.replicas.contains { $0.node == node.id } }
        }
        let sentence = "no known leader for \(Self.list(shards.map(\.id)))"
        guard !absent.isEmpty else { return sentence }
        return sentence + "; unreachable nodes: "
            + absent.map(\.label).joined(separator: ", ")
    }

    /// `the directory, shard 2, 3`.
    package static func list(_ groups: [UInt32]) -> String {
        let shards = groups.filter { $0 != 0 }.map { "\($0)" }.joined(separator: ", ")
        let noun = groups.count(where: { $0 != 0 }) == 1 ? "shard" : "shards"
        return [
            groups.contains(0) ? "the metadata group" : "",
            shards.isEmpty ? "" : "\(noun) \(shards)",
        ]
        .filter { !$0.isEmpty }.joined(separator: " and ")
    }
}

extension StatusReport.Node {
    /// Whether it answers, if only slowly.
    package var isAlive: Bool { state == "alive" || state == "slow" }

    /// Its id, and its name where it has one.
    package var label: String { name.map { "\(id) (\($0))" } ?? id }
}

extension StatusReport.Quarantined {
    /// Which replica it is, for a sentence.
    package var name: String {
        "replica \(replica) of \(StatusReport.name(ofGroup: shard))"
    }
}

extension StatusReport.Halted {
    /// What is the matter with it.
    var sentence: String {
        let group = StatusReport.name(ofGroup: shard)
        return
            "replica \(replica) of \(group) is halted at \(place), which "
            + (outdated == true ? "a later release has written" : "has crashed its process twice")
    }

    /// What crashed it.
    package var place: String { entry.map { "entry \($0)" } ?? "an entry" }
}
