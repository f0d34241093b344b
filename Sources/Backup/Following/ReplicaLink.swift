import Client
import Commands
import EventLoop
import Primitives
import RESP

/// A replica of one Redis server, on a thread of its own, that keeps only the names of the keys that change. It reads all the
/// time: a server drops a replica that is slow.
///
/// Sendable because all that two threads use is under the lock.
final class ReplicaLink: @unchecked Sendable {
    struct State {
        /// Keys that have changed since they were taken from here.
        var changed: Set<SourceKey> = []
        /// How many commands have changed something, without removals: keys that expire are removed too.
        var changeCount = 0
        /// How many commands have removed keys or fields, by a client's request or by expiry.
        var removalCount = 0
        /// All changes up to here are noted.
        var place = ReplicationPlace()
        /// All data as of some place. It must be written before any of ``changed`` is copied.
        var file: ImportedFile?
        /// Databases with changes that ``changed`` doesn't list. Their keys must not be copied before the next comparison.
        var unsettled: DatabaseSet = []
        /// Those of them that were flushed, or all after a restart: the cluster may have the last copy of their data.
        var lost: DatabaseSet = []
        /// Of a file that is coming.
        var receivedByteCount: Int?
        /// Whether keys have changed that nobody has named.
        var needsFile = false
        var haveLibrariesChanged = true
        /// All that have announced themselves during the import, without duplicates.
        var sentinels: [SourceSentinel] = []
        /// The same since this was emptied.
        var recentSentinels: [SourceSentinel] = []
        /// Why there is no link for now.
        var trouble: String?
        /// Why there will be none any more.
        var failure: BackupFailure?
        var isEnded = false

        /// Returns ``lost`` for a comparison, and lets copying resume unless yet another comparison is due.
        mutating func settle() -> DatabaseSet {
            let found = lost
            if file == nil, !needsFile { (unsettled, lost) = ([], []) }
            return found
        }
    }

    /// How long the link may take to catch up with its server.
    static let patience = Duration.seconds(30)

    private let lock = Lock()
    private var state = State()
    private let access: SourceAccess
    private let directory: String

    // Of the link's thread alone.
    private var place = ReplicationPlace()
    private var database: UInt64 = 0
    /// For questions about commands.
    private var side: SourceConnection?

    init(_ access: SourceAccess, directory: String) throws(BackupFailure) {
        self.access = access
        self.directory = directory
        do throws(SystemError) {
            try WorkerThread(name: "replica") { self.run() }.detach()
        } catch {
            throw .unavailable(error.description)
        }
    }

    func use<Result>(_ body: (inout State) -> Result) -> Result { lock.withLock { body(&state) } }

    /// Waits until the link has seen all that preceded a read of the server.
    ///
    /// - Parameter end: The server's place after the read, from the same connection.
    /// - Returns: The databases for which the read must be discarded: a flush or a restart may have come before it.
    /// - Throws: If the link is down, or doesn't catch up.
    func unsettled(at end: ReplicationPlace) throws(BackupFailure) -> DatabaseSet {
        let deadline = ContinuousClock.now + Self.patience
        while .now < deadline {
            if let found = use({ $0.place.hasReached(end) || $0.file != nil ? $0.unsettled : nil })
            {
                return found
            }
            if let failure = use({ $0.failure }) { throw failure }
            if let trouble = use({ $0.trouble }) { throw .sourceLost(trouble) }
            ClusterCaller.sleep(.milliseconds(1))
        }
        throw stalled
    }

    var stalled: BackupFailure {
        .sourceLost("the replication stream of \(access.address) has stalled")
    }

    private func run() {
        while !use({ $0.isEnded }) {
            do throws(BackupFailure) {
                try follow(try SourceConnection(access))
            } catch {
                guard case .sourceLost(let text) = error else { return use { $0.failure = error } }
                use { ($0.trouble, $0.receivedByteCount) = (text, nil) }
                side = nil
                ClusterCaller.sleep(.seconds(1))
            }
        }
    }

    private func follow(_ connection: SourceConnection) throws(BackupFailure) {
        let before = place
        let file = try connection.replicate(from: &place, directory: directory) { count in
            use { $0.receivedByteCount = count }
        }
        if file != nil { database = 0 }
        use { state in
            (state.trouble, state.receivedByteCount, state.place) = (nil, nil, place)
            guard let file else { return }
            (state.file, state.needsFile, state.haveLibrariesChanged) = (file, false, true)
            state.unsettled = .all
            if before.offset >= 0, before.id != place.id { state.lost = .all }
        }
        var partial = PartialRequest()
        var heardAt = ContinuousClock.now
        var toldAt: ContinuousClock.Instant?
        while !use({ $0.isEnded }) {
            let isAsked = try takeCommands(of: connection, &partial)
            // After a file the server waits for this, and ignores it while it is too early.
            if isAsked || toldAt.map({ .now - $0 >= .milliseconds(200) }) ?? true {
                connection.send(words("REPLCONF ACK \(place.offset)"))
                toldAt = .now
            }
            if try connection.receive(milliseconds: 200) { heardAt = .now }
            guard .now - heardAt < .milliseconds(SourceConnection.silenceMilliseconds) else {
                throw connection.silence
            }
        }
    }

    /// Notes what the commands that have come have changed.
    ///
    /// - Returns: Whether the server has asked how far this replica is.
    private func takeCommands(
        of connection: SourceConnection, _ partial: inout PartialRequest
    ) throws(BackupFailure) -> Bool {
        let input = connection.input
        var limits = RequestLimits()
        // The server may allow its clients more than is usual.
        limits.bulkByteCount = .max
        let parser = RequestParser(limits: limits)
        var frame = RequestFrame()
        var news = State()
        var keys: [SourceKey] = []
        var isAsked = false
        news.haveLibrariesChanged = false
        defer {
            use { state in
                for key in keys { state.changed.insert(key) }
                state.changeCount += news.changeCount
                state.removalCount += news.removalCount
                state.unsettled.formUnion(news.unsettled)
                state.lost.formUnion(news.lost)
                state.needsFile = state.needsFile || news.needsFile
                state.haveLibrariesChanged = state.haveLibrariesChanged || news.haveLibrariesChanged
                state.place = place
            }
        }
        while true {
            let bytes = input.span.extracting(droppingFirst: connection.position)
            let byteCount: Int
            switch try? parser.parse(bytes, resuming: &partial, into: &frame) {
            case .incomplete?: return isAsked
            case .empty(let count)?: byteCount = count
            case .inline?, nil:
                throw .badImport(
                    "the replication stream of \(access.address) contains an invalid command")
            case .complete(let count)?:
                byteCount = count
                let request = Request(bytes: bytes, frame: frame)
                let change = SourceChange(request, in: database)
                if change == .question { isAsked = true }
                keys += try note(change, request, in: &news)
            }
            connection.position += byteCount
            place.offset += Int64(byteCount)
        }
    }

    /// - Returns: The keys that have changed.
    private func note(
        _ change: SourceChange, _ request: borrowing Request, in news: inout State
    ) throws(BackupFailure) -> [SourceKey] {
        var keys: [SourceKey] = []
        switch change {
        case .nothing, .question: return []
        case .database(let number):
            database = number
            return []
        case .sentinel(let sentinel):
            use { state in
                sentinel.add(to: &state.sentinels)
                sentinel.add(to: &state.recentSentinels)
            }
            return []
        case .keys(let named): keys = named
        case .unknownKeys: keys = try askForKeys(of: request)
        case .libraries: news.haveLibrariesChanged = true
        case .everything: (news.needsFile, news.unsettled) = (true, .all)
        case .flushed(let databases):
            news.needsFile = true
            news.unsettled.formUnion(databases)
            news.lost.formUnion(databases)
        case .slots: throw SourceConnection.slotsHaveMoved
        case .script:
            throw .badImport(
                "\(access.address) replicates scripts instead of their effects. Stop its clients and import a file"
            )
        }
        let name = request[0]
        if ["del", "unlink", "hdel"].contains(where: { name.equalsIgnoringCase(text: $0) }) {
            news.removalCount += 1
        } else {
            news.changeCount += 1
        }
        return keys
    }

    private func askForKeys(of request: borrowing Request) throws(BackupFailure) -> [SourceKey] {
        var question = words("COMMAND GETKEYS")
        for index in 0..<request.count { question.append(request.copy(index)) }
        let connection = if let side { side } else { try SourceConnection(access) }
        side = connection
        let reply = try connection.ask(question)
        if case .error(let error) = reply, error.firstRange(of: "no key arguments") == nil,
            !error.hasPrefix("ERR Invalid")
        {
            guard !error.hasPrefix("ERR max number") else {
                throw .sourceLost("\(access.address) answers: \(error)")
            }
            throw connection.failure(error, to: "COMMAND GETKEYS")
        }
        return (reply.elements ?? []).compactMap {
            if case .bulk(let name) = $0 { SourceKey(database: database, name: name) } else { nil }
        }
    }
}
