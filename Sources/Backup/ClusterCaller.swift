package import Client
import EventLoop
import Glibc
import Keyspace
package import Primitives
import RESP
import Topology

/// How to reach a cluster.
package struct ClusterAccess: Sendable {
    /// Cluster listeners of nodes; the others are learned.
    package var addresses: [Address]
    package var server: ServerAccess
    /// How much is read or written a second; `nil`: as much as goes.
    package var byteCountPerSecond: Int?

    package init(addresses: [Address], server: ServerAccess, byteCountPerSecond: Int?) {
        self.addresses = addresses
        self.server = server
        self.byteCountPerSecond = byteCountPerSecond
    }
}

/// Asks a cluster on a loop of its own, and waits for the answers.
final class ClusterCaller: ShardSource {
    /// Unanswered requests, and their bytes, from which on ``send(_:slot:about:)`` waits until half of them are
    /// answered: each entry of a shard's log takes what has come while the one before was written.
    private static let unansweredLimit = 10_000
    private static let unansweredByteLimit = 8 << 20

    private static let attemptLimit = 20
    private static let contactTime = Duration.seconds(5)

    private let access: ClusterAccess
    private let loop: Loop
    private let client: ClusterClient
    /// A pipeline is sent at this size: with a rate limit, every 10 ms.
    private let batchByteCount: Int
    private var pipelines: [WritePipeline] = []
    private var unansweredCount = 0
    private var unansweredByteCount = 0
    /// How many requests may be unanswered when a wait for them ends.
    private var awaitedCount = 0
    private var isClosed = false
    private var isRefreshingRules = false
    private var failure: BackupFailure?
    private var knownCorrection: ClockCorrection?
    /// Marks the last part of each value. Must be set before the first write.
    var lastWords = words("LAST")
    /// When the bytes so far are within the limit.
    private var due = ContinuousClock.now

    /// Whether keys are written only where they are absent.
    let keepsExisting: Bool
    /// The keys that were not written for that reason, or because they have expired.
    private var skipped = SkippedKeys()
    /// As of the last ``clusterFacts()`` or failed write.
    private(set) var spreadRules = SpreadRules()

    init(_ access: ClusterAccess, keepsExisting: Bool = false) throws(BackupFailure) {
        self.keepsExisting = keepsExisting
        SignalWatcher.ignoreBrokenPipes()
        self.access = access
        do throws(SystemError) {
            loop = try Loop()
        } catch {
            throw .unavailable(error.description)
        }
        var settings = ClusterClient.Settings()
        settings.access = access.server
        // A node may have to read from a slow disk, or to write all that is unanswered.
        settings.attemptMilliseconds = 20_000
        settings.requestMilliseconds = 60_000
        settings.pauseMilliseconds = 50
        batchByteCount = min(64 << 10, (access.byteCountPerSecond ?? .max) / 100)
        client = ClusterClient(loop: loop, seeds: access.addresses, settings: settings)
    }

    func close() {
        isClosed = true
        client.close()
        loop.close()
    }

    /// Waits for the reply of the node that leads a slot; an error is a reply too.
    func ask(_ words: [[UInt8]], slot: SlotID) throws(BackupFailure) -> Reply {
        try askAll([(words, slot)])[0]
    }

    func askAll(_ requests: [ShardRequest]) throws(BackupFailure) -> [Reply] {
        poll()
        var replies = [Reply](repeating: .null, count: requests.count)
        var (openCount, failure): (Int, ClientError?) = (requests.count, nil)
        for (position, request) in requests.enumerated() {
            client.send(request.words, slot: request.slot, isRepeatable: true) { [loop] result in
                switch result {
                case .success(let reply): replies[position] = reply
                case .failure(let error): failure = error
                }
                openCount -= 1
                loop.stop()
            }
        }
        while openCount > 0 { loop.run() }
        if let failure { throw .unavailable(failure.description) }
        return replies
    }

    /// Sends a request that may be done twice and answers `OK`. It waits while too many are unanswered; an error of an
    /// earlier one is thrown here or by ``waitForAll()``.
    ///
    /// - Parameters:
    ///   - words: The request.
    ///   - slot: Where it is done.
    ///   - doneError: The word of an error that says that it was done before.
    ///   - name: What it is about, for the error.
    /// - Throws: ``BackupFailure`` when this or an earlier request failed.
    func send(
        _ words: [[UInt8]], slot: SlotID, orDone doneError: String?,
        about name: @escaping @autoclosure () -> String
    ) throws(BackupFailure) {
        poll()
        start(words, slot: slot, orDone: doneError, about: name)
        try throttle(words.reduce(0) { $0 + $1.count })
    }

    /// Like ``send(_:slot:orDone:about:)`` for a key of one snapshot record. It is sent with others, at the latest by
    /// ``waitForAll()``.
    /// Either all keys have `terms`, or none.
    func write(
        _ record: Span<UInt8>, of key: Span<UInt8>, to database: DatabaseID, terms: RestoreTerms?
    ) throws(BackupFailure) {
        let slot = slot(of: key, in: database)
        let pipeline = pipeline(
            to: client.leaders?[slot] ?? access.addresses[0], hasTerms: terms != nil)
        pipeline.append(record, of: key, in: database, slot: slot, terms: terms)
        if pipeline.payloadByteCount >= batchByteCount { try flushPipelines() }
    }

    func slot(of key: Span<UInt8>, in database: DatabaseID) -> SlotID {
        if PartitionKey.isOne(key) { return SlotID(key: key) }
        if database == SpreadRules.database { return spreadRules.slot(of: key) }
        return database.slot ?? SlotID(key: key)
    }

    /// Sends a `BACKUP.WRITE … NX` and waits for its result. The `earlier` parts are repeated if the key's shard lacks them.
    func writeIfAbsent(
        _ words: [[UInt8]], slot: SlotID, after earlier: [[[UInt8]]] = [], isCounted: Bool = true
    )
        throws(BackupFailure) -> RestoreResult
    {
        pace(words.reduce(0) { $0 + $1.count })
        var reply = try ask(words, slot: slot)
        for _ in 1..<Self.attemptLimit {
            guard case .error(let error) = reply,
                error.hasPrefix("UNCERTAIN") || error.hasPrefix("NOPARTS") && !earlier.isEmpty
            else { break }
            for part in earlier where error.hasPrefix("NOPARTS") { _ = try ask(part, slot: slot) }
            reply = try ask(words, slot: slot)
        }
        guard let result = reply.text.flatMap(RestoreResult.init) else {
            throw Self.unexpected(reply, to: "key \(quoted(key: words[2]))")
        }
        if isCounted { skipped.note(reply, to: words) }
        return result
    }

    /// Sends all of them, or a database's last keys would wait for the end of the file.
    private func flushPipelines() throws(BackupFailure) {
        for pipeline in pipelines where pipeline.payloadByteCount > 0 { try flush(pipeline) }
    }

    private func pipeline(to address: Address, hasTerms: Bool) -> WritePipeline {
        for pipeline in pipelines where pipeline.address == address { return pipeline }
        let pipeline = WritePipeline(
            to: address, options: lastWords + (keepsExisting ? words("NX 0") : []),
            hasTerms: hasTerms)
        pipelines.append(pipeline)
        return pipeline
    }

    /// Sends a pipeline. Requests that fail are repeated one by one, which follows redirections and names the key of an error.
    private func flush(_ pipeline: WritePipeline) throws(BackupFailure) {
        let batch = pipeline.take()
        poll()
        unansweredCount += batch.count
        unansweredByteCount += batch.payloadByteCount
        var onReply: ((Int, Reply) -> Void)?
        if keepsExisting {
            onReply = { [self] index, reply in skipped.note(reply, to: batch.request(index).words) }
        }
        client.send(
            pipeline: batch.bytes, count: batch.count, to: pipeline.address, onReply: onReply
        ) {
            [self] failed in
            if !failed.isEmpty { refreshRules() }
            for index in failed where failure == nil && !isClosed {
                let (words, key, slot) = batch.request(index)
                start(words, slot: slot, orDone: nil) { "key \(quoted(key: key))" }
            }
            unansweredCount -= batch.count
            unansweredByteCount -= batch.payloadByteCount
            if unansweredCount <= awaitedCount { loop.stop() }
        }
        try throttle(batch.payloadByteCount)
    }

    /// Runs one iteration of the loop. Timers count from the last one, which may have preceded the reading of a whole file.
    private func poll() {
        loop.handle.post { $0.stop() }
        loop.run()
    }

    private func start(
        _ words: [[UInt8]], slot: SlotID, orDone doneError: String?,
        about name: @escaping () -> String
    ) {
        let byteCount = words.reduce(0) { $0 + $1.count }
        unansweredCount += 1
        unansweredByteCount += byteCount
        attempt(words, slot: slot, number: 1) { [self] error in
            unansweredCount -= 1
            unansweredByteCount -= byteCount
            if let error, doneError.map(error.hasPrefix) != true {
                failure = failure ?? .unavailable("\(name()): \(error)")
            }
            if unansweredCount <= awaitedCount { loop.stop() }
        }
    }

    private func throttle(_ byteCount: Int) throws(BackupFailure) {
        pace(byteCount)
        if unansweredCount >= Self.unansweredLimit
            || unansweredByteCount >= Self.unansweredByteLimit
        {
            try wait(untilUnanswered: unansweredCount / 2)
        }
        if let failure { throw failure }
    }

    /// Sends a request again while it isn't known whether it was done.
    private func attempt(
        _ words: [[UInt8]], slot: SlotID, number: Int, _ completion: @escaping (String?) -> Void
    ) {
        client.send(words, slot: slot, isRepeatable: true) { [self] result in
            switch result {
            case .success(.error(let error))
            where error.hasPrefix("UNCERTAIN") && number < Self.attemptLimit:
                attempt(words, slot: slot, number: number + 1, completion)
            case .success(.error(let error)): completion(error)
            case .success(let reply):
                if keepsExisting { skipped.note(reply, to: words) }
                completion(nil)
            case .failure(let error): completion(error.description)
            }
        }
    }

    func waitForAll() throws(BackupFailure) {
        try flushPipelines()
        try wait(untilUnanswered: 0)
    }

    /// Returns the keys that were skipped so far, and continues with `next`.
    func takeSkipped(next: SkippedKeys = SkippedKeys()) -> SkippedKeys {
        exchange(&skipped, with: next)
    }

    /// One node's reply; `nil` if there is none.
    func ask(_ words: [[UInt8]], at address: Address) -> Reply? {
        poll()
        var (reply, isDone): (Reply?, Bool) = (nil, false)
        let timer = LoopTimer(loop: loop)
        defer { timer.close() }
        let finish = { [loop] (answer: Reply?) in
            if !isDone { (reply, isDone) = (answer, true) }
            loop.stop()
        }
        timer.start(milliseconds: Int(Self.contactTime / .milliseconds(1))) { finish(nil) }
        client.send(words, to: address) { finish(try? $0.get()) }
        while !isDone { loop.run() }
        return reply
    }

    private func wait(untilUnanswered count: Int) throws(BackupFailure) {
        awaitedCount = count
        while unansweredCount > count { loop.run() }
        if let failure { throw failure }
    }

    /// Waits until so many bytes more are within the limit.
    func pace(_ byteCount: Int) {
        guard let limit = access.byteCountPerSecond else { return }
        // A long pause allows no long burst.
        due = max(due, .now - .seconds(1)) + .seconds(Double(byteCount) / Double(limit))
        let wait = due - ContinuousClock.now
        if wait > .milliseconds(5) { Self.sleep(wait) }
    }

    static func sleep(_ duration: Duration) {
        let (seconds, attoseconds) = duration.components
        var time = timespec(
            tv_sec: Int(seconds), tv_nsec: Int(attoseconds / 1_000_000_000))
        var rest = timespec()
        while unsafe nanosleep(&time, &rest) != 0, errno == EINTR { time = rest }
    }

    // MARK: What a cluster tells of itself

    /// What is known of a cluster and is in no shard.
    struct ClusterFacts {
        var name: String
        var id: String
        /// `limits.max-write-size`
        var writeByteLimit: Int
        /// As in ``BackupHeader``.
        var parameters: [String]
    }

    func clusterFacts() throws(BackupFailure) -> ClusterFacts {
        try learnLeaders()
        let reply = try ask(words("BACKUP.CLUSTER"), slot: SlotID(0))
        guard let parts = reply.elements, parts.count == 4, let name = parts[0].text,
            let id = parts[1].text, let limit = parts[2].number, let texts = parts[3].elements
        else { throw Self.unexpected(reply, to: "BACKUP.CLUSTER") }
        spreadRules = SpreadRules(among: texts.compactMap(\.text))
        return ClusterFacts(
            name: name, id: id, writeByteLimit: Int(limit), parameters: texts.compactMap(\.text))
    }

    /// Nodes redirect a write by their own rules, so outdated ones only cost time.
    private func refreshRules() {
        guard !isRefreshingRules, !isClosed else { return }
        isRefreshingRules = true
        client.send(words("BACKUP.CLUSTER"), slot: SlotID(0), isRepeatable: true) { [self] result in
            isRefreshingRules = false
            guard let texts = try? result.get().elements?.last?.elements else { return }
            let rules = SpreadRules(among: texts.compactMap(\.text))
            if rules.version > spreadRules.version { spreadRules = rules }
        }
    }

    /// Learns who leads which slot, once and not with each redirection. A wrong address shows soon here; later requests
    /// are repeated for longer, since servers may fail meanwhile.
    private func learnLeaders() throws(BackupFailure) {
        let deadline = ContinuousClock.now + Self.contactTime
        while true {
            var failure: ClientError?
            client.refresh { [loop] result in
                if case .failure(let error) = result { failure = error }
                loop.stop()
            }
            loop.run()
            switch failure {
            case nil, .refused?: return
            case .unreachable(_, _)?, .lost(_, _)?: break
            }
            if let failure, ContinuousClock.now > deadline {
                throw .unavailable(failure.description)
            }
            Self.sleep(.milliseconds(100))
        }
    }

    /// Asks the current leader, but keeps sending the slot's other requests to the same node as before: a former leader still
    /// serves the snapshot that it has taken.
    func shardFactsKeepingRoute(of slot: SlotID) throws(BackupFailure) -> ShardFacts {
        let address = client.leaders?[slot]
        let facts = try shardFacts(of: slot)
        if let address { client.route(slot, to: address) }
        return facts
    }

    /// How many keys all shards have, and the time of the one whose clock is the furthest behind.
    func totals() throws(BackupFailure) -> (keyCount: Int, time: Int64, wallTime: Int64) {
        var totals = (keyCount: 0, time: Int64.max, wallTime: Int64.max)
        try forEachShard { slot throws(BackupFailure) in
            let shard = try shardFacts(of: slot)
            totals = (
                totals.keyCount + shard.keyCount, min(totals.time, shard.time),
                min(totals.wallTime, shard.correction.wallTime(of: shard.time))
            )
            return shard
        }
        return totals
    }

    /// What converts wall times for this cluster: the correction of the shard whose clock is the furthest ahead, so that nothing expires
    /// early. It is asked for once, so that repeated readings of a file give equal keys.
    func clockCorrection() throws(BackupFailure) -> ClockCorrection {
        if let knownCorrection { return knownCorrection }
        var latest = (lag: Int64.max, correction: ClockCorrection.none)
        try forEachShard { slot throws(BackupFailure) in
            let shard = try shardFacts(of: slot)
            let lag = shard.correction.wallTime(of: shard.time) - shard.time
            if lag < latest.lag { latest = (lag, lag == 0 ? .none : shard.correction) }
            return shard
        }
        knownCorrection = latest.correction
        return latest.correction
    }

    /// A parameter's effective value; `nil` if the cluster doesn't have it, or the user may not read it.
    func parameter(_ name: String) throws(BackupFailure) -> String? {
        try ask(words("CONFIG GET \(name)"), slot: SlotID(0)).elements?.last?.text
    }

    /// How many keys each process that leads a shard has evicted, by its `run_id`.
    func evictedKeyCounts() throws(BackupFailure) -> [Substring: Int] {
        try infoNumbers("evicted_keys", in: "stats")
    }

    /// An `INFO` field of each process that leads a shard, by its `run_id`.
    func infoNumbers(_ name: String, in section: String) throws(BackupFailure) -> [Substring: Int] {
        var counts: [Substring: Int] = [:]
        try forEachShard { slot throws(BackupFailure) in
            let shard = try shardFacts(of: slot)
            let lines = try ask(words("INFO server \(section)"), slot: slot).text?.split(
                separator: "\r\n")
            func field(_ name: String) -> Substring? {
                lines?.first { $0.hasPrefix(name) }?.dropFirst(name.count)
            }
            counts[field("run_id:") ?? ""] = field("\(name):").flatMap { Int($0) }
            return shard
        }
        return counts
    }

    /// Makes sure that the cluster takes lists, sets and sorted sets, by a write that changes nothing. `subject` begins the error.
    func checkCollections(else subject: String) throws(BackupFailure) {
        let key = Array("martlet restore".utf8)
        try send(
            [Array("LTRIM".utf8), key, Array("0".utf8), Array("-1".utf8)],
            slot: SlotID(key: key.span), orDone: "WRONGTYPE",
            about:
                "\(subject) has lists, sets or sorted sets, which need feature version \(FeatureVersion.collections)"
        )
        try waitForAll()
    }

    /// The same for JSON documents.
    func checkDocuments(else subject: String) throws(BackupFailure) {
        let key = Array("martlet restore".utf8)
        try send(
            [Array("JSON.DEL".utf8), key, Array("$[:0]".utf8)], slot: SlotID(key: key.span),
            orDone: "WRONGTYPE",
            about:
                "\(subject) has JSON documents or search indexes, which need feature version \(FeatureVersion.json)"
        )
        try waitForAll()
    }

    static func unexpected(_ reply: Reply, to command: String) -> BackupFailure {
        guard case .error(let error) = reply else {
            return .unavailable("unexpected reply to \(command)")
        }
        if error.hasPrefix("NOAUTH") {
            return .refused(
                "authentication failed: supply the cluster's password with --password-file or REDISCLI_AUTH, and check --user"
            )
        }
        if error.hasSuffix("go through the cluster listener") {
            return .unavailable(
                "--connect names a standalone port. Use the node's cluster port (listen.cluster, usually port "
                    + "7000), which reaches all databases")
        }
        if error.hasPrefix("ERR unknown command") {
            return .unavailable(
                "the server does not support \(command): check that it runs this version of Martlet"
            )
        }
        return .unavailable("\(command): \(error)")
    }
}
