import Keyspace
import Primitives
import RESP

/// A client's command on a sharded stream, while it is turned into requests to the partitions.
struct PartitionCommand: Sendable {
    let stream: ShardedStream
    var words: [[UInt8]]
    var keyIndex: Int

    init(_ request: borrowing Request, of stream: ShardedStream, keyIndex: Int) {
        self.init(request.words, of: stream, keyIndex: keyIndex)
    }

    init(_ words: [[UInt8]], of stream: ShardedStream, keyIndex: Int) {
        self.stream = stream
        self.words = words
        self.keyIndex = keyIndex
    }

    var sharding: StreamSharding { stream.sharding }

    func request(_ partition: Int) -> PartitionRequest {
        stream.request(partition, words, keyIndex: keyIndex)
    }

    var requests: [PartitionRequest] { (0..<sharding.partitionCount).map(request) }

    /// The same command with another word.
    func replacing(_ index: Int, by word: String) -> PartitionCommand {
        var command = self
        command.words[index] = Array(word.utf8)
        return command
    }

    // MARK: All partitions

    /// Asks all partitions the same, and makes one reply of theirs unless one is an error.
    func askAll(
        isWrite: Bool = false, _ merge: @escaping @Sendable ([Reply]) -> Reply
    ) -> PartitionStep {
        stream.ask(requests) { replies, _ in
            .answer(PartitionMerge.error(in: replies, ofWrite: isWrite) ?? merge(replies))
        }
    }

    /// The same for a write: some partitions may have done it though others answer an error.
    func changeAll(_ merge: @escaping @Sendable ([Reply]) -> Reply) -> PartitionStep {
        askAll(isWrite: true, merge)
    }

    /// Asks all partitions for elements that begin with IDs, and answers the first `limit` of all.
    func askAll(limit: Int, isReversed: Bool) -> PartitionStep {
        askAll { .array(PartitionMerge.byID($0, limit: limit, isReversed: isReversed)) }
    }

    func memoryUsage() -> PartitionStep {
        stream.ask(requests) { [stream] replies, _ in
            replies.contains(.null)
                ? stream.lookAgain()
                : .answer(
                    PartitionMerge.error(in: replies, ofWrite: false) ?? .integer(replies.sum))
        }
    }

    func settings() -> PartitionStep {
        let sharding = sharding
        return askAll { replies in
            guard case .map(let pairs) = PartitionMerge.information(replies) else { return .null }
            return .map(
                pairs + [
                    .bulk(Array("partitions".utf8)), .integer(Int64(sharding.partitionCount)),
                    .bulk(Array("by".utf8)), .bulk(sharding.field),
                ])
        }
    }

    func pending(_ request: borrowing Request) throws(CommandError) -> PartitionStep {
        guard request.count > 3 else { return askAll { PartitionMerge.pendingSummary($0) } }
        let limit = max(try PendingOptions(parsing: request).count, 0)
        return askAll(limit: Int(limit), isReversed: false)
    }

    /// `XGROUP CREATE` and `SETID`. An earlier `CREATE` may have come to some partitions only.
    func setGroup(_ request: borrowing Request) throws(CommandError) -> PartitionStep {
        for index in 5..<max(request.count, 5)
        where request[index].equalsIgnoringCase("entriesread") {
            throw CommandError("ERR ENTRIESREAD can't be set of a sharded stream")
        }
        return stream.ask(requests) { replies, _ in
            let done = replies.filter { if case .error = $0 { false } else { true } }
            let others = replies.filter { reply in
                guard case .error(let text) = reply else { return false }
                return done.isEmpty || !text.hasPrefix("BUSYGROUP")
            }
            return .answer(PartitionMerge.error(in: done + others, ofWrite: true) ?? .simple("OK"))
        }
    }

    /// `EXPIRE` and its like. The stream's own key comes last, and gets the deadline that the partitions have.
    func expire() throws(CommandError) -> PartitionStep {
        guard !sharding.holdsDeadLetters else {
            throw CommandError("ERR dead letters of a sharded stream end with it, and not before")
        }
        let getTime = [Array("PEXPIRETIME".utf8), []]
        let requests =
            stream.forEachKey { _ in words } + [stream.request(0, getTime, keyIndex: 1)]
        return stream.ask(requests) { [stream] replies, _ in
            // The last request only reads: its success doesn't make a refused write uncertain.
            if let error = PartitionMerge.error(in: Array(replies.dropLast()), ofWrite: true)
                ?? PartitionMerge.error(in: replies, ofWrite: true)
            {
                return .answer(error)
            }
            guard replies[0] == .integer(1), let deadline = replies.last?.number else {
                return stream.lookAgain { .answer(.integer(0)) }
            }
            // The time was over, and the keys were deleted.
            if deadline == -2 {
                return stream.finish(stream.request("SHARDING-END", stream.incarnation))
            }
            return stream.finish(
                stream.request(
                    "SHARDING-EXPIRE", stream.incarnation, Array(String(deadline).utf8)))
        }
    }

    // MARK: One partition

    private func partition(
        of request: borrowing Request, _ fields: StrideTo<Int>
    ) throws(CommandError) -> Int {
        guard !sharding.holdsDeadLetters else {
            throw CommandError("ERR only work queues add dead letters to a sharded stream")
        }
        for index in fields where request[index].equals(sharding.field.span) {
            return sharding.partition(of: request[index + 1])
        }
        throw CommandError(
            "ERR the entry lacks the field '\(String(decoding: sharding.field, as: UTF8.self))', whose "
                + "value chooses its partition")
    }

    func add(_ request: borrowing Request) throws(CommandError) -> PartitionStep {
        let options = try StreamAddOptions(parsing: request, .xadd)
        guard options.id.isAutomatic else {
            throw CommandError("ERR the ID must be *: a sharded stream gives them itself")
        }
        let partition = try partition(of: request, options.fieldIndices(of: request))
        let key = sharding.key(of: partition, home: stream.home)
        var bytes: [UInt8] = []
        bytes.reserveCapacity(request.bytes.count + 32)
        bytes.append(header: "*", Int64(request.count))
        for index in 0..<request.count {
            if index == keyIndex {
                bytes.append(bulk: key.span)
            } else {
                bytes.append(bulk: request[index])
            }
        }
        return pass(bytes)
    }

    private func pass(_ request: PartitionRequest) -> PartitionStep {
        var bytes: [UInt8] = []
        bytes.append(request: request.words)
        return pass(bytes)
    }

    private func pass(_ bytes: [UInt8]) -> PartitionStep {
        .pass(bytes) { [stream] in stream.lookAgain() }
    }

    /// `STREAM.EVERY`: what had the same name until now may come to another partition.
    func every(_ request: borrowing Request) throws(CommandError) -> PartitionStep {
        let options = try StreamEveryOptions(parsing: request)
        guard options.recurrence != nil else { return askAll { $0.first { $0 != .null } ?? .null } }
        let own = try partition(of: request, options.fieldIndices)
        var ending = self
        ending.words = Array(words[..<3]) + [Array("0".utf8)]
        let requests = (0..<sharding.partitionCount).map {
            $0 == own ? self.request($0) : ending.request($0)
        }
        return stream.ask(requests) { replies, _ in
            .answer(PartitionMerge.error(in: replies, ofWrite: true) ?? replies[own])
        }
    }

    // MARK: IDs

    /// Asks each partition about those of the IDs that it may have.
    ///
    /// - Parameters:
    ///   - ids: Where the IDs are.
    ///   - areCounted: Whether their count is the argument before them.
    ///   - request: The request.
    ///   - merge: Makes a reply of the replies; of one it makes the same.
    /// - Returns: The first step.
    func askAbout(
        _ ids: Range<Int>, areCounted: Bool = false, _ request: borrowing Request,
        _ merge: @escaping @Sendable ([Reply]) -> Reply
    ) -> PartitionStep {
        let shares = shares(of: ids, areCounted: areCounted, request)
        if shares.count == 1 { return pass(shares[0].request) }
        return stream.ask(shares.map(\.request)) { replies, _ in
            .answer(PartitionMerge.error(in: replies, ofWrite: true) ?? merge(replies))
        }
    }

    /// What each partition is asked, and where its IDs were in the request. An ID that no partition can have goes to the
    /// first one for its answer. So does a whole request with an invalid ID, which must change nothing.
    private func shares(
        of ids: Range<Int>, areCounted: Bool, _ request: borrowing Request
    ) -> [(request: PartitionRequest, positions: [Int])] {
        var positions = [[Int]](repeating: [], count: sharding.partitionCount)
        for index in ids {
            guard let id = StreamID(request[index]) else { return [(self.request(0), Array(ids))] }
            positions[sharding.partition(of: id) ?? 0].append(index)
        }
        return positions.indices.filter { !positions[$0].isEmpty }.map { partition in
            var share = self
            share.words.replaceSubrange(ids, with: positions[partition].map { words[$0] })
            if areCounted {
                share.words[ids.lowerBound - 1] = Array(String(positions[partition].count).utf8)
            }
            return (share.request(partition), positions[partition])
        }
    }

    /// `XDELEX` and `XACKDEL`, which answer a number for each ID.
    func outcomes(
        _ request: borrowing Request, from start: Int
    ) throws(CommandError) -> PartitionStep {
        let ids = try StreamRemovalOptions(
            parsing: request, from: start, featureVersion: FeatureVersion.newest
        ).ids
        let shares = shares(of: ids, areCounted: true, request)
        return stream.ask(shares.map(\.request)) { replies, _ in
            if let error = PartitionMerge.error(in: replies, ofWrite: true) {
                return .answer(error)
            }
            var outcomes = [Reply](repeating: .null, count: ids.count)
            for (share, reply) in zip(shares, replies) {
                for (position, outcome) in zip(share.positions, reply.elements ?? []) {
                    outcomes[position - ids.lowerBound] = outcome
                }
            }
            return .answer(.array(outcomes))
        }
    }

    /// `XCLAIM`, which answers the entries in the order of the IDs.
    func claim(_ request: borrowing Request) -> PartitionStep {
        var end = 5
        while end < request.count, StreamID(request[end]) != nil { end += 1 }
        // Whatever is wrong, any partition says it.
        guard end > 5 else {
            return stream.ask([self.request(0)]) { replies, _ in .answer(replies[0]) }
        }
        let order = (5..<end).map { (id: request.streamID($0), place: $0) }.sorted { $0.id < $1.id }
        return askAbout(5..<end, request) { replies in
            /// Where the ID is in the request.
            func place(of id: StreamID) -> Int {
                order[min(order.partitionPoint { $0.id < id }, order.count - 1)].place
            }
            let entries = replies.flatMap { $0.elements ?? [] }
                .map { (place: place(of: $0.streamID ?? .smallest), entry: $0) }
            return .array(entries.sorted { $0.place < $1.place }.map(\.entry))
        }
    }

    // MARK: One partition after another

    /// `XAUTOCLAIM`: the partitions come in their order, and the ID with which the next call is to begin says which one
    /// is next.
    func claimNext(_ request: borrowing Request) throws(CommandError) -> PartitionStep {
        let start = try StreamID.start(of: request[5])
        let partition = sharding.partition(of: start) ?? 0
        return stream.ask([self.request(partition)]) { [sharding] replies, _ in
            guard case .array(var parts) = replies[0], let next = parts.first?.streamID else {
                return .answer(replies[0])
            }
            if next == .smallest, partition + 1 < sharding.partitionCount {
                parts[0] = .bulk(StreamID(0, UInt64(partition + 1)).text)
            }
            return .answer(.array(parts))
        }
    }

    /// `STREAM.REDRIVE`
    func redrive(limit: Int, from partition: Int = 0, done: Int64 = 0) -> PartitionStep {
        guard limit > Int(done), partition < sharding.partitionCount else {
            return .answer(.integer(done))
        }
        var command = self
        command.words = Array(words[..<2])
        if limit < .max {
            command.words += ["COUNT", "\(limit - Int(done))"].map { Array($0.utf8) }
        }
        return stream.ask([command.request(partition)]) { replies, _ in
            guard let count = replies[0].number else {
                return .answer(done == 0 ? replies[0] : .error(CommandError.partlyDone.text))
            }
            return redrive(limit: limit, from: partition + 1, done: done + count)
        }
    }
}
