import Keyspace
import Primitives
import RESP

/// What is to be done next for a command on a sharded stream.
package indirect enum PartitionStep: Sendable {
    /// All of these are asked, those of one shard in their order.
    ///
    /// The replies, in RESP3, and the time in milliseconds, from whatever beginning, decide what comes then.
    case ask([PartitionRequest], then: @Sendable ([Reply], Int64) -> PartitionStep)
    /// Each of these may wait, and the first that is answered decides.
    case awaitOne(of: [PartitionRequest], then: @Sendable (Int, Reply, Int64) -> PartitionStep)
    case answer(Reply)
    /// One more is asked, in the client's protocol, and its reply is the command's.
    case end(with: PartitionRequest)
    /// A partition does it all, and its reply is the command's, unless it says that there is no such partition. The request is encoded.
    case pass([UInt8], otherwise: @Sendable () -> PartitionStep)
    /// The stream isn't the one that was known: the command is to be done like one on any key.
    case startAgain
    /// The same for a blocked reader, which continues with this request.
    case resume(as: [[UInt8]])
}

/// A request to a partition, or to the stream's own key.
package struct PartitionRequest: Sendable {
    package var slot: SlotID
    package var words: [[UInt8]]
    /// Whether the second word is the stream's own key. A numbered database may keep that outside its hash slot.
    package var isForName = false
}

/// Runs clients' commands on a sharded stream, on the node that was asked: it turns each command into requests to the
/// partitions, and their replies into one.
package struct ShardedStream: Sendable {
    let key: [UInt8]
    let home: SlotID
    let sharding: StreamSharding

    package init(_ key: Span<UInt8>, _ sharding: StreamSharding) {
        self.key = [UInt8](copying: key)
        home = SlotID(key: key)
        self.sharding = sharding
    }

    /// Begins a command.
    ///
    /// - Parameters:
    ///   - request: What the client has sent.
    ///   - use: What the command's row says.
    ///   - keyIndex: Where the stream's key is in the request.
    ///   - version: What the client speaks.
    ///   - random: Decides which partition is read first.
    ///   - now: The time in milliseconds.
    /// - Returns: What is to be done first.
    package func begin(
        _ request: borrowing Request, _ use: ShardedUse, keyIndex: Int, version: RESPVersion,
        random: UInt64, now: Int64
    ) -> PartitionStep {
        guard sharding.isReady || use == .delete || use == .streamSet else {
            return .answer(.error(CommandError.streamIsGoing.text))
        }
        do throws(CommandError) {
            // Copying the words would double the cost of relaying an entry.
            let command = PartitionCommand(
                use == .xadd ? [] : request.words, of: self, keyIndex: keyIndex)
            return switch use {
            case .home, .refused: throw .notOfShardedStreams(request, key: key)
            case .xadd: try command.add(request)
            case .streamEvery: try command.every(request)
            case .xlen: command.askAll { .integer($0.sum) }
            case .memoryUsage: command.memoryUsage()
            case .xtrim: command.changeAll { .integer($0.sum) }
            case .xcfgset: command.changeAll { _ in .simple("OK") }
            case .xdel: command.askAbout(2..<request.count, request) { .integer($0.sum) }
            case .xack:
                command.askAbout(
                    try DeliveryOwner.ofAcknowledgement(
                        request, featureVersion: FeatureVersion.newest
                    )
                    .ids, request
                ) {
                    .integer($0.sum)
                }
            case .xnack:
                command.askAbout(
                    try StreamReturnOptions(parsing: request, featureVersion: FeatureVersion.newest)
                        .ids, areCounted: true, request
                ) { .integer($0.sum) }
            case .xdelex: try command.outcomes(request, from: 2)
            case .xackdel: try command.outcomes(request, from: 3)
            case .xclaim: command.claim(request)
            case .xautoclaim: try command.claimNext(request)
            case .xpending: try command.pending(request)
            case .groupCreate, .groupSetID: try command.setGroup(request)
            case .groupDestroy, .groupCreateConsumer:
                command.changeAll { .integer($0.compactMap(\.number).max() ?? 0) }
            case .groupDeleteConsumer: command.changeAll { .integer($0.sum) }
            case .information: command.askAll { PartitionMerge.information($0) }
            case .streamGet: command.settings()
            case .streamScheduled:
                command.askAll(
                    limit: try request.countOption(from: 4),
                    isReversed: false)
            case .streamRedrive:
                command.redrive(limit: try request.countOption(from: 2))
            case .streamSet: try set(request)
            case .xrange: try command.range(request, isReversed: false)
            case .xrevrange: try command.range(request, isReversed: true)
            case .xread: try command.read(request, version, now: now)
            case .xreadgroup: try command.readGroup(request, version, random: random, now: now)
            case .delete: try delete(request)
            case .expire: try command.expire()
            }
        } catch {
            // Perhaps the key is another one's by now.
            return lookAgain { .answer(.error(error.text)) }
        }
    }

    // MARK: Ask

    func request(_ partition: Int, _ words: [[UInt8]], keyIndex: Int) -> PartitionRequest {
        let name = sharding.key(of: partition, home: home)
        var words = words
        words[keyIndex] = name
        return PartitionRequest(slot: SlotID(key: name.span), words: words)
    }

    /// A request to the stream's own key.
    func request(_ name: String, _ arguments: [UInt8]...) -> PartitionRequest {
        PartitionRequest(slot: home, words: [Array(name.utf8), key] + arguments, isForName: true)
    }

    var incarnation: [UInt8] { Array(String(sharding.incarnation).utf8) }

    /// Asks partitions, and looks whether the stream is still there if one of them isn't.
    func ask(
        _ requests: [PartitionRequest], then: @escaping @Sendable ([Reply], Int64) -> PartitionStep
    ) -> PartitionStep {
        .ask(requests) { replies, now in
            replies.contains { $0.isOfGonePartition } ? lookAgain() : then(replies, now)
        }
    }

    /// Asks the stream's own key whether it is still the same stream. If it is though a partition isn't there, it is being
    /// deleted.
    func lookAgain(
        ifGone: PartitionStep = .startAgain,
        then: @escaping @Sendable () -> PartitionStep = {
            .answer(.error(CommandError.streamIsGoing.text))
        }
    ) -> PartitionStep {
        .ask([request("SHARDING-GET")]) { [incarnation = sharding.incarnation] replies, _ in
            if case .error(let text)? = replies.first { return .answer(.error(text)) }
            guard case .bulk(let bytes)? = replies.first,
                StreamSharding(bytes.span)?.incarnation == incarnation
            else { return ifGone }
            return then()
        }
    }

    /// Waits until the name follows a blocked reader's deleted partition. `then` gets the time.
    func awaitDeletion(then: @escaping @Sendable (Int64) -> PartitionStep) -> PartitionStep {
        let waiting = request(
            "SHARDING-AWAIT", incarnation, Array("BLOCK".utf8), Array("1000".utf8),
            Array("DELETION".utf8))
        return .awaitOne(of: [waiting]) { _, _, now in lookAgain(ifGone: then(now)) }
    }

    /// Whether a reply says that the partition isn't there that was asked.
    package static func isOfGonePartition(_ reply: Span<UInt8>) -> Bool {
        reply.count > 5 && reply[0] == UInt8(ascii: "-")
            && reply.extracting(1..<5).equals(Array("GONE".utf8).span)
    }

    // MARK: The stream as a whole

    /// `DEL`: the stream's own key goes last, so that the rest can be deleted by another `DEL` if this one doesn't come
    /// to its end.
    private func delete(_ command: borrowing Request) throws(CommandError) -> PartitionStep {
        guard command.count == 2 else { throw .notAlone(key: key) }
        if sharding.holdsDeadLetters {
            let words = ["XTRIM", "", "MAXLEN", "0"].map { Array($0.utf8) }
            return PartitionCommand(words, of: self, keyIndex: 1).changeAll {
                .integer(min($0.sum, 1))
            }
        }
        return .ask(requestsToDelete()) { replies, _ in
            if let error = PartitionMerge.error(in: replies, ofWrite: true) {
                return .answer(error)
            }
            return finish(request("SHARDING-END", incarnation), followedBy: requestsAfterEnd())
        }
    }

    func requestsToDelete() -> [PartitionRequest] {
        forEachKey { _ in [Array("DEL".utf8), []] }
    }

    /// An incomplete stream's creator may add partitions and complete it until its name is deleted.
    func requestsAfterEnd() -> [PartitionRequest] { sharding.isReady ? [] : requestsToDelete() }

    /// The same request for each partition, and for each that has dead letters; the key is its second word.
    func forEachKey(_ words: (Int) -> [[UInt8]]) -> [PartitionRequest] {
        var dead = sharding
        dead.holdsDeadLetters = true
        let deadLetters = ShardedStream(key.span, dead)
        return (0..<sharding.partitionCount).flatMap { partition in
            [self, deadLetters].map { $0.request(partition, words(partition), keyIndex: 1) }
        }
    }

    /// Asks the last thing of the stream's own key, and answers 1. If that fails, the partitions have done their part.
    func finish(_ request: PartitionRequest, followedBy cleanup: [PartitionRequest] = [])
        -> PartitionStep
    {
        .ask([request]) { replies, _ in
            switch replies.first {
            case .error?: .answer(.error(CommandError.partlyDone.text))
            // It is another stream by now, or none.
            case .integer(0)?: .startAgain
            default:
                .ask(cleanup) { last, _ in
                    .answer(PartitionMerge.error(in: replies + last, ofWrite: true) ?? .integer(1))
                }
            }
        }
    }

    // MARK: STREAM.SET

    private func set(_ request: borrowing Request) throws(CommandError) -> PartitionStep {
        let settings = try Self.settings(of: request)
        guard settings.partitions == nil else { return try Self.make(request) }
        guard settings.prefixIndex == nil else { throw .shardedCapture }
        guard sharding.isReady else { throw .streamIsGoing }
        return PartitionCommand(request, of: self, keyIndex: 1).changeAll { _ in .simple("OK") }
    }

    /// Whether a request asks for a sharded stream: `STREAM.SET … PARTITIONS`.
    package static func isToBeMade(_ request: borrowing Request) -> Bool {
        request.count > 5 && (try? settings(of: request))?.partitions != nil
    }

    private static func settings(
        of request: borrowing Request
    ) throws(CommandError) -> StreamSettings {
        try StreamSettings(parsing: request, StreamRetention()) { _ in nil }
    }

    /// Makes a sharded stream, or sets what else the request says if it is there already.
    ///
    /// The stream's own key is made first and last: nobody uses the partitions before all are there. Each attempt has
    /// partitions of its own, so that one which comes to no end harms none that follows.
    package static func make(_ request: borrowing Request) throws(CommandError) -> PartitionStep {
        guard let partitions = try settings(of: request).partitions else { throw .syntax }
        var words = request.words
        words.removeSubrange(partitions.index..<partitions.index + 4)
        let settings = words.count > 2 ? words : nil
        let key = words[1]
        let first = PartitionRequest(
            slot: SlotID(key: key.span),
            words: [
                Array("SHARDING-BEGIN".utf8), key, Array(String(partitions.count).utf8),
                partitions.field,
            ], isForName: true)
        return make(by: first, settings)
    }

    private static func make(
        by first: PartitionRequest, _ settings: [[UInt8]]?
    ) -> PartitionStep {
        .ask([first]) { replies, _ in
            let key = first.words[1]
            guard case .array(let parts)? = replies.first, case .bulk(let bytes)? = parts.first,
                let sharding = StreamSharding(bytes.span)
            else { return .answer(replies.first ?? .error(CommandError.partlyDone.text)) }
            let stream = ShardedStream(key.span, sharding)
            if sharding.isReady { return stream.apply(settings) { make(by: first, settings) } }
            guard parts.count > 1, case .bulk(let former) = parts[1] else {
                // Another client is making it: all workers may say the same when they start.
                let waiting = stream.request(
                    "SHARDING-AWAIT", stream.incarnation, Array("BLOCK".utf8), Array("5000".utf8))
                return .awaitOne(of: [waiting]) { _, reply, _ in
                    if case .error = reply { return .answer(reply) }
                    return make(by: first, settings)
                }
            }
            return stream.makePartitions(
                instead: StreamSharding(former.span).map { ShardedStream(key.span, $0) }, settings
            ) { make(by: first, settings) }
        }
    }

    /// Sets what the request says of a stream that is there. If one of its partitions isn't, a `DEL` or `EXPIRE` has not
    /// come to its end: then that is done, and the stream is made again.
    private func apply(
        _ settings: [[UInt8]]?, orElse makeAgain: @escaping @Sendable () -> PartitionStep
    ) -> PartitionStep {
        let words = settings ?? ["PARTITION-RAISE", "", "0-0"].map { Array($0.utf8) }
        return .ask(PartitionCommand(words, of: self, keyIndex: 1).requests) { replies, _ in
            guard replies.contains(where: \.isOfGonePartition) else {
                return .answer(PartitionMerge.error(in: replies, ofWrite: true) ?? .simple("OK"))
            }
            return .ask(requestsToDelete()) { replies, _ in
                if let error = PartitionMerge.error(in: replies, ofWrite: true) {
                    return .answer(error)
                }
                return .ask([request("SHARDING-END", incarnation)]) { replies, _ in
                    if case .error? = replies.first { return .answer(replies[0]) }
                    return makeAgain()
                }
            }
        }
    }

    /// Makes the partitions of a stream whose own key is there. A `DEL` may come meanwhile, and take some of them away: then
    /// the stream is made after it, by `makeAgain`.
    private func makePartitions(
        instead former: ShardedStream?, _ settings: [[UInt8]]?,
        orElse makeAgain: @escaping @Sendable () -> PartitionStep
    ) -> PartitionStep {
        var requests = former?.requestsToDelete() ?? []
        requests += forEachKey { partition in
            [Array("PARTITION-MAKE".utf8), [], Array(String(partition).utf8)]
        }
        if let settings {
            requests += (0..<sharding.partitionCount).map { request($0, settings, keyIndex: 1) }
        }
        return .ask(requests) { replies, _ in
            let others = replies.filter { !$0.isOfGonePartition }
            if let error = PartitionMerge.error(in: others, ofWrite: true) {
                return .answer(error)
            }
            guard others.count == replies.count else {
                return .ask(requestsToDelete()) { _, _ in makeAgain() }
            }
            return .ask([request("SHARDING-READY", incarnation)]) { replies, _ in
                switch replies.first {
                case .integer(1)?: .answer(.simple("OK"))
                case .error?: .answer(replies[0])
                default: .ask(requestsToDelete()) { _, _ in makeAgain() }
                }
            }
        }
    }
}

extension CommandError {
    static let streamIsGoing = CommandError(
        "TRYAGAIN the sharded stream is being deleted or made at this moment")
    static let readLost = CommandError(
        "TRYAGAIN a partition of the sharded stream could not be asked whether it has all entries")
    package static let partlyDone = CommandError(
        "UNCERTAIN some of the shards may have done it and some may not")

    fileprivate static func notOfShardedStreams(
        _ request: borrowing Request, key: [UInt8]
    ) -> CommandError {
        let isWatch = TransactionRequest.Name(request[0]) == .watch
        let word = request.copy(0).prefix(ScriptPermissions.nameByteCount(in: request[0]) ?? .max)
        let name = isWatch ? "WATCH" : String(decoding: word, as: UTF8.self).uppercased()
        return CommandError(
            "ERR '\(String(decoding: key, as: UTF8.self))' is a sharded stream, with which \(name) "
                + "can't be used")
    }

    static func notAlone(key: [UInt8]) -> CommandError {
        CommandError(
            "ERR '\(String(decoding: key, as: UTF8.self))' is a sharded stream, which must be the only "
                + "key of the command")
    }
}

extension Request {
    package var words: [[UInt8]] { (0..<count).map { copy($0) } }
}

extension CommandError {
    /// Seen only by the node that asks a partition.
    package static let partitionGone = CommandError(
        "GONE there is no such partition of a sharded stream")

    package static let becameSharded = CommandError(
        "TRYAGAIN the key has become a sharded stream; nothing was done")

    package static func shardedStream(_ key: Span<UInt8>) -> CommandError {
        CommandError(
            "CROSSSLOT '\(String(decoding: [UInt8](copying: key), as: UTF8.self))' is a sharded stream: "
                + "this can't be done with it here, as its entries are in several slots")
    }
}
