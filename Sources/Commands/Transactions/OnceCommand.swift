import Keyspace
import Primitives
import RESP

/// `ONCE`: the transaction that it begins is done once at most, and its replies are kept for whoever asks again.
///
/// A value of the type `once` is the protocol version of the replies (`UInt8`), a hash of the queued commands
/// (`UInt64`), and the reply to `EXEC`, unless that is too long.
package struct OnceCommand: Sendable {
    /// Longer replies are not kept.
    private static let replyByteLimit = 64 << 10
    private static let headerByteCount = 9

    private let key: [UInt8]
    /// For how long the replies are kept.
    private let milliseconds: Int64
    /// What the client speaks. Every replica writes the same replies, whether it has the client or not.
    package let version: RESPVersion
    /// Where the other queued commands are in the transaction.
    private let others: Range<Int>

    static let row = Command(
        "ONCE key PX milliseconds",
        "Does a transaction once at most: if it is sent again, the first replies come again.",
        since: "0.1.0", group: .transactions,
        complexity: "O(N) for N bytes of queued commands and of their replies.",
        flags: [.write, .denyOOM], keys: "OW insert", categories: [.once, .transaction],
        does: .write(.long, .namedKeys, .none), traits: [.once], permissions: .once,
        body: .write(
            { _, _, _, _ throws(CommandError) in throw .onceOutsideTransaction },
            peek: { _, _, _, _ throws(CommandError) in throw .onceOutsideTransaction }))

    /// Finds it at the beginning of a transaction, the only place where it may be; `nil` if there is none.
    package init?(of transaction: borrowing Request) throws(CommandError) {
        guard let queued = TransactionRequest.queued(in: transaction), !queued.isEmpty,
            case let word = transaction[queued.lowerBound],
            case .once(let version)? = TransactionRequest.Queued(word)
        else { return nil }
        let bytes = word.extracting(1..<word.count)
        var frame = RequestFrame()
        guard case .complete? = try? RequestParser().parse(bytes, into: &frame) else {
            throw .unreadableTransaction
        }
        let request = Request(bytes: bytes, frame: frame)
        key = request.copy(1)
        milliseconds = try Self.milliseconds(request)
        self.version = version
        others = queued.dropFirst()
    }

    /// For how long a request asks to keep the replies.
    package static func milliseconds(_ request: borrowing Request) throws(CommandError) -> Int64 {
        guard request[2].equalsIgnoringCase("px") else { throw .syntax }
        return try request[3].duration("PX")
    }

    /// Answers a transaction that was done before, without doing anything.
    ///
    /// - Returns: Whether it was.
    package func answerAgain(
        _ transaction: borrowing Request, _ keyspace: borrowing Keyspace,
        _ context: inout ExecutionContext, _ reply: inout ReplyWriter
    ) throws(CommandError) -> Bool {
        let place = try context.locate(key.span, of: .once, in: keyspace)
        guard place.isPresent else { return false }
        let kept = keyspace.bytes(at: place)
        let keptHash = kept.littleEndian(UInt64.self, at: 1)
        // The key may be older than the shard's feature version.
        guard
            keptHash == hash(of: transaction, featureVersion: context.featureVersion)
                || keptHash == hash(of: transaction, featureVersion: FeatureVersion.first)
        else {
            throw CommandError("ONCEMISMATCH another transaction was done under this key")
        }
        guard kept.count > Self.headerByteCount, kept[0] == version.rawValue else {
            throw CommandError(
                "ONCEDONE the transaction was done; its replies are not kept in this form")
        }
        reply.raw(kept.extracting(Self.headerByteCount..<kept.count))
        return true
    }

    /// Keeps the reply to a transaction that has just been done.
    package func keep(
        _ reply: Span<UInt8>, to transaction: borrowing Request, in keyspace: inout Keyspace,
        _ context: inout ExecutionContext
    ) {
        var value = [version.rawValue]
        value.append(littleEndian: hash(of: transaction, featureVersion: context.featureVersion))
        if reply.count <= Self.replyByteLimit { value.append(copying: reply) }
        var place = context.locate(key.span, in: keyspace)
        keyspace.setBytes(
            value.span, .once, of: key.span, at: &place, deadline: context.now + milliseconds)
    }

    private func hash(of transaction: borrowing Request, featureVersion: UInt16) -> UInt64 {
        let ignoresPermissions = featureVersion >= FeatureVersion.onceWithoutPermissions
        var hash: UInt64 = 0
        for position in others {
            let word = transaction[position]
            let part: UInt64
            switch TransactionRequest.Queued(word) {
            case .command?:
                part = ignoresPermissions ? Self.hash(asSent: word) : Keyspace.hash(of: word)
            case .denied? where ignoresPermissions: part = word.littleEndian(UInt64.self, at: 1)
            // What the node has answered may be another time of day.
            default: continue
            }
            hash = SplitMix64.mix(hash ^ part)
        }
        return hash
    }

    /// The hash of a queued command without the ``ScriptPermissions`` and ``ScriptSeed`` that the client's node has added.
    static func hash(asSent word: Span<UInt8>) -> UInt64 {
        let bytes = word.extracting(1...)
        var frame = RequestFrame()
        guard case .complete? = try? RequestParser(limits: .unlimited).parse(bytes, into: &frame),
            let sent = ScriptPermissions.removing(from: Request(bytes: bytes, frame: frame))
        else { return Keyspace.hash(of: word) }
        let original = [word[0]] + sent
        return Keyspace.hash(of: original.span)
    }
}

extension CommandError {
    package static let onceOutsideTransaction = CommandError(
        "ERR ONCE belongs right behind MULTI, before all other commands")
}
