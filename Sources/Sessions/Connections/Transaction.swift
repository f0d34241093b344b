import Topology
import Commands
import Primitives
import ShardState

/// What a client has said with `WATCH` and `MULTI`, until `EXEC`: its watched keys and queued commands.
///
/// Both are kept as the words that ``TransactionRequest`` has, so that `EXEC` only puts them together.
package struct Transaction: Sendable {
    /// Whether commands are queued: since `MULTI`.
    package private(set) var isOpen = false
    /// Whether a command could not be queued. Then `EXEC` does nothing.
    package private(set) var hasFailed = false
    /// Whether a queued command may change something.
    package private(set) var isWrite = false
    /// The same, except for `no-writes` scripts that were queued during a pause.
    package private(set) var isHeldByWritePause = false
    /// Whether a queued command may make more than its request brings, or publishes: admission must inspect it.
    private var mayGrow = false
    /// Whether a script or function is queued, which may use undeclared keys.
    package var hasScript = false
    /// Whether it begins with `ONCE`.
    package private(set) var isOnce = false
    /// Whether its watched keys and commands are in several slots.
    package var spansSlots = false
    /// The widest flush that is queued, for the log.
    package var flush: SessionCommand?
    /// Where all of the keys are; `nil` while there is none.
    package private(set) var location: KeyLocation?
    /// Where its scripts run if it has no key.
    private var scriptLocation: KeyLocation?
    package private(set) var commandCount = 0
    package private(set) var watchedCount = 0
    private var commands: [UInt8] = []
    /// What a large transaction has queued before ``commands``.
    private var slices: TransactionSlices?
    private var watched: [UInt8] = []
    /// The queued commands that the node answers itself, and where in ``commands`` they belong.
    package private(set) var nodeCommands: [(offset: Int, request: [UInt8])] = []
    /// Bytes of ``nodeCommands`` and ``serverCommands``.
    private var nodeByteCount = 0
    /// The request for the shard, once it is made: it may have to be sent later.
    private var request: [UInt8] = []
    /// The cached scripts of its `EVAL` and `EVALSHA` commands, each once.
    private var scripts: [ScriptCache.Use] = []
    /// Whether one of them is named by its SHA-1.
    package private(set) var needsScripts = false
    private var boxed = BoxedCommands.none

    /// Stored inline, they would cost every transaction 4 % more instructions.
    private enum BoxedCommands {
        case none
        indirect case some(ServerCommands)
    }

    package init() {}

    /// How much memory it takes.
    package var byteCount: Int {
        commands.count &+ watched.count &+ nodeByteCount &+ request.count
            &+ (slices?.byteCount ?? 0)
    }

    /// Whether a shard has something to do at `EXEC`.
    package var concernsShard: Bool { watchedCount > 0 || commandCount > nodeCommands.count }

    /// Not part of ``commandCount``.
    package var serverCommands: ServerCommands? {
        @inline(__always) get { if case .some(let commands) = boxed { commands } else { nil } }
        set { boxed = newValue.map { .some($0) } ?? BoxedCommands.none }
    }

    package var hasServerCommands: Bool {
        @inline(__always) get { if case .some = boxed { true } else { false } }
    }

    /// Whether an `EXEC` with ``ServerCommands`` is under way.
    package var isExecuting: Bool {
        @inline(__always) get { hasServerCommands && serverCommands?.isExecuting == true }
    }

    /// Where the request for the shard goes.
    package var destination: KeyLocation? { @inline(__always) get { location ?? scriptLocation } }

    /// Whether the request for the shard is made.
    package var isMade: Bool { !request.isEmpty }

    /// What the request for the shard is.
    package var requestName: TransactionRequest.Name {
        isWrite ? mayGrow ? .growing : .write : .read
    }

    package mutating func open() { isOpen = true }

    /// Forgets everything. Some memory is kept for the next transaction.
    package mutating func end() {
        var (commands, request): ([UInt8], [UInt8]) = ([], [])
        swap(&commands, &self.commands)
        swap(&request, &self.request)
        self = Transaction()
        commands.removeAll(keepingCapacity: commands.capacity <= keptByteCount)
        request.removeAll(keepingCapacity: request.capacity <= keptByteCount)
        (self.commands, self.request) = (commands, request)
    }

    /// A command could not be queued: the others are not needed any more.
    package mutating func fail() {
        let count = commandCount
        self = Transaction()
        isOpen = true
        hasFailed = true
        commandCount = count
    }

    // MARK: Watched keys

    /// Takes note of keys that were looked up.
    ///
    /// - Parameters:
    ///   - keys: The keys.
    ///   - location: Where they are.
    ///   - answer: That of ``TransactionRequest/watch``, or that of ``SpreadWatch``, which has an index for each key.
    package mutating func watch(_ keys: [[UInt8]], at location: KeyLocation, _ answer: Span<UInt8>)
    {
        watched.append(watched: keys, answer: answer)
        watchedCount += keys.count
        add(location)
    }

    /// Only spread keys may differ in their slots. The home shard coordinates them.
    @inline(always)
    private mutating func add(_ other: KeyLocation) {
        guard let slot = location?.slot else { return location = other }
        guard slot != other.slot else { return }
        location?.slot = SpreadRules.homeSlot
        spansSlots = true
    }

    package mutating func unwatch() {
        watched = []
        watchedCount = 0
        (location, spansSlots) = (nil, false)
    }

    // MARK: Queued commands

    /// Queues a command for the shard. A script without keys (`isKeyless`) runs where the others do.
    package mutating func queue(
        _ request: Span<UInt8>, as kind: TransactionRequest.Queued = .command, isWrite: Bool,
        mayGrow: Bool, at location: KeyLocation, isKeyless: Bool = false,
        passesWritePause: Bool = false
    ) {
        if commands.count > TransactionSlices.sliceByteCount { endSlice() }
        commands.append(kind, request)
        if case .once = kind { isOnce = true }
        commandCount += 1
        if isKeyless { scriptLocation = location } else { add(location) }
        if isWrite {
            self.isWrite = true
            if !passesWritePause { isHeldByWritePause = true }
        }
        if mayGrow { self.mayGrow = true }
    }

    /// The scripts that its shard must store before it runs.
    package var neededScripts: [ScriptCache.Use] {
        scripts.filter { !$0.hasText }.map { use in scripts.first { $0.key == use.key } ?? use }
    }

    package mutating func note(_ use: ScriptCache.Use) {
        guard scripts.count < 2 * ScriptStore.evaluatedWeight, !scripts.contains(use) else {
            return
        }
        scripts.append(use)
        if !use.hasText { needsScripts = true }
    }

    /// Queues a command that the node answers itself at `EXEC`.
    package mutating func queueForNode(_ request: Span<UInt8>) {
        nodeCommands.append((commands.count, [UInt8](copying: request)))
        nodeByteCount += request.count
        commandCount += 1
    }

    package mutating func queue(_ step: ServerCommands.Step, of command: Command, byteCount: Int) {
        var all = serverCommands.take() ?? ServerCommands()
        all.append(step, of: command, position: commandCount, isWatching: watchedCount > 0)
        serverCommands = all
        nodeByteCount += byteCount + ServerCommands.entryByteCount
    }

    /// Makes the request for the shard.
    ///
    /// - Parameter replies: To each of ``nodeCommands``.
    package mutating func makeRequest(replies: [[UInt8]]) {
        guard let location = destination else {
            preconditionFailure("a transaction of no shard is sent to one")
        }
        var made: [UInt8] = []
        swap(&made, &request)
        made.reserveCapacity(commands.count + watched.count + 64)
        made.append(
            requestName, slot: location.slot, watchedCount: watchedCount,
            queuedCount: commandCount)
        if watchedCount > 0 { made.append(copying: watched.span) }
        made.append(commands, with: replies, to: nodeCommands)
        request = made
        commands.removeAll(keepingCapacity: true)
        watched = []
    }

    /// Hands out the request that was made; ``putBack(_:)`` follows.
    package mutating func takeRequest() -> [UInt8] {
        var taken: [UInt8] = []
        swap(&taken, &request)
        return taken
    }

    package mutating func putBack(_ request: consuming [UInt8]) { self.request = request }

    // MARK: Large transactions

    /// Whether its request is made by ``nextSlice()`` and ``join(_:)`` in turn.
    package var hasSlices: Bool { slices != nil }

    @inline(never)
    private mutating func endSlice() {
        var all = slices.take() ?? TransactionSlices()
        all.add(
            .init(
                commands: commands, nodeCommands: nodeCommands,
                commandCount: commandCount - all.commandCount))
        (slices, commands, nodeCommands) = (all, [], [])
    }

    package mutating func nextSlice() -> TransactionSlices.Slice? {
        if slices?.isJoining == false, let location = destination {
            endSlice()
            var head: [UInt8] = []
            head.append(
                requestName, slot: location.slot, watchedCount: watchedCount,
                queuedCount: commandCount)
            head += exchange(&watched, with: [])
            slices?.beginJoining(head: head)
        }
        return slices?.next()
    }

    /// - Returns: The request's size so far.
    package mutating func join(_ words: [UInt8]) -> Int {
        let byteCount = slices?.join(words) ?? 0
        if let whole = slices?.request { (request, slices) = (whole, nil) }
        return byteCount
    }
}

private let keptByteCount = 2048
