import Commands
import Keyspace
import Primitives
import PubSub
import RESP
import ScatterGather
import Sessions
import ShardState
import Topology

/// Pub/sub, `CLIENT TRACKING` and `MONITOR`: where their requests go, and how ``Subscribers`` and the audiences of shards
/// reach each other.
extension LoopCore {
    // MARK: Requests

    /// Dispatches an admitted request on a loop that may have subscribers, tracking clients or monitors.
    mutating func dispatchAmongListeners(
        _ request: borrowing Request, _ kind: DispatchTable.Kind, for requester: Requester,
        slot hint: SlotID?, row: inout Int, now: Moment
    ) -> Disposition {
        let (index, found) = (requester.session, row)
        if let message = services.executor.table.heard[found].message,
            services.connections[index].hasSocket,
            let owner = subscribers.ownerToAwait(
                of: request[1], message.kind, for: index, using: &services)
        {
            return .wait(.leader(owner))
        }
        guard
            subscribers.listens(index) || subscribers.monitors.areThere
                || services.executor.keySampler.isActive,
            services.connections[index].hasSocket
        else {
            return dispatchAllowed(request, kind, for: requester, slot: hint, row: &row, now: now)
        }
        if subscribers.changes.count(of: index) > 0 {
            guard case .session(let command) = kind, Subscription(command) != nil else {
                return .wait(.replies)
            }
        }
        if let error = refusal(ofListener: index, found, kind) {
            return services.refuse(requester, error)
        }
        if let disposition = trackKeys(of: request, found, kind, for: requester, now: now) {
            return disposition
        }
        let database = services.connections[index].database.number ?? 0
        let disposition = dispatchAllowed(
            request, kind, for: requester, slot: hint, row: &row, now: now)
        if case .wait = disposition { return disposition }
        if subscribers.isTracked(index) { noteTracked(found, kind, of: index) }
        if case .refused = disposition { return disposition }
        if services.executor.keySampler.isActive {
            sampleKeys(of: request, row: found, from: index)
        }
        if subscribers.monitors.areThere,
            !services.executor.table.commands[found].flags.contains(.admin)
        {
            let line = Monitors.line(
                of: request, database: database, address: services.connections.address(of: index),
                now: now)
            subscribers.show(command: line, using: &services)
        }
        return disposition
    }

    /// Whether a client is a subscriber in RESP2, where a reply could be taken for a message.
    func takesMessagesOnly(_ index: SessionIndex) -> Bool {
        services.connections[index].version == .two && subscribers.isSubscribed(index)
    }

    private func refusal(
        ofListener index: SessionIndex, _ row: Int, _ kind: DispatchTable.Kind
    ) -> CommandError? {
        if kind.concernsShard, subscribers.listens(index), subscribers.clients[index].isMonitor {
            return CommandError("ERR Replica can't interact with the keyspace")
        }
        guard takesMessagesOnly(index) else { return nil }
        if case .session(let command) = kind,
            Subscription(command) != nil || [.ping, .quit, .reset].contains(command)
        {
            return nil
        }
        return CommandError(
            "ERR Can't execute '\(services.executor.table.commands[row].fullName)': only (P|S)SUBSCRIBE / "
                + "(P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context")
    }

    // MARK: Publishing

    /// Has the owner of a channel do `PUBLISH` or `SPUBLISH`.
    @inline(never)
    mutating func publish(
        _ request: borrowing Request, _ row: Int, _ command: MessageCommand,
        for requester: Requester, now: Moment
    ) -> Disposition {
        let index = requester.session
        let location = KeyLocation(sharded: ownerSlot(of: request[1], command.kind, from: index))
        let isOwn = requester.sequence == nil
        // The client may have seen the writes of a script whose messages are still here.
        if announcements.hasBacklog, isOwn || services.connections[index].isRemote,
            !services.connections[index].carriesSubrequests
        {
            return .wait(.turn)
        }
        if isOwn, location.slot == ChannelOwners.hubSlot,
            services.channelOwners.isHubPaused(now: now.boot)
        {
            return .wait(.leader(.metadata))
        }
        // Who gets the message must find what the client has written before.
        guard
            !isOwn || services.connections[index].hasNoPendingReplies
                || services.connections[index].publishedEnd
                    == services.connections[index].replies.next
        else { return .wait(.replies) }
        // No cluster client expects `MOVED` for it.
        let isCarried =
            isOwn && command == .publish && !services.connections[index].isStandaloneClient
        let disposition =
            isCarried
            ? carry(message: request, row, for: requester, now: now)
            : send(request, row, isWrite: true, at: location, for: requester, now: now)
        if isOwn {
            services.connections[index].publishedEnd = services.connections[index].replies.next
        }
        return disposition
    }

    /// Passes a cluster client's message through its pipelined carrier, which is routed like a standalone client.
    private mutating func carry(
        message request: borrowing Request, _ row: Int, for requester: Requester,
        now: Moment
    ) -> Disposition {
        let index = requester.session
        if services.connections[index].hasNoPendingReplies {
            services.connections[index].forwardedByteCount = 0
        }
        services.connections[index].forwardedByteCount += request.bytes.count
        let bytes = [UInt8](copying: request.bytes)
        let fanOut = FanOut(services.connections.reserveReply(for: requester), row: row)
        perform(gathers.pass(bytes, for: fanOut, now: now, using: &services), now: now)
        return .accepted
    }

    /// The slot of a request that only nodes make. A doubt goes to its channel's owner, like a message.
    func routingSlot(ofNodeRequest request: borrowing Request, _ row: Int, from index: SessionIndex)
        -> SlotVerdict
    {
        if let message = services.executor.table.heard[row].message,
            message == .doubt || message == .doubtSharded, request.count > 1
        {
            return .one(ownerSlot(of: request[1], message.kind, from: index))
        }
        return services.executor.table.rows[row].slot(
            of: request, in: .sharded, else: services.connections[index].shardSlot, hint: nil)
    }

    /// A message that is under way keeps its owner, even if an upgrade has changed that since.
    private func ownerSlot(of channel: Span<UInt8>, _ kind: TopicKind, from index: SessionIndex)
        -> SlotID
    {
        if let chosen = services.connections[index].shardSlot {
            if services.connections[index].isRemote { return chosen }
            if chosen != ChannelOwners.hubSlot { return SlotID(key: channel) }
        }
        return services.channelOwners.slot(of: channel, kind)
    }

    // MARK: Subscribing

    /// What `SUBSCRIBE` or one of its like does.
    struct Subscription {
        let kind: TopicKind
        let isAdding: Bool

        init?(_ command: SessionCommand) {
            switch command {
            case .subscribe, .unsubscribe: kind = .channel
            case .psubscribe, .punsubscribe: kind = .pattern
            case .ssubscribe, .sunsubscribe: kind = .shardChannel
            default: return nil
            }
            isAdding = command == .subscribe || command == .psubscribe || command == .ssubscribe
        }
    }

    mutating func subscribe(
        _ subscription: Subscription, _ request: borrowing Request, for requester: Requester,
        now: Moment
    ) -> Disposition {
        let index = requester.session
        let changeCount = subscribers.changes.count(of: index)
        guard services.connections[index].pendingReplyCount == changeCount,
            changeCount < SubscriptionChanges.limitPerClient
        else { return .wait(.replies) }
        guard services.cluster.metadata.isFormed else {
            return waitForLeader(.metadata, for: requester, now: now)
        }
        let names = (1..<request.count).map { request.copy($0) }
        if subscription.kind == .pattern, subscription.isAdding {
            do throws(CommandError) {
                for name in names { _ = try GlobPattern(argument: name.span) }
            } catch {
                return services.refuse(requester, error)
            }
        }
        if subscription.kind == .shardChannel, !services.connections[index].isStandaloneClient,
            let first = names.first
        {
            let slot = SlotID(key: first.span)
            guard names.allSatisfy({ SlotID(key: $0.span) == slot }) else {
                return services.refuse(requester, .crossSlot)
            }
            // A subscription outlives its leader, and is ended where it was made.
            if subscription.isAdding,
                let disposition = redirectIfElsewhere(slot, for: requester, now: now)
            {
                return disposition
            }
        }
        if subscription.isAdding, !hasRoom(for: subscription.kind, names, of: index) {
            return services.refuse(requester, TopicBudget.exceeded)
        }
        subscribers.change(
            subscription.kind, names, isAdding: subscription.isAdding,
            for: services.connections.reserveReply(for: requester), now: now.boot, using: &services)
        aimFeeds(onlyClosed: true, now: now)
        return .executed
    }

    /// `PUBSUB`.
    mutating func takeCensus(
        _ request: borrowing Request, row: Int, for requester: Requester, now: Moment
    ) -> Disposition {
        let index = requester.session
        do throws(CommandError) {
            let census = try Census(request)
            guard services.connections[index].isStandaloneClient else {
                return run(.census(census), for: index, now: now)
            }
            guard services.connections[index].hasNoPendingReplies else { return .wait(.replies) }
            let (step, retry) = (census.step(services), retryAfterShardSplit(request))
            return scatter(step, row: row, retry: retry, for: Requester(index), now: now)
        } catch {
            return services.refuse(requester, error)
        }
    }

    // MARK: Tracking

    /// `CLIENT TRACKING`.
    mutating func track(
        _ request: borrowing Request, row: Int, from index: SessionIndex, now: Moment
    ) -> Disposition {
        let requester = Requester(index)
        guard services.connections[index].hasNoPendingReplies else { return .wait(.replies) }
        let options: TrackingOptions
        do throws(CommandError) {
            options = try TrackingOptions(request)
            if options.isOn {
                try options.check(after: subscribers.client(index)?.tracker?.options)
            }
        } catch {
            return services.refuse(requester, error)
        }
        guard options.isOn else {
            subscribers.stopTracking(index, using: &services)
            return services.acknowledge(requester)
        }
        guard services.cluster.metadata.featureVersion >= FeatureVersion.messages,
            services.cluster.metadata.isFormed
        else {
            return waitForFeatureVersion(FeatureVersion.messages, of: row, for: requester, now: now)
        }
        guard hasRoom(for: .prefix, options.prefixes, of: index) else {
            return services.refuse(requester, TopicBudget.exceeded)
        }
        if options.redirect != nil { return run(.redirect(options), for: index, now: now) }
        startTracking(
            options, redirect: nil, for: services.connections.reserveReply(for: requester), now: now
        )
        return dispositionOfQuery(of: index)
    }

    private func hasRoom(for kind: TopicKind, _ names: [[UInt8]], of index: SessionIndex) -> Bool {
        services.connections[index].client?.isEvictionExempt != false
            || subscribers.hasRoom(for: kind, names, of: index, services)
    }

    /// This loop's answer to ``NodeQuery/redirect(_:)``.
    mutating func findRedirect(of options: TrackingOptions) -> QueryResult {
        guard let index = services.client(withID: options.redirect ?? 0) else { return .done }
        migrator.pin(index)
        return .client(services.key(of: index))
    }

    /// Returns whether the notice's target is a client of this loop.
    mutating func deliver(_ notice: RedirectNotice, now: Moment) -> Bool {
        var target = subscribers.redirectReceivers.target(of: notice)
        if target == nil, let index = services.client(withID: notice.target) {
            migrator.pin(index)
            target = services.connections.id(of: index)
        }
        guard let target, services.connections.session(target) != nil else { return false }
        let keys = subscribers.redirectReceivers.receive(notice, for: target, now: now.boot)
        if keys?.isEmpty != true { _ = subscribers.receive(keys, for: target, using: &services) }
        return true
    }

    /// Has a client begin to listen, if its query was for that.
    ///
    /// - Returns: Whether the query's reply is taken care of.
    mutating func finishListening(_ query: FinishedQuery) -> Bool {
        if case .monitor = query.query {
            subscribers.startMonitoring(
                services.connections.session(query.ticket.session), using: &services)
        }
        guard case .redirect(let options) = query.query else { return false }
        var redirect: NodeConnection?
        switch query.result {
        case .client(let found): redirect = found
        case .count(1...): break
        default:
            services.fail(query.ticket, TrackingOptions.noSuchClient.text)
            return true
        }
        startTracking(
            options, redirect: redirect, for: query.ticket, now: services.executor.present)
        return true
    }

    /// Turns tracking on; `redirect` is the client that the options name, if the node has it.
    private mutating func startTracking(
        _ options: TrackingOptions, redirect: NodeConnection?, for ticket: ReplyTicket, now: Moment
    ) {
        guard services.connections.session(ticket.session) != nil else { return }
        subscribers.startTracking(
            options, redirect: redirect, for: ticket, now: now.boot, using: &services)
        aimFeeds(onlyClosed: true, now: now)
    }

    /// Has the leaders track the keys that a request is about to read.
    ///
    /// - Returns: `nil` when the request may go on.
    private mutating func trackKeys(
        of request: borrowing Request, _ row: Int, _ kind: DispatchTable.Kind,
        for requester: Requester,
        now: Moment
    ) -> Disposition? {
        let index = requester.session
        guard subscribers.isTracked(index), subscribers.clients[index].tracker?.tracksReads == true
        else { return nil }
        var keys: [[UInt8]] = []
        if case .session(.exec) = kind {
            keys = subscribers.clients[index].tracker?.queuedKeys ?? []
        } else if mayRead(row, kind) {
            keys = (services.executor.table.rows[row].keys.indices(in: request) ?? []).map {
                request.copy($0)
            }
            guard !services.connections[index].transaction.isOpen else {
                if !services.connections[index].transaction.hasFailed {
                    subscribers.clients[index].tracker?.queuedKeys += keys
                }
                return nil
            }
        }
        let database = services.connections[index].database
        let isSpread = services.cluster.spreads(database)
        // An owner could hear of the reader too late. The home shard hands it over when the loan closes.
        let isAtHome = isSpread && !keys.isEmpty && runsAtHome(request, row, kind, of: index)
        if isSpread, !keys.isEmpty,
            let home = services.cluster.metadata.shard(of: SpreadRules.homeSlot)
        {
            subscribers.feeds.need(home, now: now.boot)
            subscribers.aim(home, at: target(of: home, now: now), now: now.boot, using: &services)
            subscribers.feeds.setWantsBorrowedKeys(true, of: home)
        }
        if isSpread, !isAtHome, let group = leaderWithNewerRules(of: keys) {
            return waitForLeader(group, for: requester, now: now)
        }
        for key in keys {
            if isAtHome { openFeed(toOwnerOf: key, now: now) }
            let slot =
                isAtHome ? SpreadRules.homeSlot : services.cluster.slot(of: key.span, in: database)
            guard let group = services.cluster.metadata.shard(of: slot) else { continue }
            guard let target = target(of: group, now: now) else {
                return waitForLeader(group, for: requester, now: now)
            }
            // It gets `MOVED`.
            if case .node = target, !services.connections[index].isStandaloneClient { continue }
            subscribers.feeds.need(group, now: now.boot)
            subscribers.aim(group, at: target, now: now.boot, using: &services)
            guard subscribers.feeds[group].target == target else { return .wait(.leader(group)) }
            let version =
                isSpread && slot != SpreadRules.homeSlot ? services.cluster.spreadRules.version : 0
            subscribers.track(
                key, of: group, rulesVersion: version,
                for: services.connections.reference(to: index))
        }
        if subscribers.feeds.hasUnsent { sendInterests(now: now) }
        return nil
    }

    /// A shard that is led here, and has applied rules that this event loop has yet to learn. It would invalidate a key at once, again
    /// for each try of a waiting request.
    private func leaderWithNewerRules(of keys: [[UInt8]]) -> GroupID? {
        let rules = services.cluster.spreadRules
        for key in keys {
            guard case .spread(let slot) = rules.placement(of: key.span),
                let shard = replicas.shard(of: slot), replicas.shards[shard].isLeader,
                replicas.shards[shard].machine?.spreadRules.version ?? 0 > rules.version
            else { continue }
            return replicas.shards[shard].group
        }
        return nil
    }

    /// Prepares the handover of a borrowed key's readers. Without the feed, the key is invalidated instead.
    private mutating func openFeed(toOwnerOf key: [UInt8], now: Moment) {
        let slot = services.cluster.spreadRules.slot(of: key.span)
        guard slot != SpreadRules.homeSlot, let group = services.cluster.metadata.shard(of: slot)
        else { return }
        subscribers.feeds.need(group, now: now.boot)
        subscribers.aim(group, at: target(of: group, now: now), now: now.boot, using: &services)
    }

    private func runsAtHome(
        _ request: borrowing Request, _ row: Int, _ kind: DispatchTable.Kind, of index: SessionIndex
    ) -> Bool {
        guard case .session(.exec) = kind else {
            let verdict = spreadSlot(of: request, row)
            return verdict == .one(SpreadRules.homeSlot)
                || verdict == .crossSlot && mayBorrowToRead
        }
        return services.connections[index].transaction.destination?.slot == SpreadRules.homeSlot
    }

    /// Whether a client may cache the reply to a command.
    private func mayRead(_ row: Int, _ kind: DispatchTable.Kind) -> Bool {
        if case .read = kind { return true }
        return services.executor.table.rows[row].mayRunScript
    }

    /// Takes note of a tracked client's request, which is used up.
    private mutating func noteTracked(
        _ row: Int, _ kind: DispatchTable.Kind, of index: SessionIndex
    ) {
        var isRead = mayRead(row, kind)
        if case .session(.exec) = kind { isRead = true }
        if isRead {
            subscribers.clients[index].tracker?.readsEnd = services.connections[index].replies.next
            subscribers.clients[index].tracker?.hasNothingCached = false
        }
        guard !services.connections[index].transaction.isOpen else { return }
        subscribers.clients[index].tracker?.queuedKeys = []
        // As in Redis, `CLIENT CACHING` outlasts all subcommands of `CLIENT`.
        if case .session(.client) = kind { return }
        subscribers.clients[index].tracker?.isCachingTurned = false
    }

    // MARK: Feeds

    /// Keeps the feeds at the leaders of their shards.
    mutating func aimFeeds(onlyClosed: Bool = false, now: Moment) {
        for group in subscribers.feeds.groups
        where !onlyClosed || subscribers.feeds[group].target == nil {
            subscribers.aim(group, at: target(of: group, now: now), now: now.boot, using: &services)
        }
    }

    /// Sends what this loop's clients, and the audiences of its shards, have for each other and for others.
    ///
    /// - Returns: Whether there was something: clients may go on then.
    @inline(__always)
    mutating func exchangeMessages(now: Moment) -> Bool {
        guard
            subscribers.isActive || replicas.hasAudience || announcements.hasUnsent || !relay.isIdle
                || services.countMirror.hasSwitched
        else {
            return false
        }
        return exchange(now: now)
    }

    @inline(never)
    private mutating func exchange(now: Moment) -> Bool {
        var requests =
            announcements.hasUnsent ? announcements.takeRequests(now: now, using: &services) : []
        if !relay.isIdle { requests += relay.takeRequests(now: now, using: &services) }
        for (session, words, isNew) in requests {
            if isNew { forwarding.open(session) }
            use(words, of: session, now: now)
        }
        if services.countMirror.hasSwitched {
            subscribers.switchMirror(now: now.boot, using: &services)
            aimFeeds(onlyClosed: true, now: now)
        }
        if subscribers.feeds.hasUnsent { sendInterests(now: now) }
        let news = replicas.hasAudience ? replicas.takeNews(now: now, using: &services) : []
        for (address, chunk) in news { send(chunk, to: address, now: now) }
        subscribers.sendInvalidations(using: &services)
        if subscribers.monitors.areLocal { subscribers.showScriptCalls(now: now, using: &services) }
        if !subscribers.redirectSenders.isEmpty {
            for (notice, route) in subscribers.redirectSenders.takeNotices(now: now.boot) {
                peerQueries.send(notice, by: route, now: now.boot, using: &services)
            }
        }

        return !requests.isEmpty || !news.isEmpty
    }

    private mutating func sendInterests(now: Moment) {
        for (target, chunk) in subscribers.feeds.takeChunks() {
            if case .here = target {
                receive(chunk, from: services.outbox.ownAddress, now: now)
            } else {
                services.outbox.send(interests: chunk, to: target)
            }
        }
    }

    /// Takes what a loop wants of a shard of this one.
    mutating func receive(_ chunk: FeedChunk, from address: Audience.Address, now: Moment) {
        if !replicas.receive(chunk, from: address, now: now), !chunk.isPresence {
            send(chunk.refusal, to: address, now: now)
        }
    }

    private mutating func send(_ chunk: FeedChunk, to address: Audience.Address, now: Moment) {
        if address == services.outbox.ownAddress {
            subscribers.receive(chunk, isOwn: true, now: now.boot, using: &services)
        } else if !services.outbox.send(news: chunk, to: address) {
            replicas.forgetListeners(on: address.origin.node)
        }
    }
}
