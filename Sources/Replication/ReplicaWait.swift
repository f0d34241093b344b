import HeapModule
import Primitives
import Sessions
import ShardState

/// A loop's part of a `WAIT`.
package struct ReplicaWait: Sendable {
    let options: WaitOptions
    /// For each of the loop's shards that the connection has written to, the entry that is not
    /// before its last write.
    let written: [(shard: ShardIndex, index: LogIndex)]
    /// `nil`: it waits for as long as it takes.
    let deadline: Instant?
}

/// The `WAIT`s of a loop, by their gathers' numbers, arranged so that a turn looks only at those that may be over: a
/// client that waits costs nothing while others work.
package struct ReplicaWaits: ~Copyable {
    private struct Deadline: Comparable {
        let time: Instant
        let number: UInt64

        static func < (left: Self, right: Self) -> Bool { left.time < right.time }
    }

    /// A wait that can't be over before as many followers of a shard have an entry.
    struct Threshold: Comparable {
        let index: LogIndex
        let number: UInt64

        static func < (left: Self, right: Self) -> Bool { left.index < right.index }
    }

    private var waits = SortedMap<UInt64, ReplicaWait>()
    private var deadlines = Heap<Deadline>()
    /// For each shard, and each number of followers from 1 on.
    private var thresholds = TypedArray<ShardIndex, [Heap<Threshold>]>()
    /// Whether any of them may be over: a shard has another leader, other followers or a shorter log.
    private var mayAllBeOver = false
    /// How many waits have ended whose deadlines and thresholds may still be here.
    private var endedCount = 0

    package var isEmpty: Bool { waits.isEmpty }

    package subscript(number: UInt64) -> ReplicaWait? { waits[number] }

    package mutating func add(_ wait: ReplicaWait, number: UInt64) {
        waits[number] = wait
        if let deadline = wait.deadline {
            deadlines.insert(Deadline(time: deadline, number: number))
        }
    }

    /// Takes note of a shard that lacks followers with what was written: the wait is checked again once it
    /// has them.
    package mutating func watch(
        _ index: LogIndex, of shard: ShardIndex, followers: Int, number: UInt64
    ) {
        thresholds.extend(through: shard, with: [])
        while thresholds[shard].count < followers { thresholds[shard].append(Heap()) }
        thresholds[shard][followers - 1].insert(Threshold(index: index, number: number))
    }

    package mutating func remove(_ number: UInt64) {
        waits[number] = nil
        endedCount += 1
        // What ended waits leave behind takes no more memory than the others do.
        guard endedCount > waits.count + 64 || waits.isEmpty else { return }
        endedCount = 0
        deadlines = Heap(
            waits.compactMap { number, wait in
                wait.deadline.map { Deadline(time: $0, number: number) }
            })
        thresholds = TypedArray()
        mayAllBeOver = !waits.isEmpty
    }

    /// The waits of a connection.
    func numbers(of connection: NodeConnection) -> [UInt64] {
        waits.compactMap { $0.1.options.connection == connection ? $0.0 : nil }
    }

    /// A shard has another leader, other followers or a shorter log.
    mutating func shardChanged() { mayAllBeOver = true }

    /// Hands out the waits that may be over by now. For one that is not, ``watch(_:of:followers:number:)`` must be
    /// called again.
    ///
    /// - Parameters:
    ///   - now: The time.
    ///   - reached: Up to which entry a number of followers of a shard have its log.
    /// - Returns: The numbers of these waits.
    mutating func takeDue(now: Instant, _ reached: (ShardIndex, Int) -> LogIndex) -> [UInt64] {
        if mayAllBeOver {
            mayAllBeOver = false
            thresholds = TypedArray()
            return waits.keys
        }
        var due: [UInt64] = []
        while let first = deadlines.min, first.time <= now {
            due.append(first.number)
            deadlines.removeMin()
        }
        for shard in thresholds.indices {
            for position in thresholds[shard].indices where !thresholds[shard][position].isEmpty {
                let index = reached(shard, position + 1)
                while let first = thresholds[shard][position].min, first.index <= index {
                    due.append(first.number)
                    thresholds[shard][position].removeMin()
                }
            }
        }
        return due
    }
}

/// `WAIT` (redis.io/commands/wait): how many followers have all that the connection wrote.
///
/// Every loop waits for the writes to its own shards; the least of what they find is the answer. Where
/// nothing was written, all followers have it. A standalone client whose shards are led elsewhere
/// uses ``FsyncWaits`` instead.
extension Replicas {
    /// Begins a loop's part of a `WAIT`; its end is an event, ``ReplicaEvent/waited(gather:followerCount:)``.
    ///
    /// `session` is given if the connection belongs to this loop; all its writes are answered. `number` is the gather's.
    package mutating func wait(
        for options: WaitOptions, of session: SessionIndex?, number: UInt64, now: Moment,
        using services: inout LoopServices
    ) {
        let written = shards.indices.filter { shard in
            options.groups.contains(shards[shard].group)
                || session.map { services.connections[$0].lastWrite(to: shard) > 0 } ?? false
        }
        let milliseconds = Int(min(options.milliseconds, longestMilliseconds))
        waits.add(
            ReplicaWait(
                options: options, written: written.map { ($0, shards[$0].resolvedIndex) },
                deadline: options.milliseconds == 0
                    ? nil : now.boot.advanced(milliseconds: milliseconds)),
            number: number)
        check(number, now: now, using: &services)
    }

    /// Ends the waits that are over.
    package mutating func endWaits(now: Moment, using services: inout LoopServices) {
        if waits.isEmpty { return }
        var waits = exchange(&self.waits, with: ReplicaWaits())
        let due = waits.takeDue(now: now.boot) { shard, count in
            reachedIndex(of: shard, followers: count)
        }
        swap(&waits, &self.waits)
        for number in due { check(number, now: now, using: &services) }
    }

    /// Ends the waits of a connection with the followers that have what it wrote by now.
    package mutating func endWaits(of connection: NodeConnection) {
        for number in waits.numbers(of: connection) {
            if let wait = waits[number] { end(number, followerCount(of: wait)) }
        }
    }

    /// Forgets the waits of a connection that is gone.
    ///
    /// - Returns: Their gathers' numbers.
    package mutating func removeWaits(of connection: NodeConnection) -> [UInt64] {
        if waits.isEmpty { return [] }
        let numbers = waits.numbers(of: connection)
        for number in numbers { waits.remove(number) }
        return numbers
    }

    private mutating func end(_ number: UInt64, _ followerCount: Int64?) {
        waits.remove(number)
        add(.waited(gather: number, followerCount: followerCount))
    }

    /// Ends a wait if it is over, or notes what it lacks.
    private mutating func check(
        _ number: UInt64, now: Moment, using services: inout LoopServices
    ) {
        guard let wait = waits[number] else { return }
        services.statistics.waitChecks += 1
        let count = followerCount(of: wait)
        if count >= wait.options.count || wait.deadline.map({ $0 <= now.boot }) ?? false {
            return end(number, count)
        }
        // The number of followers can't be confirmed here any more.
        if wait.deadline == nil,
            wait.options.limit < wait.options.count
                || wait.written.contains(where: { !shards[$0.shard].isLeader })
        {
            return end(number, nil)
        }
        let followers = Int(clamping: wait.options.count)
        for (shard, index) in wait.written
        where followers <= shards[shard].raft.configuration.members.count
            && followerCount(of: shard, having: index) < wait.options.count
        {
            // What the log has lost since is not waited for: it was not done.
            return waits.watch(
                min(index, shards[shard].raft.lastIndex), of: shard, followers: followers,
                number: number)
        }
    }

    /// How many followers have all that was written.
    private func followerCount(of wait: ReplicaWait) -> Int64 {
        var count = wait.options.limit
        for shard in shards.indices
        where shards[shard].isLeader && shards[shard].kind == .shard {
            count = min(count, followerCount(of: shard, having: .zero))
        }
        for (shard, index) in wait.written {
            count = min(count, followerCount(of: shard, having: index))
        }
        return count
    }

    /// How many voters besides the leader are known to have the log up to `index`.
    private func followerCount(of shard: ShardIndex, having index: LogIndex) -> Int64 {
        // Entries that the log has lost since were not committed.
        let index = min(index, shards[shard].raft.lastIndex)
        if shards[shard].isLeader {
            return Int64(shards[shard].raft.progress.count { !$0.isLearner && $0.match >= index })
        }
        // Committed: a majority has it. Only the leader knows which voters these are.
        guard shards[shard].raft.commitIndex >= index else { return 0 }
        return Int64(shards[shard].raft.configuration.voters.count / 2)
    }

    /// Up to which entry this many voters besides the leader are known to have the shard's log.
    private func reachedIndex(of shard: ShardIndex, followers count: Int) -> LogIndex {
        guard shards[shard].isLeader else {
            let majority = shards[shard].raft.configuration.voters.count / 2
            return count <= majority ? shards[shard].raft.commitIndex : .zero
        }
        let matches = shards[shard].raft.progress.filter { !$0.isLearner }.map(\.match).sorted(
            by: >)
        return count <= matches.count ? matches[count - 1] : .zero
    }
}

/// Thirty years: a longer time-out is taken for this one.
private let longestMilliseconds: Int64 = 30 * 365 * 86_400_000
