import Keyspace
import Primitives
import RESP

/// What the client's node asks of a shard's leader for `WATCH` and `EXEC`: a request of its own, which goes the way of
/// any other. Clients can't make one, as its name is no command's.
///
/// Its words, with numbers that have their lowest byte first:
///
/// ```
/// watch-keys              UInt16 slot · each key
/// exec-read, exec-write, exec-growing
///                         UInt16 slot, UInt32 count of watched keys, whose highest bit allows shipping; then a
///                           `TransactionDecision` or nothing
///                         · each watched key behind UInt64 index, UInt8 0 if it was absent, else 1 (`SpreadWatch` has more)
///                         · each queued command behind a 1, or its reply behind a 2; behind a 3 one that must not
///                           fail; the first may be a `ONCE` behind a 4 if the client speaks RESP2, else behind a 5;
///                           behind a 6, from feature version 10 on, UInt64 hash and reply of a command that the ACL has denied
/// ```
package enum TransactionRequest {
    package enum Name: String, CaseIterable, Sendable {
        case watch = "watch-keys"
        /// `EXEC` of commands that only read.
        case read = "exec-read"
        case write = "exec-write"
        /// The same, with a command that may make more than its request brings, or that publishes.
        case growing = "exec-growing"

        package var isWrite: Bool { self == .write || self == .growing }

        /// Its place among all names.
        package var place: Int {
            switch self {
            case .watch: 0
            case .read: 1
            case .write: 2
            case .growing: 3
            }
        }

        package init?(_ word: Span<UInt8>) {
            guard
                let name = Self.allCases.first(where: { word.equalsIgnoringCase(text: $0.rawValue) }
                )
            else { return nil }
            self = name
        }
    }

    package static var headerByteCount: Int { 6 }
    package static let watchedHeaderByteCount = 9
    package static let deniedHeaderByteCount = 9

    /// The slot of the keys; `nil` if there is none.
    package static func slot(of request: borrowing Request) -> SlotID? {
        guard request.count > 1, request[1].count >= 2 else { return nil }
        let slot = number(in: request[1], at: 0, as: UInt16.self)
        return slot < SlotID.count ? SlotID(slot) : nil
    }

    /// Whether the home shard may ship its commands to their owners. Only the client's node knows that the client tracks no keys.
    package static func allowsShipping(_ request: borrowing Request) -> Bool {
        request.count > 1 && request[1].count == headerByteCount
            && request[1][headerByteCount - 1] & shippingBit != 0
    }

    /// Sets that flag in an encoded request. It needs ``FeatureVersion/shippedCommands``.
    package static func allowShipping(_ request: inout [UInt8]) {
        // The count of words, the name behind its size, and the header's size take four lines.
        var (start, lineCount) = (0, 0)
        while lineCount < 4 {
            if request[start] == UInt8(ascii: "\n") { lineCount += 1 }
            start += 1
        }
        request[start + headerByteCount - 1] |= shippingBit
    }

    private static var shippingBit: UInt8 { 0x80 }

    // MARK: Watched keys

    /// Answers with the index of ``ExecutionContext/index`` in 8 bytes, and one for each key: 1 if it is there, else 0.
    package static let watch: ReadBody = {
        keyspace, request, context, reply throws(CommandError) in
        var answer: [UInt8] = []
        answer.append(littleEndian: context.index)
        for position in 2..<request.count {
            let place = context.locate(request[position], in: keyspace)
            if place.type == .sharding { throw .shardedStream(request[position]) }
            answer.append(place.isPresent ? 1 : 0)
        }
        reply.bulk(answer)
    }

    /// Answers a transaction that needn't run: it has run before under its `ONCE`, or a watched key has changed.
    package static let peek: PeekBody = { keyspace, request, context, reply throws(CommandError) in
        if let once = try OnceCommand(of: request),
            try once.answerAgain(request, keyspace, &context, &reply)
        {
            return true
        }
        return try checkWatched(keyspace, request, &context, &reply)
    }

    /// The first half of ``peek``.
    package static let peekOnce: PeekBody = {
        keyspace, request, context, reply throws(CommandError) in
        guard let once = try OnceCommand(of: request) else { return false }
        return try once.answerAgain(request, keyspace, &context, &reply)
    }

    /// Answers null if a watched key has changed; else nothing is answered yet.
    package static let checkWatched: PeekBody = {
        keyspace, request, context, reply throws(CommandError) in
        guard let count = watchedCount(of: request) else { throw .unreadableTransaction }
        for position in 2..<2 + count {
            let word = request[position]
            guard word.count >= watchedHeaderByteCount else { throw .unreadableTransaction }
            let place = context.locate(
                word.extracting(watchedHeaderByteCount..<word.count), in: keyspace)
            let (wasPresent, index) = (word[8] == 1, number(in: word, at: 0, as: UInt64.self))
            // Of the entry behind the last one some commands may be applied already.
            if place.isPresent != wasPresent
                || keyspace.mayHaveChanged(at: place, after: index, through: context.index + 1)
                || !wasPresent && context.mayHaveForgotten(place, after: index, in: keyspace)
            {
                reply.nullArray()
                return true
            }
        }
        return false
    }

    package static func hasWatchedKeys(_ request: borrowing Request) -> Bool {
        watchedCount(of: request) ?? 0 > 0
    }

    private static func watchedCount(of request: borrowing Request) -> Int? {
        guard request.count > 1, request[1].count >= headerByteCount else { return nil }
        let count = Int(
            number(in: request[1], at: 2, as: UInt32.self) & ~(UInt32(shippingBit) << 24))
        return count <= request.count - 2 ? count : nil
    }

    // MARK: Queued commands

    /// Which words are queued commands, or replies; `nil` if the request can't be read.
    package static func queued(in request: borrowing Request) -> Range<Int>? {
        watchedCount(of: request).map { 2 + $0..<request.count }
    }

    /// A queued command is the whole request that the client sent.
    package enum Queued: Equatable {
        case command
        /// What the client's node has answered already.
        case reply
        /// ``OnceCommand``, and what the client speaks.
        case once(RESPVersion)
        /// A command without which the others don't run; it is run again in its place.
        case condition
        /// The hash of a command that doesn't run here, and its reply: the user may no longer run it, or its owner has.
        case denied

        /// What a word holds behind its first byte.
        package init?(_ word: Span<UInt8>) {
            guard word.count > 1 else { return nil }
            switch word[0] {
            case 1: self = .command
            case 2: self = .reply
            case 4: self = .once(.two)
            case 5: self = .once(.three)
            case 3: self = .condition
            case 6 where word.count > deniedHeaderByteCount: self = .denied
            default: return nil
            }
        }

        fileprivate var mark: UInt8 {
            switch self {
            case .command: 1
            case .reply: 2
            case .once(.two): 4
            case .once(.three): 5
            case .condition: 3
            case .denied: 6
            }
        }
    }

    /// The number at `start`, its lowest byte first.
    private static func number<Number: FixedWidthInteger & BitwiseCopyable>(
        in word: Span<UInt8>, at start: Int, as type: Number.Type
    ) -> Number {
        precondition(start + MemoryLayout<Number>.size <= word.count, "a number of \(type)")
        return Number(
            littleEndian: unsafe word.bytes.unsafeLoadUnaligned(fromByteOffset: start, as: type))
    }
}

extension ExecutionContext {
    /// Whether `WATCH` must take an absent key for changed, because the records of removed keys don't reach back to `index`.
    package func mayHaveForgotten(
        _ place: borrowing Place, after index: UInt64, in keyspace: borrowing Keyspace
    ) -> Bool {
        // Only the leader answers a read, or votes on a shipped transaction.
        let isLogged = isOfEntry && !isBound && shipping != .trial
        return (!isLogged || featureVersion >= FeatureVersion.exactWatches)
            && keyspace.mayHaveForgotten(
                place, after: index, through: self.index + 1, isLogged: isLogged)
    }
}

// MARK: Making one

extension [UInt8] {
    /// Appends a word that holds a queued command or its reply.
    package mutating func append(_ kind: TransactionRequest.Queued, _ bytes: Span<UInt8>) {
        append(header: "$", Int64(bytes.count + 1))
        append(addingCapacity: bytes.count + 3) { word in
            word.append(kind.mark)
            word.append(copying: bytes)
            word.append(littleEndian: lineEnd)
        }
    }

    /// Appends a word that takes the place of a queued command's `word`. `ONCE` still recognizes the command.
    package mutating func append(denied word: Span<UInt8>, reply: [UInt8]) {
        var bytes: [UInt8] = []
        bytes.append(littleEndian: OnceCommand.hash(asSent: word))
        bytes += reply
        append(.denied, bytes.span)
    }

    /// Appends a word that holds a watched key.
    package mutating func append(watched key: [UInt8], presence: UInt8, after index: UInt64) {
        append(header: "$", Int64(key.count + 9))
        append(littleEndian: index)
        append(presence)
        append(contentsOf: key)
        append(littleEndian: lineEnd)
    }

    /// The same for each key of a `WATCH`. Its answer has one index for all keys, or one for each.
    package mutating func append(watched keys: [[UInt8]], answer: Span<UInt8>) {
        let sharesIndex = answer.count == 8 + keys.count
        precondition(
            sharesIndex || answer.count == 9 * keys.count,
            "\(answer.count) bytes for \(keys.count) keys")
        for (number, key) in keys.enumerated() {
            append(
                watched: key, presence: answer[8 + (sharesIndex ? number : 9 * number)],
                after: answer.littleEndian(UInt64.self, at: sharesIndex ? 0 : 9 * number))
        }
    }

    /// Appends the beginning of an `EXEC` for a shard: so many words of watched keys and queued commands follow.
    package mutating func append(
        _ name: TransactionRequest.Name, slot: SlotID, watchedCount: Int, queuedCount: Int
    ) {
        append(header: "*", Int64(2 + watchedCount + queuedCount))
        let first = firstWords[name.place]
        append(addingCapacity: first.count + 8) { words in
            words.append(copying: first.span)
            words.append(littleEndian: slot.rawValue)
            words.append(littleEndian: UInt32(watchedCount))
            words.append(littleEndian: lineEnd)
        }
    }
}

private var lineEnd: UInt16 { 0x0A0D }

/// What each request begins with, up to its word of numbers; by ``TransactionRequest/Name/place``.
private let firstWords = TransactionRequest.Name.allCases.map { name in
    Array("$\(name.rawValue.utf8.count)\r\n\(name.rawValue)\r\n$6\r\n".utf8)
}

extension CommandError {
    package static let unreadableTransaction = CommandError(
        "ERR an entry holds a transaction that can't be read")
}
