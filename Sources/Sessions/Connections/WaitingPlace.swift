import HeapModule
import Primitives
import RESP
import ShardState

/// Where a session's request waits: the session asks for nothing else meanwhile.
package struct WaitingPlace: Equatable, Sendable {
    package let shard: ShardIndex
    /// Its number in the shard's queue.
    package let number: UInt64
    /// Whether it is a read, which waits on the leader alone.
    package let isRead: Bool

    package init(shard: ShardIndex, number: UInt64, isRead: Bool) {
        self.shard = shard
        self.number = number
        self.isRead = isRead
    }
}

/// Reads that wait for the same key, of which some are served.
package struct WaitingReads {
    package let shard: ShardIndex
    package let line: UInt64
    /// The number of the last one that was tried.
    package var last: UInt64 = 0
    /// Whether the key has changed again, so that all must be tried once more.
    package var hasChanged = false
    /// Before this time, in milliseconds since the epoch, no other one is tried; 0: at once.
    package var pausedUntil: Int64 = 0

    package init(shard: ShardIndex, line: UInt64) {
        self.shard = shard
        self.line = line
    }
}

/// Why a request waits no longer, though nothing has served it. Written to the log: append only.
package enum WaitEnding: UInt8, Sendable {
    /// Its time is over: it is answered as if it had not asked to wait.
    case timeOut = 0
    /// `CLIENT UNBLOCK … ERROR`.
    case error = 1
    /// It is cancelled: its client is gone or may no longer send it, or the client's node is silent.
    case gone = 2
    /// Nothing ends. An entry has served many requests, and the next ones for the same key have their turn: the hash of
    /// the key stands in the place of a request's number.
    case nextTurn = 3
}

/// When the time of waiting requests is over.
package struct WaitDeadlines: ~Copyable {
    package struct Deadline: Comparable {
        package let time: Instant
        package let place: WaitingPlace
        /// Whether the leader should have ended the wait before.
        package var isLate = false

        package init(time: Instant, place: WaitingPlace, isLate: Bool = false) {
            self.time = time
            self.place = place
            self.isLate = isLate
        }

        package static func < (left: Self, right: Self) -> Bool { left.time < right.time }
    }

    private var deadlines = Heap<Deadline>()
    /// How many waits have ended whose deadlines may still be here.
    private var endedCount = 0

    package init() {}

    package mutating func add(_ deadline: Deadline) { deadlines.insert(deadline) }

    /// Hands out a deadline that has come.
    package mutating func takeDue(now: Instant) -> Deadline? {
        guard let first = deadlines.min, first.time <= now else { return nil }
        return deadlines.removeMin()
    }

    /// A wait has ended, perhaps before its time.
    ///
    /// - Returns: Whether ended waits take more memory here than the others, and ``removeEnded(_:)`` is due.
    package mutating func noteEnd() -> Bool {
        endedCount += 1
        return endedCount > 64 && endedCount > deadlines.count / 2
    }

    /// - Parameter isWaiting: Whether a request still waits.
    package mutating func removeEnded(_ isWaiting: (WaitingPlace) -> Bool) {
        endedCount = 0
        deadlines = Heap(deadlines.unordered.filter { isWaiting($0.place) })
    }
}

extension ReplyTicket {
    /// For a ``WaiterQueue``, which keeps bytes.
    package var encoded: [UInt8] {
        var bytes: [UInt8] = []
        bytes.append(littleEndian: UInt32(session.index.rawValue))
        bytes.append(littleEndian: session.generation)
        bytes.append(littleEndian: sequence)
        bytes.append(version.rawValue)
        return bytes
    }

    /// What ``encoded`` gave.
    package init(decoding bytes: [UInt8]) {
        var reader = ByteReader(bytes)
        guard let index = try? reader.read(UInt32.self, "session"),
            let generation = try? reader.read(UInt32.self, "generation"),
            let sequence = try? reader.read(UInt64.self, "sequence"),
            let version = (try? reader.read(UInt8.self, "version")).flatMap(RESPVersion.init)
        else { preconditionFailure("a ticket of \(bytes.count) bytes") }
        self.init(
            session: SessionReference(index: SessionIndex(Int(index)), generation: generation),
            sequence: sequence, version: version)
    }
}
