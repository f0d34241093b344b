import Keyspace
import RESP

/// Commands that read entries of all partitions.
extension PartitionCommand {
    // MARK: In the order of IDs

    func range(
        _ request: borrowing Request, isReversed: Bool
    ) throws(CommandError) -> PartitionStep {
        let first = try StreamID.start(of: request[isReversed ? 3 : 2])
        let last = try StreamID.end(of: request[isReversed ? 2 : 3])
        let limit = try request.countOption(from: 4)
        if limit == 0 { return .answer(.null) }
        return entries(from: first, to: last, limit: limit, isReversed: isReversed) {
            entries, _, _ in
            .answer(.array(entries))
        }
    }

    /// Reads entries of all partitions, up to an ID that none of them gives any more: so whoever reads on from the last
    /// entry misses nothing.
    ///
    /// - Parameters:
    ///   - first: The ID of the first entry.
    ///   - last: That of the last one.
    ///   - limit: The most entries.
    ///   - isReversed: Whether they come from the last one on.
    ///   - then: Gets the entries, for each partition an ID that it doesn't give any more, and the time. The entries are
    ///     complete up to the least of these.
    /// - Returns: The first step.
    private func entries(
        from first: StreamID, to last: StreamID, limit: Int, isReversed: Bool = false,
        then: @escaping @Sendable ([Reply], [StreamID], Int64) -> PartitionStep
    ) -> PartitionStep {
        raiseAll(to: .smallest) { lastIDs, now in
            let top = min(lastIDs.max() ?? .smallest, last)
            guard lastIDs.contains(where: { $0 < top }) else {
                return entries(from: first, upTo: top, limit, isReversed) { entries, now in
                    then(entries, lastIDs, now)
                }
            }
            // A partition can't be raised beyond its first scheduled entry.
            return raiseAll(to: top) { lastIDs, now in
                let top = min(lastIDs.min() ?? .smallest, top)
                return entries(from: first, upTo: top, limit, isReversed) { entries, now in
                    then(entries, lastIDs, now)
                }
            }
        }
    }

    private func raiseAll(
        to id: StreamID, then: @escaping @Sendable ([StreamID], Int64) -> PartitionStep
    ) -> PartitionStep {
        let words = [Array("PARTITION-RAISE".utf8), [], id.text]
        let command = PartitionCommand(words, of: stream, keyIndex: 1)
        return stream.ask(command.requests) { replies, now in
            if let error = PartitionMerge.error(in: replies, ofWrite: false) {
                // What it writes changes nothing that the client asked for.
                return .answer(error.isUncertain ? .error(CommandError.readLost.text) : error)
            }
            return then(replies.map { $0.streamID ?? .smallest }, now)
        }
    }

    private func entries(
        from first: StreamID, upTo top: StreamID, _ limit: Int, _ isReversed: Bool,
        then: @escaping @Sendable ([Reply], Int64) -> PartitionStep
    ) -> PartitionStep {
        guard first <= top else { return .ask([]) { _, now in then([], now) } }
        let bounds = [first, top].map { $0.text }
        var words = [Array((isReversed ? "XREVRANGE" : "XRANGE").utf8), []]
        words += isReversed ? bounds.reversed() : bounds
        if limit < .max { words += ["COUNT", "\(limit)"].map { Array($0.utf8) } }
        let command = PartitionCommand(words, of: stream, keyIndex: 1)
        return stream.ask(command.requests) { replies, now in
            if let error = PartitionMerge.error(in: replies, ofWrite: false) {
                return .answer(error)
            }
            return then(PartitionMerge.byID(replies, limit: limit, isReversed: isReversed), now)
        }
    }

    // MARK: XREAD

    func read(
        _ request: borrowing Request, _ version: RESPVersion, now: Int64
    ) throws(CommandError) -> PartitionStep {
        let options = try StreamReadOptions(parsing: request, .xread)
        try checkIsAlone(options)
        let deadline = options.waitMilliseconds.map { Self.deadline(after: $0, now) }
        let id = request[options.idIndex(ofKey: keyIndex)]
        if id.is("+") {
            // The last entry of all.
            return entries(from: .smallest, to: .largest, limit: 1, isReversed: true) {
                entries, lastIDs, now in
                entries.isEmpty
                    ? read(
                        after: lastIDs.min() ?? .smallest, options, until: deadline, version)
                    : answer(entries, version)
            }
        }
        guard id.is("$") else {
            return read(
                after: try StreamID(argument: id), options, until: deadline, version)
        }
        return entries(from: .largest, to: .largest, limit: 1) { _, lastIDs, _ in
            read(after: lastIDs.min() ?? .smallest, options, until: deadline, version)
        }
    }

    private func read(
        after last: StreamID, _ options: StreamReadOptions, until deadline: Int64?,
        _ version: RESPVersion
    ) -> PartitionStep {
        guard let next = last.next else { return .answer(.null) }
        let limit = options.mostEntries
        return entries(from: next, to: .largest, limit: limit) { entries, lastIDs, now in
            guard entries.isEmpty else { return answer(fitting(entries, options), version) }
            guard let deadline, now < deadline else { return .answer(.null) }
            // `$` must keep its meaning, and the time keeps running.
            let resume: @Sendable (Int64) -> PartitionStep = { [key = stream.key] now in
                let count = limit < .max ? ["COUNT", "\(limit)"] : []
                let size =
                    options.totalByteCount < .max ? ["MAXSIZE", "\(options.totalByteCount)"] : []
                let block = ["BLOCK", Self.rest(until: deadline, now), "STREAMS"]
                let words = ["XREAD"] + count + size + block
                return .resume(as: words.map { Array($0.utf8) } + [key, last.text])
            }
            // Some may have newer ones, which are answered once the others have got as far. That is soon.
            guard lastIDs.min() == lastIDs.max() else {
                return pause(afterDeletion: resume) { _ in
                    read(after: last, options, until: deadline, version)
                }
            }
            let requests = lastIDs.indices.map { partition in
                let words =
                    [
                        "XREAD", "COUNT", "1", "BLOCK", Self.rest(until: deadline, now), "STREAMS",
                        "",
                    ]
                    .map { Array($0.utf8) } + [max(last, lastIDs[partition]).text]
                return stream.request(partition, words, keyIndex: 6)
            }
            return awaitOne(of: requests, afterDeletion: resume) { _, now in
                read(after: last, options, until: deadline, version)
            }
        }
    }

    // MARK: XREADGROUP

    func readGroup(
        _ request: borrowing Request, _ version: RESPVersion, random: UInt64, now: Int64
    ) throws(CommandError) -> PartitionStep {
        let options = try StreamReadOptions(parsing: request, .xreadgroup)
        try checkIsAlone(options)
        guard request[options.idIndex(ofKey: keyIndex)].is(">") else {
            return try readAgain(request, options, version)
        }
        let deadline = options.waitMilliseconds.map { Self.deadline(after: $0, now) }
        var immediate = self
        for index in options.blockIndices.reversed() {
            immediate.words.removeSubrange(index...index + 1)
            immediate.keyIndex -= 2
        }
        let reading = GroupReadingOfPartitions(
            command: immediate, deadline: deadline, version: version)
        return reading.take(from: Int(random % UInt64(sharding.partitionCount)))
    }

    /// What the consumer has pending, in the order of IDs. Only what it gets counts as delivered again, so the partitions
    /// are first asked for the IDs.
    private func readAgain(
        _ request: borrowing Request, _ options: StreamReadOptions, _ version: RESPVersion
    ) throws(CommandError) -> PartitionStep {
        let last = try StreamID(argument: request[options.idIndex(ofKey: keyIndex)])
        guard let next = last.next else { return answer([], version) }
        let (group, consumer) = (words[options.groupIndex], words[options.groupIndex + 1])
        let limit = options.mostEntries
        let words =
            [Array("XPENDING".utf8), [], group, next.text]
            + ["+", "\(limit)"].map { Array($0.utf8) } + [consumer]
        let listing = PartitionCommand(words, of: stream, keyIndex: 1)
        return stream.ask(listing.requests) { [sharding] replies, _ in
            if let error = PartitionMerge.error(in: replies, ofWrite: false) {
                return .answer(error)
            }
            var counts = [Int](repeating: 0, count: sharding.partitionCount)
            var partitions = PartitionMerge.byID(replies, limit: limit, isReversed: false)
                .compactMap { $0.streamID.flatMap(sharding.partition) }
            // Only a partition knows its entries' sizes, so `MAXSIZE` takes the first run of one partition.
            let size =
                options.totalByteCount < .max ? ["MAXSIZE", "\(options.totalByteCount)"] : []
            if !size.isEmpty {
                partitions = partitions.prefix { [first = partitions.first] in $0 == first }
            }
            for partition in partitions { counts[partition] += 1 }
            let extras = size + (options.namesDeliveries ? ["WITHDELIVERY"] : [])
            let requests = counts.indices.filter { counts[$0] > 0 }.map { partition in
                let words =
                    [Array("XREADGROUP".utf8), Array("GROUP".utf8), group, consumer]
                    + (["COUNT", "\(counts[partition])"] + extras + ["STREAMS", ""]).map {
                        Array($0.utf8)
                    }
                    + [last.text]
                return stream.request(partition, words, keyIndex: 7 + extras.count)
            }
            return stream.ask(requests) { replies, _ in
                if let error = PartitionMerge.error(in: replies, ofWrite: true) {
                    return .answer(error)
                }
                let entries = replies.map { Reply.array($0.entriesOfStream) }
                return answer(
                    PartitionMerge.byID(entries, limit: .max, isReversed: false), version)
            }
        }
    }

    // MARK: Wait

    private func checkIsAlone(_ options: StreamReadOptions) throws(CommandError) {
        guard options.keys.count > 1 else { return }
        throw .notAlone(key: stream.key)
    }

    /// When the time of `BLOCK` is over; the highest number: never.
    private static func deadline(after milliseconds: Int64, _ now: Int64) -> Int64 {
        let (sum, overflow) = now.addingReportingOverflow(milliseconds)
        return milliseconds == 0 || overflow ? .max : sum
    }

    /// What is left of a time, for `BLOCK`.
    static func rest(until deadline: Int64, _ now: Int64) -> String {
        deadline == .max ? "0" : String(max(deadline - now, 1))
    }

    /// Waits at all partitions, until one has something, or the time is over.
    func awaitOne(
        of requests: [PartitionRequest],
        afterDeletion: @escaping @Sendable (Int64) -> PartitionStep,
        then: @escaping @Sendable (Int, Int64) -> PartitionStep
    ) -> PartitionStep {
        .awaitOne(of: requests) { partition, reply, now in
            if reply.isOfGonePartition { return stream.awaitDeletion(then: afterDeletion) }
            switch reply {
            case .null, .error: return .answer(reply)
            default: return then(partition, now)
            }
        }
    }

    /// Lets some time pass.
    func pause(
        afterDeletion: @escaping @Sendable (Int64) -> PartitionStep,
        then: @escaping @Sendable (Int64) -> PartitionStep
    ) -> PartitionStep {
        let words =
            ["XREAD", "BLOCK", "20", "STREAMS", ""].map { Array($0.utf8) } + [StreamID.largest.text]
        return .awaitOne(of: [stream.request(0, words, keyIndex: 4)]) { _, reply, now in
            reply.isOfGonePartition ? stream.awaitDeletion(then: afterDeletion) : then(now)
        }
    }

    /// The first entries, as far as `MAXSIZE` allows.
    private func fitting(_ entries: [Reply], _ options: StreamReadOptions) -> [Reply] {
        var budget = options.budget
        guard budget.limitsSize else { return entries }
        budget.beginStream(keyByteCount: stream.key.count)
        return Array(entries.prefix { budget.admit(byteCount: $0.entryByteCount) })
    }

    /// What a reader gets.
    func answer(_ entries: [Reply], _ version: RESPVersion) -> PartitionStep {
        let key = Reply.bulk(stream.key)
        return .answer(
            version == .two
                ? .array([.array([key, .array(entries)])]) : .map([key, .array(entries)]))
    }
}

/// `XREADGROUP … >`: each reply has entries of one partition, so that it has no more than `COUNT` says.
private struct GroupReadingOfPartitions: Sendable {
    /// The client's, as one that doesn't wait.
    let command: PartitionCommand
    /// `nil`: it doesn't wait.
    let deadline: Int64?
    let version: RESPVersion

    /// - Parameters:
    ///   - partition: Where to look first.
    ///   - missCount: How often there was nothing where there should have been something.
    /// - Returns: The first step.
    func take(from partition: Int, missCount: Int = 0) -> PartitionStep {
        command.stream.ask([command.request(partition)]) { replies, now in
            switch replies[0] {
            case .null: lookForOthers(than: partition, missCount, now: now)
            case .error: .answer(replies[0])
            default: command.answer(replies[0].entriesOfStream, version)
            }
        }
    }

    /// There was nothing in a partition.
    private func lookForOthers(than partition: Int, _ missCount: Int, now: Int64) -> PartitionStep {
        // This request blocks until `XREADGROUP` with the same arguments would deliver an entry.
        let asking = command.replacing(0, by: "partition-await")
        if let deadline {
            guard now < deadline else { return .answer(.null) }
            // Others were faster again and again, or limits hold the entries back in a way that only the group knows.
            guard missCount % 3 < 2 else {
                return command.pause { _ in
                    .startAgain
                } then: {
                    lookForOthers(than: partition, missCount + 1, now: $0)
                }
            }
            var waiting = asking
            let time = ["BLOCK", PartitionCommand.rest(until: deadline, now)].map { Array($0.utf8) }
            // In front of `STREAMS`.
            waiting.words.insert(contentsOf: time, at: waiting.keyIndex - 1)
            waiting.keyIndex += 2
            return command.awaitOne(of: waiting.requests) { _ in
                .startAgain
            } then: { partition, _ in
                take(from: partition, missCount: missCount + 1)
            }
        }
        // Somebody else was faster.
        guard missCount == 0 else { return .answer(.null) }
        return command.stream.ask(asking.requests) { replies, _ in
            let count = replies.count
            let others = (1...count).map { (partition + $0) % count }
            guard let found = others.first(where: { replies[$0] == .integer(1) }) else {
                return .answer(PartitionMerge.error(in: replies, ofWrite: false) ?? .null)
            }
            return take(from: found, missCount: 1)
        }
    }
}

extension StreamReadOptions {
    /// How many entries the partitions are asked for: none takes fewer than 29 bytes, unless it was deleted.
    fileprivate var mostEntries: Int {
        totalByteCount < .max ? min(count, totalByteCount / 29 + 1) : count
    }
}

extension Reply {
    /// What an entry, or a part of it, takes in RESP2.
    fileprivate var entryByteCount: Int {
        if case .bulk(let bytes) = self { return StreamReadBudget.byteCount(ofString: bytes.count) }
        guard let elements else { return 5 }
        return elements.reduce("*\(elements.count)\r\n".utf8.count) { $0 + $1.entryByteCount }
    }
}
