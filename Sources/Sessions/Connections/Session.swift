import BasicContainers
import Commands
import Keyspace
import NodeProtocol
import Primitives
import RESP
import ShardState

/// Whose requests a session carries.
package enum SessionOrigin: Equatable, Sendable {
    /// A client's connection on this loop.
    case client(ListenerKind, remote: Address)
    /// What a client of another loop or node asks of one shard that lives here.
    case flow(FlowAddress)
    /// The subrequests of a standalone client's command.
    case split
}

/// The classes of requests in database 0 that keep their order among each other.
package enum SpreadRoute: Equatable, Sendable {
    case home
    case owner
    /// A script may use undeclared keys of any shard, and its detour could be overtaken at another owner.
    case script(at: GroupID)
    /// An earlier request's detour would wait behind it.
    case blockingAtOwner

    /// That of a request without a script.
    package init(_ slot: SlotID) { self = slot == DatabaseID.whole(0).slot ? .home : .owner }
}

/// Why a session's next request has to wait.
package enum WaitReason: Equatable, Sendable {
    /// No leader is known for the shard, or it is not ready yet.
    case leader(GroupID)
    /// The shard has as much in flight as it may have.
    case backlog(GroupID)
    /// The shard's log has as many costly requests as it may have.
    case window(GroupID)
    /// A long request is on its way into the shard's log, in parts.
    case longRequest(GroupID)
    /// A worker thread has the shard's state, or the shard is building the index that the request needs.
    case busy(GroupID)
    /// A write waits until there is memory for it.
    case memory
    /// A long reply to the flow is on its way to its client's node.
    case longReply
    /// A read's large reply doesn't fit into the ``ClientBudget``, here or at its client's node.
    case replyMemory
    /// The rest of a large request or transaction doesn't fit into it.
    case requestMemory
    /// The last try of a blocked read must be answered before the session may continue.
    case round(GroupID)
    /// A heartbeat round must confirm that this node still leads the shard.
    case confirmation
    /// A write could serve clients that are blocked elsewhere, whose event loops must first confirm that they are still there.
    case rollCall(GroupID)
    /// A read waits for the leader's read index, to be served by a follower here or on another node.
    case readIndex
    /// What the session asked for before must be answered first.
    case replies
    /// The client takes its replies too slowly.
    case output
    /// Too many replies are reserved and have not come yet.
    case pendingReplies
    /// `CLIENT PAUSE` of this kind, or a wider one.
    case pause(PauseKind)
    /// The loop has done as much as it may in one turn.
    case turn
    /// The client is about to move to its database's event loop.
    case migration
    /// The Sentinel master has stalled, and may be about to learn that it was replaced.
    case masterCheck
    /// The node is overloaded, and has as many requests for the shard in progress as it can answer in time.
    case admission

    /// Whether each turn must look if it is over. Otherwise the connections know when it is, and the client costs
    /// nothing until then.
    package var isPolled: Bool {
        switch self {
        case .leader, .backlog, .window, .longRequest, .busy, .memory, .longReply, .replyMemory,
            .requestMemory, .pause, .turn, .migration, .masterCheck, .rollCall:
            true
        case .round, .confirmation, .readIndex, .replies, .output, .pendingReplies, .admission:
            false
        }
    }

    /// Whether the request waits behind those of other clients.
    package var isCongestion: Bool {
        switch self {
        case .backlog, .window, .busy, .turn, .confirmation, .readIndex, .admission: true
        case .leader, .longRequest, .memory, .longReply, .replyMemory, .requestMemory, .round,
            .replies, .output, .pendingReplies, .pause, .migration, .masterCheck, .rollCall:
            false
        }
    }
}

/// What a loop knows of one connection.
///
/// What only one kind of session has, such as ``client``, is there from the start or never.
package struct Session: ~Copyable, Sendable {
    private let addressOnly = OwnedAddressOnly()
    package private(set) var origin: SessionOrigin
    /// Whether its connection is on another loop or node.
    package let isRemote: Bool
    /// Whether requests are forwarded to the leaders of their shards, and never answered `MOVED`: those of the
    /// plain listener.
    package let isStandaloneClient: Bool
    /// Whether other loops or nodes may do what it asks for (``Forwarding``).
    package private(set) var usesForwarding: Bool
    /// Whether other nodes may: for a standalone client, and for a cluster client that has read from a follower.
    package private(set) var forwardsToPeers: Bool
    /// Whether it is a client of this loop.
    package let hasSocket: Bool
    /// Whether it has come by its loop's own port: what concerns all keys or subscribers of a node then concerns the loop's.
    package let seesOneLoop: Bool
    /// Raised each time the session's index is given to another connection.
    package var generation: UInt32
    /// Redis's client id: increasing, unique in this process.
    package var clientID: UInt64
    package var isOpen = true
    package var isClosing = false
    /// Whether nothing more is read from its socket.
    package var hasInputEnded = false
    package var isAuthenticated: Bool
    package var version = RESPVersion.two
    /// Whether its requests count as uses of their keys (`CLIENT NO-TOUCH`). It changes only while no reply is pending.
    package var touchesKeys = true
    /// The database that requests are for.
    package var database: DatabaseID
    /// Set when each request of the session concerns one shard: a slot of that shard, for commands without
    /// keys. Such a command does only that shard's part.
    package var shardSlot: SlotID?
    /// Of a session with a socket: that of a client of this loop.
    package private(set) var client: ClientState?
    /// Of a session whose requests are subrequests of clients' requests, which are counted instead of them.
    package private(set) var subrequests: Subrequests?
    package var muting = ReplyMuting()
    /// What it has said with `WATCH` and `MULTI`.
    package var transaction = Transaction()

    /// Bytes received and not yet used.
    package var input: [UInt8] = []
    /// All bytes received so far, used or not.
    package var receivedByteCount = 0
    /// Those before ``input``. Not valid while the input is being executed.
    package var usedByteCount: Int { receivedByteCount - input.count }
    /// How many more times its input is forwarded without trying a follower read.
    package var skippedFollowerReadCount: UInt8 = 0
    /// Whether ``input`` waits for the end of the turn, see ``LoopCore/useArrivals(now:)``.
    package var hasArrived = false
    /// The request at the start of ``input``, if it is kept.
    package var firstRequest = FirstRequest()
    /// How much of the request at the start of ``input`` is known to be valid.
    package var partial = PartialRequest()
    /// Replies, behind ``ReplyQueue/chunks``. The first ``sentByteCount`` bytes of them all have left.
    package var output = ByteBuffer()
    package var sentByteCount = 0
    var isListedForOutput = false
    /// Whether the ``ClientBudget`` counts its buffers.
    var isBudgeted = false
    /// All bytes that the socket has taken while it was counted.
    var deliveredByteCount = 0
    /// The size of the last reply that had to wait for the budget.
    var heldReplyByteCount = 0
    /// The forwarded replies that are arriving in parts, and when the last part came.
    var arrivingByteCount = 0
    var arrivingAt = Instant.zero
    /// The memory of its list of subscriptions and tracking prefixes.
    package var topicByteCount = 0
    /// Whether the client has sent a huge pipeline without reading. Its replies may pile up further, or both ends would wait forever.
    var readsLate = false
    /// What ``unreadPushByteCount`` was after the last push.
    var pushedByteCount = 0
    /// Whether the shell reads nothing from the socket.
    package var isPaused = false
    /// About when it last began to read again. The client may have sent or closed anything before.
    package internal(set) var resumedAt = Instant.zero
    package var replies = ReplyQueue()
    package var waitReason: WaitReason?
    /// The last ``waitReason``, and when it came up; `nil` once all input was used.
    var lastWaitReason: WaitReason?
    package var waitsSince = Instant.zero
    var isListedAsSuspended = false
    /// The number of the client's `WAIT`, while it waits.
    package var waitNumber: UInt64?
    /// Where the session's request waits to be served, if the shard is on this loop.
    package var waitingPlace: WaitingPlace?
    /// The number of the reply to the last request that had to wait to be served, here or elsewhere.
    var waitingSequence: UInt64?
    package var blocking = BlockingState()
    /// Bytes of requests sent on to other loops and nodes since no reply was pending.
    package var forwardedByteCount = 0
    /// Whether requests were refused by the shards' leaders and not sent again yet: nothing new is taken meanwhile.
    package var hasRefusedRequests = false

    package var requeueCredit = RequeueCredit()

    /// That of its last request in database 0; `nil` after a detour.
    private var spreadRoute: SpreadRoute? = .home
    /// The number of the reply behind that to its last `PUBLISH`.
    package var publishedEnd: UInt64 = 0
    /// Whether a `PUBLISH` is unanswered, which the messages of a script or transaction could overtake.
    package var isPublishing: Bool { @inline(__always) get { publishedEnd > replies.head } }
    /// Of a flow: ``AttemptPin/attempt``, or 0 if its requests get no tags.
    package var pinnedAttempt: UInt64 = 0
    package var unloggedReplies = UnloggedReplies()

    // What its next read must not overtake.

    /// For each shard of this loop, the number of this session's last write there.
    private var lastWrites = UniqueArray<UInt64>()
    /// Blocked reads that have timed out, and wait for a round of heartbeats.
    package var roundReadCount = 0
    /// That of the request that is being executed.
    package var readTicket = ReadTicket.unissued
    package private(set) var heldInput: HeldInput?
    /// That of the refused requests, if the last attempt to send them again had to wait for a round.
    package var resendTicket = ReadTicket.unissued

    package init(
        origin: SessionOrigin, generation: UInt32, clientID: UInt64, loopCount: Int, now: Instant
    ) {
        self.origin = origin
        switch origin {
        case .client(let listener, _):
            isRemote = false
            isStandaloneClient = listener.isStandalone
            usesForwarding = isStandaloneClient || loopCount > 1
            client = ClientState(connectedAt: now, lastActiveAt: now, stalledSince: now)
        case .flow:
            isRemote = true
            isStandaloneClient = false
            usesForwarding = false
        case .split:
            isRemote = false
            isStandaloneClient = true
            usesForwarding = true
            subrequests = Subrequests()
        }
        forwardsToPeers = isStandaloneClient
        hasSocket = if case .client = origin { true } else { false }
        seesOneLoop = if case .client(.loop, _) = origin { true } else { false }
        database = .sharded
        self.generation = generation
        self.clientID = clientID
        isAuthenticated = true
    }

    package var isOnReplicaPort: Bool {
        if case .client(.replica, _) = origin { true } else { false }
    }

    mutating func leaveReplicaPort() {
        guard case .client(.replica, let remote) = origin else {
            preconditionFailure("\(origin) is not on the replica port")
        }
        origin = .client(.plain, remote: remote)
        changeClient { $0.isPromoted = true }
    }

    package var takesRequests: Bool { isOpen && !isClosing }

    /// Whether it is a client whose next request is neither queued nor refused for lack of a password.
    package var isOrdinary: Bool { hasSocket && isAuthenticated && !transaction.isOpen }

    /// Bytes of replies that have not left.
    package var unsentByteCount: Int { replies.chunks.byteCount &+ output.count &- sentByteCount }

    /// How many of these may be messages, and other things that the client hasn't asked for.
    package var unreadPushByteCount: Int { min(pushedByteCount, unsentByteCount) }

    /// Whether its next request waits behind those of other clients.
    package var isCongested: Bool { waitReason?.isCongestion == true }

    /// Whether its next read waits for the ``ClientBudget``.
    package var isReplyHeld: Bool { waitReason == .replyMemory }

    /// The bytes in its input, output and transaction buffers, and of its topics: `tot-mem` of `CLIENT LIST`.
    package var bufferByteCount: Int {
        input.count + output.count + replies.heldByteCount + transaction.byteCount + topicByteCount
    }

    /// What its client may do; `nil`: all. Requests without a socket were checked where they have one.
    package var permissions: UserPermissions? { client?.login.permissions }

    /// Whether a request that was certainly not done is sent again, instead of answered.
    package var isForwarded: Bool {
        if case .flow = origin { true } else { forwardsToPeers }
    }

    /// Whether every reply has been written.
    package var hasNoPendingReplies: Bool { replies.head == replies.next }

    /// Whether the requests received so far have all the replies that they will get.
    package var isAnswered: Bool {
        blocking.isWithdrawn
            ? pendingReplyCount <= 1 : hasNoPendingReplies && waitReason == nil && !hasArrived
    }

    /// Whether a request of the session waits to be served.
    package var waitsToBeServed: Bool { waitingSequence.map { replies.isWaiting($0) } ?? false }

    /// How many replies are reserved and not written.
    package var pendingReplyCount: Int { Int(replies.next - replies.head) }

    /// The first invariant that does not hold between turns, for a session that takes requests.
    var brokenInvariant: String? {
        if unsentByteCount < 0 { return "only written replies are sent" }
        if roundReadCount < 0 { return "only reads that wait for a heartbeat round end that wait" }
        if hasNoPendingReplies ? replies.readyByteCount != 0 : !replies.isWaiting(replies.head) {
            return "a ready reply is held only behind a pending one"
        }
        if waitReason?.isPolled == true, !isListedAsSuspended {
            return "a session with a polled wait is listed as suspended"
        }
        if isPaused, waitReason == nil, !hasInputEnded {
            return "a socket is paused only while its requests wait"
        }
        return nil
    }

    /// Changes what is known of the client, if the session is one's.
    package mutating func changeClient(_ change: (inout ClientState) -> Void) {
        guard var changed = client.take() else { return }
        change(&changed)
        client = changed
    }

    /// Whether a client's next request in database 0 may start. On another route it waits for the earlier replies, so that a job is
    /// never visible before the cache entry that was written for it.
    package mutating func beginRequest(on route: SpreadRoute) -> Bool {
        if route == spreadRoute || !hasSocket { return true }
        guard hasNoPendingReplies else { return false }
        spreadRoute = route
        // The last reply may be newer than the held input's round.
        (heldInput, readTicket) = (nil, .unissued)
        return true
    }

    /// Whether the ``readTicket``, if any, holds for a request on that route too.
    package func keepsTicket(on route: SpreadRoute) -> Bool {
        readTicket == .unissued || route == spreadRoute
    }

    /// Gives all input so far a ticket.
    package mutating func holdInput(with ticket: ReadTicket) {
        heldInput = HeldInput(ticket: ticket, end: receivedByteCount)
    }

    /// The held input has been used.
    package mutating func releaseInput() { heldInput = nil }

    package mutating func noteDetour() { spreadRoute = nil }

    package mutating func beginForwardingToPeers() {
        precondition(
            hasSocket && hasNoPendingReplies, "forwarded requests could overtake pending ones")
        (usesForwarding, forwardsToPeers) = (true, true)
    }

    /// The flow goes on with the next attempt.
    package mutating func begin(_ attempt: UInt32) {
        guard case .flow(var address) = origin else {
            preconditionFailure("an attempt of \(origin)")
        }
        address.attempt = attempt
        origin = .flow(address)
        (pinnedAttempt, unloggedReplies) = (0, UnloggedReplies())
    }

    /// The tag of a request that is being admitted.
    @inline(__always)
    package func tag(of sequence: UInt64) -> RequestTag {
        RequestTag(
            attempt: pinnedAttempt, number: ForwardNumber(sequence: sequence).number,
            isRESP3: version == .three)
    }

    package mutating func noteCommand(_ row: Int) { client?.lastCommand = row }

    package mutating func noteUnfinishedWrites() { client?.writesEndedAt = nil }

    /// Dates the client's writes, unless that is done or a request is in progress. `now` may precede the last reply by a moment.
    package mutating func noteEndOfWrites(now: Instant) {
        guard client?.writesEndedAt == nil, hasNoPendingReplies, !transaction.isExecuting else {
            return
        }
        client?.writesEndedAt = now.advanced(nanoseconds: 1)
    }

    package mutating func noteActivity(now: Instant) { client?.lastActiveAt = now }

    /// See ``Connections/deliverInTurn(_:to:)``.
    @inline(__always)
    mutating func takeInTurn(_ reply: Span<UInt8>) -> Bool {
        guard muting.isIdle, !isClosing else { return false }
        output.append(copying: reply)
        replies.advance(into: &output)
        return true
    }

    mutating func noteOutputTaken() { client?.hasTakenOutput = true }

    package var carriesSubrequests: Bool { subrequests != nil }

    /// Whether it is a client, or carries the parts of a client's command, as opposed to the node's own requests.
    package var actsForClient: Bool { hasSocket || subrequests?.locations.isEmpty == false }

    /// Whether the next requests are subrequests, which concern the shard of the session's flow.
    package mutating func carry(subrequests areSubrequests: Bool) {
        if areSubrequests != carriesSubrequests {
            subrequests = areSubrequests ? Subrequests() : nil
        }
    }

    /// Makes a flow's session that of the client of a forwarded request.
    package mutating func beginAdmission(of item: ForwardFrame.OrdinaryRequest, isWrite: Bool) {
        carry(subrequests: item.isSubrequest)
        (version, touchesKeys) = (item.version, item.touchesKeys)
        (database, shardSlot) = (item.location.database, item.location.slot)
        guard let unanswered = item.unanswered else { return }
        unloggedReplies.beginAdmission(of: item.number, isWrite: isWrite, unanswered: unanswered)
    }

    /// The session's next requests are subrequests, each of which is done where `locations` says.
    package mutating func begin(subrequestsAt locations: [KeyLocation]) {
        subrequests = Subrequests(locations: locations)
        lastWaitReason = nil
    }

    /// Goes to the database and the slot of the next subrequest, where each has its own.
    @inline(__always)
    package mutating func goToSubrequest() {
        guard !hasSocket, let next = subrequests?.next else { return }
        database = next.database
        shardSlot = next.slot
    }

    package mutating func subrequestUsed() { subrequests?.number += 1 }

    mutating func noteSubrequest(nanoseconds: UInt64) {
        subrequests?.nanoseconds &+= nanoseconds
    }

    @inline(__always)
    package mutating func noteWrite(_ number: UInt64, to shard: ShardIndex) {
        if lastWrites.count <= shard.rawValue { extendLastWrites(through: shard) }
        lastWrites[shard.rawValue] = number
    }

    @inline(never)
    private mutating func extendLastWrites(through shard: ShardIndex) {
        while lastWrites.count <= shard.rawValue { lastWrites.append(0) }
    }

    /// The number of the last write to a shard of this loop; 0 without one.
    package func lastWrite(to shard: ShardIndex) -> UInt64 {
        shard.rawValue < lastWrites.count ? lastWrites[shard.rawValue] : 0
    }
}

/// What a client has said of itself, and how it takes its replies.
package struct ClientState: Sendable {
    package var name: [UInt8] = []
    package var libraryName: [UInt8] = []
    package var libraryVersion: [UInt8] = []
    package var isReadOnly = false
    /// `CLIENT MAX-STALENESS`; `nil`: the user's bound applies.
    package var stalenessMilliseconds: Int?
    /// A time by which all its writes had been answered; `nil` if none is known yet. Kept only while ``Connections/mayReadStale``.
    package var writesEndedAt: Instant?
    /// When a request other than a read was last answered with `MOVED`.
    package var writeRedirectedAt: Instant?
    /// The time of the last failover after which it was made to reload its slot map.
    package var reloadPromptedFor: Instant?
    package var isEvictionExempt = false
    /// Whether it has connected beyond `maxclients`, and may only administer the node.
    package var isSpare = false
    package var login = Login.initial
    package var speaksTLS = false
    /// Whether the node has reported itself as a replica because it was cut off.
    package var hasSeenDemotion = false
    /// Whether it has sent `SENTINEL MASTERS` to the replica port.
    package var hasProbedForSentinel = false
    /// Whether it has connected to the Sentinel master's replica port, and is served as on the standalone port.
    package fileprivate(set) var isPromoted = false
    package var syncOptions = SyncOptions()
    /// Whether the node's exporter has taken over the session, see ``LoopCore/beginExport(_:)``.
    package var isExporting = false
    /// Whether it is the node's own session for a save, which no change of users affects.
    package var isInternal = false
    package let connectedAt: Instant
    package var lastActiveAt: Instant
    /// The row of its last command in the ``DispatchTable``; -1: none yet.
    package var lastCommand = -1
    /// Since when its unread replies exceed the soft ``OutputLimits``.
    package var overLimitSince: Instant?
    /// Whether the socket has taken bytes since the last look at it.
    var hasTakenOutput = false
    /// When it was last seen to take its output, or to have little.
    package var stalledSince: Instant

    /// Forgets what the client has said (`RESET`).
    package mutating func reset() {
        name = []
        syncOptions = SyncOptions()
        isReadOnly = false
        stalenessMilliseconds = nil
        isEvictionExempt = false
    }
}

/// The parts of a client's command that a session carries.
package struct Subrequests: Sendable {
    /// Where each of them is done; empty where that is the same for all.
    package var locations: [KeyLocation] = []
    package var number = 0
    /// How long they took on this loop.
    package var nanoseconds: UInt64 = 0

    package var next: KeyLocation? { number < locations.count ? locations[number] : nil }
}

/// Names a session for as long as it lives.
package struct SessionReference: Hashable, Sendable {
    package var index: SessionIndex
    package var generation: UInt32

    package init(index: SessionIndex, generation: UInt32) {
        self.index = index
        self.generation = generation
    }
}
