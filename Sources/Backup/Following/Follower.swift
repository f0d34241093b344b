import Client
import Keyspace
package import Primitives

/// Imports a Redis server or a Redis Cluster that runs: first all data, then each key that changes, until the cutover
/// (docs/decisions/0052).
package final class Follower {
    /// What an operator says while it follows.
    package enum Order: String, Sendable {
        /// Compare all keys, stop the old servers' writes, copy the last changes, and end.
        case cutover
        /// Make each key of the cluster what it is on the old servers.
        case overwrite
    }

    /// Where orders come from. Neither method waits.
    package protocol Orders {
        func next() -> Order?
        /// Whether there will be no more.
        var areOver: Bool { get }
    }

    package enum Event {
        case progress(Importer.Progress)
        /// What a server holds, at the beginning.
        case found(Address, ImportSummary)
        /// All data is in the cluster, and changes follow. So many keys were removed for that.
        case following(removedCount: Int)
        /// Changed keys that have been copied, and those that are still to be.
        case copied(Int, waiting: Int)
        /// Reported before the initial sync, and again after the cutover.
        case configuration(ConfigurationDifferences)
        case leftOut(ImportSummary.KeyGroup)
        /// Keys that stay different until the operator says `overwrite`.
        case differing(ImportSummary.KeyGroup)
        /// The same for function libraries, by their quoted names.
        case differingLibraries([String])
        /// Something that passes, or that the operator can mend while the import goes on.
        case trouble(String)
        /// The sentinels that monitor the source, at a cutover.
        case sentinels([Address])
        /// A replica is being asked, which takes until the timeout if it hangs.
        case checkingReplica(Address)
        /// The server is about to refuse writes, a replica once it is promoted; the commands undo that.
        case stopping(Address, isReplica: Bool, undo: [String])
        /// The server has saved that refusal in its configuration file.
        case persisted(Address)
    }

    package struct Outcome: Sendable {
        /// When all were compared.
        package var keyCount: Int
        package var leftOut: [ImportSummary.KeyGroup]
        package var refusedLibraries: [String]
        /// Why the old servers still take writes; `nil` when they refuse them.
        package var whyWritable: String?
    }

    /// How often the cutover looks for a quiet second while saves reset a server's write counter.
    private static let quietAttemptLimit = 3

    private let source: SourceAccess
    private let isSharded: Bool
    private let overwrites: Bool
    private let directory: String
    private let tell: (Event) -> Void
    private var sources: [Mirror.Source] = []
    private var lastTrouble: String?
    /// Keys that Martlet can't take, of those that have changed since the last comparison; one group for each reason.
    private var leftOut: [ImportSummary.KeyGroup] = []
    /// A server isn't asked for another file before then, however often it empties a database.
    private var nextFileAt = ContinuousClock.now

    /// - Parameters:
    ///   - source: The old server, or any node of the old cluster.
    ///   - isSharded: As for ``Importer``; always so for a cluster.
    ///   - overwrites: Whether the cluster may have keys. Those that the old server lacks are removed.
    ///   - directory: Where the old server's data is kept while it is read.
    ///   - tell: Is told what happens.
    package init(
        _ source: SourceAccess, isSharded: Bool, overwrites: Bool, directory: String,
        tell: @escaping (Event) -> Void
    ) {
        self.source = source
        self.isSharded = isSharded
        self.overwrites = overwrites
        self.directory = directory
        self.tell = tell
    }

    /// Follows until a cutover has succeeded, or the last order that can come has failed.
    package func run(to access: ClusterAccess, orders: some Orders) throws(BackupFailure)
        -> Outcome
    {
        let caller = try ClusterCaller(access)
        defer { caller.close() }
        let facts = try caller.clusterFacts()
        let keyCount = try caller.totals().keyCount
        guard keyCount == 0 || overwrites else {
            throw .refused(
                "the cluster has \(keysText(keyCount)) already: --overwrite makes its databases match the source, "
                    + "deleting keys that the source lacks")
        }
        try caller.checkCollections(else: "nothing was imported: the source possibly")
        let servers = try SourceServer.find(source)
        let zero =
            isSharded || servers[0].leaders != nil
            ? .sharded : DatabaseZero.kind(in: facts.parameters) ?? .whole(0)
        let mirror = Mirror(caller, writeByteLimit: facts.writeByteLimit, zero: zero) { [tell] in
            tell(.progress($0))
        }
        defer { for source in sources { source.link.use { $0.isEnded = true } } }
        for server in servers {
            sources.append(
                Mirror.Source(
                    server: server, link: try ReplicaLink(server.access, directory: directory)))
        }
        return try explaining(
            "The import is not complete. Fix the cause, and run it again with --overwrite."
        ) {
            () throws(BackupFailure) in
            compareConfiguration(of: servers[0], with: caller)
            try copyAll(mirror)
            let outcome = try follow(mirror, orders: orders)
            compareConfiguration(of: servers[0], with: caller)
            return outcome
        }
    }

    private func compareConfiguration(of server: SourceServer, with caller: ClusterCaller) {
        let differences = ConfigurationDifferences(
            source: { try? server.ask($0) },
            cluster: { try? caller.ask(words($0), slot: SlotID(0)) })
        tell(.configuration(differences))
    }

    private func copyAll(_ mirror: Mirror) throws(BackupFailure) {
        while try states().contains(where: { $0.file == nil }) {
            let byteCount = try states().compactMap(\.receivedByteCount).reduce(0, +)
            tell(.progress(.receiving(byteCount: byteCount)))
            ClusterCaller.sleep(.milliseconds(50))
        }
        let comparison = try mirror.compare(takeFiles(), remedy: .overwrite) {
            tell(.found($0.server.access.address, $1))
        }
        tell(.following(removedCount: comparison.removedCount))
    }

    private func follow(_ mirror: Mirror, orders: some Orders) throws(BackupFailure) -> Outcome {
        while true {
            var order: Order?
            do throws(BackupFailure) {
                let count = try copyChanges(mirror, isFinal: false)
                tell(
                    .copied(
                        mirror.copiedCount, waiting: try states().reduce(0) { $0 + $1.changedCount }
                    ))
                try watchPrimaries()
                order = orders.next()
                switch order {
                case .cutover:
                    if let outcome = try cutOver(mirror) { return outcome }
                    if orders.areOver {
                        let what = mirror.disputedLibraries.isEmpty ? "keys" : "libraries"
                        throw .badImport(
                            "no cutover: \(what) differ. The source still accepts writes")
                    }
                case .overwrite:
                    let comparison = try mirror.compare(
                        try fetchFiles(of: sources), remedy: .overwrite)
                    try copyLibraries(mirror)
                    tell(.following(removedCount: comparison.removedCount))
                case nil: ClusterCaller.sleep(.milliseconds(count < 1000 ? 20 : 0))
                }
            } catch {
                let text: String
                switch error {
                case .sourceLost(let reason): text = reason
                case .file(let reason) where order != nil: text = reason
                default: throw error
                }
                if order == .cutover, orders.areOver { throw .unavailable("no cutover: \(text)") }
                if let order {
                    tell(.trouble("no \(order.rawValue): \(text). The import continues"))
                } else {
                    note(text)
                }
                ClusterCaller.sleep(.seconds(1))
            }
        }
    }

    // MARK: Following

    private struct Glance {
        var file: ImportedFile?
        var receivedByteCount: Int?
        var changedCount: Int
        var changeCount: Int
        var removalCount: Int
        /// Whether the link is up, and names all keys that differ.
        var isWhole: Bool
    }

    /// Looks at the links, and tells of their trouble.
    private func states() throws(BackupFailure) -> [Glance] {
        var glances: [Glance] = []
        var troubles: [String] = []
        for source in sources {
            let failure = source.link.use { state in
                troubles += state.trouble.map { [$0] } ?? []
                glances.append(
                    Glance(
                        file: state.file, receivedByteCount: state.receivedByteCount,
                        changedCount: state.changed.count, changeCount: state.changeCount,
                        removalCount: state.removalCount,
                        isWhole: state.trouble == nil && state.unsettled.isEmpty))
                return state.failure
            }
            if let failure { throw failure }
        }
        if let text = troubles.first, lastTrouble == nil {
            note(text)
        } else if troubles.isEmpty, lastTrouble != nil {
            lastTrouble = nil
            tell(.trouble("the source is reachable again"))
        }
        return glances
    }

    /// While a primary of a cluster doesn't answer, the others tell whether it has been replaced.
    private func watchPrimaries() throws(BackupFailure) {
        guard lastTrouble != nil, sources.count > 1,
            let sound = sources.first(where: { $0.link.use { $0.trouble == nil } })
        else { return }
        try sound.server.checkRole()
        ClusterCaller.sleep(.milliseconds(200))
    }

    private func note(_ trouble: String) {
        if lastTrouble == nil {
            tell(.trouble("\(trouble). The import keeps retrying"))
        }
        lastTrouble = trouble
    }

    private func takeFiles() -> [(source: Mirror.Source, file: ImportedFile)] {
        sources.compactMap { source in source.link.use { $0.file.take() }.map { (source, $0) } }
    }

    /// Copies what the links have noted.
    ///
    /// - Returns: How many keys that were.
    private func copyChanges(_ mirror: Mirror, isFinal: Bool) throws(BackupFailure) -> Int {
        let begin = ContinuousClock.now
        var files = takeFiles()
        if files.isEmpty, begin >= nextFileAt {
            files = try fetchFiles(of: sources.filter { $0.link.use { $0.needsFile } })
        }
        if !files.isEmpty {
            let comparison = try mirror.compare(files, remedy: .overwriteSome)
            nextFileAt = .now + (.now - begin) * 4
            if comparison.differing.count > 0 { tell(.differing(comparison.differing)) }
            try copyLibraries(mirror)
            if !mirror.isDisputed { tell(.following(removedCount: comparison.removedCount)) }
        }
        try copyLibraries(mirror)
        var count = 0
        for source in sources where source.link.use({ $0.trouble == nil }) {
            let copied = try mirror.copyChanges(of: source, isFinal: isFinal)
            count += copied.count
            for group in copied.leftOut
            where !leftOut.contains(where: { $0.reason == group.reason }) {
                leftOut.append(group)
                tell(.leftOut(group))
            }
        }
        return count
    }

    private func copyLibraries(_ mirror: Mirror) throws(BackupFailure) {
        guard sources.contains(where: { $0.link.use { $0.haveLibrariesChanged } }) else { return }
        for source in sources { source.link.use { $0.haveLibrariesChanged = false } }
        do throws(BackupFailure) {
            try mirror.copyLibraries(of: sources, replaces: overwrites)
        } catch {
            sources[0].link.use { $0.haveLibrariesChanged = true }
            throw error
        }
        let names = mirror.disputedLibraries.map { quoted(key: $0) }.sorted()
        if !names.isEmpty { tell(.differingLibraries(names)) }
    }

    /// Has servers send all their data once more, over other connections.
    private func fetchFiles(of chosen: [Mirror.Source]) throws(BackupFailure) -> [(
        source: Mirror.Source, file: ImportedFile
    )] {
        var files: [(source: Mirror.Source, file: ImportedFile)] = []
        do throws(BackupFailure) {
            for source in chosen {
                source.link.use { $0.needsFile = false }
                var place = ReplicationPlace()
                let file = try SourceConnection(source.server.access).replicate(
                    from: &place, directory: directory
                ) {
                    tell(.progress(.receiving(byteCount: $0)))
                }
                try wait(for: source, toReach: place)
                if let file { files.append((source, file)) }
            }
        } catch {
            for source in chosen {
                source.link.use { $0.needsFile = $0.needsFile || !$0.unsettled.isEmpty }
            }
            throw error
        }
        return files
    }

    private func wait(for source: Mirror.Source, toReach place: ReplicationPlace)
        throws(BackupFailure)
    {
        let deadline = ContinuousClock.now + ReplicaLink.patience
        while !source.link.use({ $0.place.hasReached(place) }) {
            _ = try states()
            guard .now < deadline else { throw source.link.stalled }
            ClusterCaller.sleep(.milliseconds(2))
        }
    }

    // MARK: The cutover

    /// - Returns: `nil` when the two differ; the import goes on then.
    private func cutOver(_ mirror: Mirror) throws(BackupFailure) -> Outcome? {
        nextFileAt = .now
        for source in sources { try wait(for: source, toReach: try source.server.place()) }
        let sentinels = try findSentinels()
        if !sentinels.isEmpty {
            tell(.sentinels(sentinels.map(\.address)))
            // Fails before the comparison, which can take long.
            _ = try findReplicas(sentinels)
        }
        _ = try copyChanges(mirror, isFinal: false)
        let comparison = try mirror.compare(try fetchFiles(of: sources), remedy: .none)
        if comparison.differing.count > 0 { tell(.differing(comparison.differing)) }
        try checkLinks()
        leftOut = comparison.summaries.flatMap(\.leftOut)
        try copyLibraries(mirror)
        let replicas = try findReplicas(sentinels)
        // Until the rest takes no time, or doesn't get less.
        var count = Int.max
        while !mirror.isDisputed {
            let next = try copyChanges(mirror, isFinal: true)
            guard next > 1000, next < count / 10 * 9 else { break }
            count = next
        }
        guard !mirror.isDisputed else { return nil }
        let whyWritable = try withoutWrites(replicas: replicas) {
            whyWritable throws(BackupFailure) in
            try finish(mirror, whyWritable: whyWritable)
        }
        return Outcome(
            keyCount: comparison.summaries.reduce(0) { $0 + $1.keyCount }, leftOut: leftOut,
            refusedLibraries: mirror.refusedLibraries.values.sorted(), whyWritable: whyWritable)
    }

    /// Copies the last changes. Where writes can't be stopped, there must be none for a second.
    private func finish(_ mirror: Mirror, whyWritable: String?) throws(BackupFailure) {
        func caughtUp() throws(BackupFailure) -> [Glance] {
            for source in sources { try wait(for: source, toReach: try source.server.place()) }
            return try states()
        }
        for source in sources { try source.server.checkRole() }
        for _ in 0..<Self.quietAttemptLimit {
            var counters: [SourceInfo] = []
            for source in sources where whyWritable != nil {
                counters.append(try source.server.info("default"))
            }
            let before = try caughtUp()
            if whyWritable != nil { ClusterCaller.sleep(.seconds(1)) }
            // A key may have to be read again, and others expire all the time.
            for _ in 0..<3 {
                try checkLinks()
                guard try copyChanges(mirror, isFinal: true) > 0 else { break }
            }
            let after = try caughtUp()
            try checkLinks()
            guard before.map(\.changeCount) == after.map(\.changeCount), !mirror.isDisputed else {
                break
            }
            var (isQuiet, hasSaved) = (true, false)
            for (index, earlier) in counters.enumerated()
            where before[index].removalCount != after[index].removalCount {
                let present = try sources[index].server.info("default")
                if !present.showsOnlyExpiry(since: earlier) { isQuiet = false }
                if present.hasSaved(since: earlier) { hasSaved = true }
            }
            if isQuiet { return }
            guard hasSaved else { break }
        }
        throw .sourceLost(
            "keys still change" + (whyWritable.map { ", and \($0)" } ?? "")
                + ". Stop the clients that write")
    }

    private func checkLinks() throws(BackupFailure) {
        guard try states().allSatisfy(\.isWhole) else {
            throw .sourceLost(
                "the source flushed a database meanwhile, or the replication link broke")
        }
    }

    /// The sentinels that announce themselves now, and those that did earlier and still answer.
    ///
    /// A silent one may be cut off from the source, and may have replaced it. One that is gone only causes a warning,
    /// so that stopping all sentinels always permits a cutover.
    private func findSentinels() throws(BackupFailure) -> [SourceSentinel] {
        let source = sources[0]
        guard source.server.leaders == nil else { return [] }
        var found = try listenForSentinels()
        for sentinel in source.link.use({ $0.sentinels }) where !found.contains(sentinel) {
            if let reason = sentinel.absence(source: source.server.access) {
                tell(
                    .trouble(
                        "warning: the sentinel \(sentinel.address) has fallen silent, and can't confirm that the source is still the primary: \(reason)"
                    ))
            } else {
                found.append(sentinel)
            }
        }
        return found
    }

    /// The sentinels that announce themselves on the source now.
    private func listenForSentinels() throws(BackupFailure) -> [SourceSentinel] {
        let source = sources[0]
        // A sentinel also subscribes there.
        guard try source.server.info("stats")["pubsub_channels"] != "0" else { return [] }
        source.link.use { $0.recentSentinels = [] }
        ClusterCaller.sleep(SourceSentinel.listeningTime)
        // A stalled sentinel announces itself late, but stays subscribed.
        let subscribers = try source.server.ask("PUBSUB NUMSUB \(SourceSentinel.helloChannel)")
        if case .error(let error) = subscribers {
            tell(
                .trouble(
                    "warning: a stalled sentinel may be unchecked: PUBSUB NUMSUB failed: \(error)"))
        }
        let expectedCount = Int(subscribers.elements?.last?.number ?? 0)
        let deadline = ContinuousClock.now + SourceSentinel.lateness
        while true {
            try wait(for: source, toReach: try source.server.place())
            let heard = source.link.use { $0.recentSentinels }
            guard heard.count < expectedCount else { return heard }
            guard .now < deadline else {
                tell(
                    .trouble(
                        "warning: a sentinel may be unchecked: only \(heard.count) of the \(expectedCount) subscribers of \(SourceSentinel.helloChannel) announced themselves"
                    ))
                return heard
            }
            ClusterCaller.sleep(.milliseconds(100))
        }
    }

    private func findReplicas(_ sentinels: [SourceSentinel]) throws(BackupFailure)
        -> [SourceReplicas]
    {
        try sources.map { source throws(BackupFailure) in
            try SourceReplicas(of: source.server, sentinels: sentinels, tell: tell)
        }
    }

    /// Makes the servers and their replicas refuse writes, permanently unless `body` fails.
    ///
    /// - Returns: Why one still takes them, which `body` is told too.
    private func withoutWrites(
        replicas: [SourceReplicas], _ body: (String?) throws(BackupFailure) -> Void
    ) throws(BackupFailure) -> String? {
        var fence = WriteFence(tell: tell)
        var whyWritable: String?
        do throws(BackupFailure) {
            for (source, var replicas) in zip(sources, replicas) {
                do throws(BackupFailure) {
                    try fence.close(
                        source.server, isReplica: false, persists: replicas.areMonitored)
                } catch {
                    guard case .refused(let text) = error else { throw error }
                    whyWritable = text
                    continue
                }
                if !source.server.tellsDeadlines {
                    whyWritable = "before Redis 7.0 nothing keeps scripts from writing"
                }
                try replicas.close(with: &fence)
                for text in replicas.warnings { tell(.trouble("warning: \(text)")) }
            }
            try body(whyWritable)
        } catch {
            fence.undo()
            throw error
        }
        fence.keep()
        return whyWritable
    }
}
