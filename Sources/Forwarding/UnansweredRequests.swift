import Primitives
import RESP
import Sessions
import ShardState

/// The requests of a standalone client whose replies have not come: they are kept to be sent again if a shard
/// certainly did not do them.
package struct UnansweredRequests: Sendable {
    enum State: Equatable, Sendable {
        /// It was not done and waits for a leader since then.
        case refused(since: Instant)
        /// A shard of this loop has it.
        case here
        /// Another loop or node has it since then.
        case sent(ForwardNumber, at: Instant)
    }

    package struct Record: Sendable {
        /// The number of its reply in the session.
        package let sequence: UInt64
        package fileprivate(set) var group: GroupID
        package fileprivate(set) var location: KeyLocation
        package let isWrite: Bool
        /// The protocol of its reply.
        package let version: RESPVersion
        var state: State
        /// When it was refused first. A leader that can't serve anybody takes it and refuses it again and again.
        fileprivate(set) var firstRefusedAt: Instant?
        /// An index of its shard that was committed before it was last sent.
        fileprivate(set) var since = LogIndex.zero
        /// How often it was lost with the leader that had it.
        var lossCount = 0
        /// Since when it has waited to be served, perhaps by several leaders.
        fileprivate(set) var waitsSince: Instant?
        /// Whether the leader that has it has said that it waits.
        fileprivate(set) var waits = false
        /// Under which number it waits there, if it takes something from others.
        fileprivate(set) var waitNumber: UInt64?
        /// See ``Requester/formerWait``.
        package fileprivate(set) var formerWait: UInt64?
        /// Where ``bytes`` has the request, counted from the first that was ever kept; empty for one of ``long``.
        fileprivate var bytes: Range<Int>
        /// The request's.
        let byteCount: Int

        var isRefused: Bool {
            if case .refused = state { true } else { false }
        }
    }

    private var all: [Record] = []
    /// Those before it are answered.
    private var first = 0
    private var bytes: [UInt8] = []
    /// Long requests, by the numbers of their replies: each has an array of its own, which others may share.
    private var long = SortedMap<UInt64, [UInt8]>()
    /// Bytes that were kept once and are in ``bytes`` no more.
    private var droppedByteCount = 0

    /// The records, oldest first; some may be answered.
    var indices: Range<Int> { first..<all.count }

    subscript(index: Int) -> Record { all[index] }

    func request(_ record: Record) -> [UInt8] {
        if let request = long[record.sequence] { return request }
        let range = record.bytes
        return Array(
            bytes[range.lowerBound - droppedByteCount..<range.upperBound - droppedByteCount])
    }

    mutating func set(_ state: State, at index: Int) {
        if case .refused(let since) = state, all[index].firstRefusedAt == nil {
            all[index].firstRefusedAt = since
        }
        all[index].state = state
        all[index].waits = false
    }

    /// A split has given the request's slot to another shard.
    mutating func set(group: GroupID, at index: Int) { all[index].group = group }

    mutating func set(slot: SlotID, at index: Int) { all[index].location.slot = slot }

    /// A refused request waits for something else than a leader: its time begins anew.
    mutating func restartWait(at index: Int, now: Instant) {
        all[index].firstRefusedAt = nil
        set(.refused(since: now), at: index)
    }

    /// The leader that has the request says that it waits until it can be served.
    ///
    /// - Parameters:
    ///   - request: What is to be asked if it must be asked again; empty: the same.
    ///   - number: Its number in the shard's queue; `nil` for a read.
    ///   - index: The record's, the last one: a client that waits asks for nothing else.
    ///   - now: The time.
    mutating func noteWaiting(
        _ request: Span<UInt8>, as number: UInt64?, at index: Int, now: Instant
    ) {
        all[index].waits = true
        all[index].waitNumber = number
        all[index].formerWait = nil
        all[index].firstRefusedAt = nil
        all[index].lossCount = 0
        if all[index].waitsSince == nil { all[index].waitsSince = now }
        guard !request.isEmpty, index == all.count - 1 else { return }
        let start = droppedByteCount + bytes.count
        bytes.append(copying: request)
        long[all[index].sequence] = nil
        all[index].bytes = start..<start + request.count
    }

    mutating func set(since: LogIndex, at index: Int) { all[index].since = since }

    /// The request is lost with the leader that had it; `isSettled` if it is known to have had no effect.
    mutating func noteLoss(at index: Int, isSettled: Bool = false) {
        all[index].lossCount += 1
        all[index].firstRefusedAt = nil
        if all[index].waits, !isSettled { all[index].formerWait = all[index].waitNumber }
    }

    /// The record of the reply `sequence`.
    func index(of sequence: UInt64) -> Int? {
        guard first < all.count, sequence <= all[all.count - 1].sequence else { return nil }
        var low = first
        var high = all.count
        while low < high {
            let middle = (low + high) / 2
            if all[middle].sequence < sequence { low = middle + 1 } else { high = middle }
        }
        return low < all.count && all[low].sequence == sequence ? low : nil
    }

    /// Keeps a request.
    ///
    /// - Parameters:
    ///   - request: Its bytes.
    ///   - array: The same, if it is long.
    ///   - sequence: The number of its reply, higher than those of all others.
    ///   - group: Whose shard it concerns.
    ///   - location: Where its keys are.
    ///   - isWrite: Whether it may change something.
    ///   - version: The protocol of its reply.
    ///   - state: Who has it.
    ///   - head: The number of the oldest pending reply: requests before it are forgotten.
    mutating func append(
        _ request: Span<UInt8>, in array: [UInt8] = [], sequence: UInt64, group: GroupID,
        location: KeyLocation,
        isWrite: Bool, version: RESPVersion, state: State, head: UInt64
    ) {
        forget(before: head)
        let start = droppedByteCount + bytes.count
        if array.isEmpty { bytes.append(copying: request) } else { long[sequence] = array }
        all.append(
            Record(
                sequence: sequence, group: group, location: location, isWrite: isWrite,
                version: version, state: state,
                bytes: start..<droppedByteCount + bytes.count, byteCount: request.count))
    }

    /// Keeps a run of requests that were just sent. `sequence` and `number` are those of the first; a local shard's have no number.
    @inline(__always)
    mutating func append(
        _ run: borrowing RequestRun, _ requests: Span<UInt8>, sequence: UInt64,
        number: ForwardNumber?, group: GroupID, version: RESPVersion, since: LogIndex, now: Instant
    ) {
        var (start, number) = (droppedByteCount + bytes.count, number)
        bytes.append(copying: requests)
        all.append(addingCapacity: run.count) { records in
            for index in 0..<run.count {
                let (slot, byteCount) = run[index]
                records.append(
                    Record(
                        sequence: sequence &+ UInt64(index), group: group,
                        location: KeyLocation(slot: slot, database: run.database),
                        isWrite: run.isWrite, version: version,
                        state: number.map { .sent($0, at: now) } ?? .here,
                        since: since, bytes: start..<start &+ byteCount, byteCount: byteCount))
                start &+= byteCount
                number?.number &+= 1
            }
        }
    }

    /// Whether there is such a record, and it was sent to `group` as `number` for the reply `sequence`.
    @inline(__always)
    func isSent(_ index: Int, as number: ForwardNumber, to group: GroupID, for sequence: UInt64)
        -> Bool
    {
        guard index < all.count, case .sent(number, _) = all[index].state else { return false }
        return all[index].group == group && all[index].sequence == sequence
    }

    /// Forgets the requests before the reply `head`.
    @inline(__always)
    mutating func forget(before head: UInt64) {
        if first < all.count, all[first].sequence < head { forgetAnswered(before: head) }
    }

    private mutating func forgetAnswered(before head: UInt64) {
        while first < all.count, all[first].sequence < head { first += 1 }
        if !long.isEmpty { long.removeAll { sequence, _ in sequence < head } }
        if first == all.count {
            droppedByteCount += bytes.count
            all.removeAll(keepingCapacity: all.count <= 4096)
            bytes.removeAll(keepingCapacity: bytes.count <= 1 << 16)
            first = 0
        } else if first > 1024, first * 2 > all.count {
            let kept = all[first].bytes.lowerBound
            bytes.removeFirst(kept - droppedByteCount)
            droppedByteCount = kept
            all.removeFirst(first)
            first = 0
        }
    }
}
