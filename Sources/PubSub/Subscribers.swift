import Commands
import Keyspace
import Primitives
import RESP
import Sessions
import ShardState
import Telemetry
import Topology

/// The clients of a loop that are sent something unasked: subscribers, tracked clients and monitors.
///
/// What they hear comes by ``Feeds`` from the leaders of shards. A subscriber that may have missed something is disconnected,
/// and a tracked client is told to drop what it may have cached (docs/decisions/0048).
package struct Subscribers: ~Copyable {
    struct Topic {
        /// Whether its messages may come from its hash slot (``ChannelOwners``).
        let listensToHashSlot: Bool
        /// How many clients the leaders count: those that wait for their confirmation, and not those that are leaving.
        var wantedCount = 0
        /// Its subscribers, sorted, including those with ``SubscriptionChanges`` of it.
        var members: [SessionIndex] = []
        /// The number of the last change that added or removed a subscriber.
        var changedNumber: UInt64 = 0
    }

    package struct Client {
        /// What it listens to, by ``TopicKind``, once its requests are confirmed.
        fileprivate var names = Client.noNames
        package var tracker: Tracker?
        package var isMonitor = false
        /// Since when it has more unread than the soft limit allows.
        var overLimitSince: Instant?
        /// Whether it is in ``Subscribers/clientCount``.
        fileprivate var isCounted = false

        private static var noNames: [NameTable<Void>] {
            Array(repeating: NameTable(), count: TopicKind.allCases.count)
        }

        package func count(of kind: TopicKind) -> Int { names[Int(kind.rawValue)].count }

        package var isSubscribed: Bool {
            count(of: .channel) + count(of: .shardChannel) + count(of: .pattern) > 0
        }
    }

    private typealias Change = SubscriptionChanges.Change

    private let addressOnly = AddressOnly()
    package var feeds = Feeds()
    var heldFeeds = HeldFeeds()
    /// Who had which slots when the feeds last followed them.
    var slotTable = SlotTable()
    /// By the first slot that has left.
    var splitMarks = SortedMap<SlotID, SplitMark>()
    private(set) var topics = Topics<Topic>()
    package var clients = TypedArray<SessionIndex, Client>()
    /// How many clients listen to anything.
    private(set) var clientCount = 0
    /// How many topics concern all shards.
    private(set) var wideTopicCount = 0
    package var budget = TopicBudget()
    package var changes = SubscriptionChanges()
    package var trackedKeys = TrackedKeys()
    package var redirectSenders = RedirectSenders()
    package var redirectReceivers = RedirectReceivers()
    package var monitors = Monitors()
    package var limits = OutputLimits(
        hardByteCount: 32 << 20, softByteCount: 8 << 20, softSeconds: 60)

    /// Memory for the messages that are being delivered, for what each of them begins with, and for where.
    var encoded = ByteBuffer()
    var encodedBeginning = ByteBuffer()
    var starts: [Int] = []
    var lastLimitCheckAt = Instant.zero

    package init() {}

    /// Whether the end of a turn has something to do.
    package var isActive: Bool {
        clientCount > 0 || !feeds.isEmpty || feeds.hasUnsent || !redirectReceivers.isEmpty
            || !monitors.loops.isEmpty
    }

    // MARK: Clients

    /// What is known of a client that listens; `nil` for others.
    package func client(_ index: SessionIndex) -> Client? {
        listens(index) ? clients[index] : nil
    }

    package func listens(_ index: SessionIndex) -> Bool {
        index < clients.endIndex && clients[index].isCounted
    }

    package func isSubscribed(_ index: SessionIndex) -> Bool {
        listens(index) && clients[index].isSubscribed
    }

    /// Whether no monitor, subscription change or tracking state depends on the client's next `PUBLISH`.
    package func ignoresMessages(of index: SessionIndex) -> Bool {
        changes.isEmpty && !monitors.areThere && !listens(index)
    }

    /// Whether permissions allow all that a client is subscribed to.
    package func mayGoOn(_ index: SessionIndex, by permissions: UserPermissions) -> Bool {
        !listens(index)
            || TopicKind.allCases.allSatisfy { kind in
                clients[index].names[Int(kind.rawValue)].items.allSatisfy {
                    permissions.allows(channel: $0.name, isPattern: kind == .pattern)
                }
            }
    }

    /// Whether a client may ask for nothing as long as it likes.
    package func expectsNews(_ index: SessionIndex) -> Bool {
        listens(index) && (clients[index].isSubscribed || clients[index].isMonitor)
    }

    /// Takes note that a client may have begun or stopped to listen.
    mutating func recount(_ index: SessionIndex, using services: inout LoopServices) {
        let listens = hasInterest(index)
        clientCount += (listens ? 1 : 0) - (clients[index].isCounted ? 1 : 0)
        clients[index].isCounted = listens
        services.connections[index].topicByteCount = budget.byteCount(of: index)
        noteListeners(using: &services)
    }

    private func hasInterest(_ index: SessionIndex) -> Bool {
        clients[index].isSubscribed || clients[index].tracker != nil || clients[index].isMonitor
            || changes.count(of: index) > 0
    }

    package func noteListeners(using services: inout LoopServices) {
        let isSampling = services.executor.keySampler.isActive
        services.connections.hasListeners = clientCount > 0 || monitors.areThere || isSampling
        if monitors.areLocal {
            services.executor.scriptTrace.isOn = true
        } else {
            services.executor.scriptTrace = ScriptTrace()
            services.executor.scriptTrace.isOn = isSampling
        }
        services.executor.scriptTrace.keepsCalls = monitors.areLocal
    }

    /// Ends all that a client listens to, without a word to it.
    package mutating func forget(_ index: SessionIndex, using services: inout LoopServices) {
        _ = changes.takeAwaited(by: index)
        guard index < clients.endIndex else { return }
        for change in changes.removeAll(of: index) {
            for item in change.names.items where !change.isAdding {
                leave(change.kind, item.name, index, services)
            }
            services.endReply(services.connections.beginReply(change.ticket))
        }
        stopTracking(index, using: &services)
        stopMonitoring(index, using: &services)
        for kind in TopicKind.allCases where services.settings.fault != .closedSubscriberStays {
            removeTopics(kind, of: index, services)
        }
        clients[index].overLimitSince = nil
        recount(index, using: &services)
    }

    /// Ends a client's subscriptions of one kind at once.
    mutating func removeTopics(
        _ kind: TopicKind, of index: SessionIndex, _ services: borrowing LoopServices
    ) {
        for item in clients[index].names[Int(kind.rawValue)].items {
            budget.countSubscription(-1, to: item.name, of: index)
            count(-1, kind, item.name, services)
            leave(kind, item.name, index, services)
        }
        clients[index].names[Int(kind.rawValue)] = NameTable()
    }

    /// Closes a client that may have missed something, behind what it has been sent.
    mutating func disconnect(_ index: SessionIndex, using services: inout LoopServices) {
        forget(index, using: &services)
        guard services.connections[index].takesRequests else { return }
        // A request that waits to be served could keep it open for ever.
        guard services.connections[index].hasNoPendingReplies else {
            return services.connections.doom(index)
        }
        services.connections.close(index, into: &services.outbox)
    }

    // MARK: Subscribing

    /// Whether the ``TopicBudget`` allows a client to add these topics.
    package func hasRoom(
        for kind: TopicKind, _ names: [[UInt8]], of index: SessionIndex,
        _ services: borrowing LoopServices
    ) -> Bool {
        var cost = TopicBudget.Cost()
        for name in names {
            if listens(index), clients[index].names[Int(kind.rawValue)].index(of: name.span) != nil
            {
                continue
            }
            cost.addSubscription(to: name)
            if topics[kind].index(of: name.span) == nil { cost.addTopic(kind, name) }
        }
        return budget.admits(cost, of: index, shardCount: services.cluster.metadata.shards.count)
    }

    /// Begins a `SUBSCRIBE` or one of its like. It is confirmed once the leaders concerned have answered.
    ///
    /// - Parameters:
    ///   - kind: Of the topics.
    ///   - names: The topics; none, when they are not added: all that the client has.
    ///   - isAdding: Whether the client begins to listen, or stops.
    ///   - ticket: The reply. Only those of other changes may be pending.
    ///   - now: The time.
    ///   - services: The loop's.
    package mutating func change(
        _ kind: TopicKind, _ names: [[UInt8]], isAdding: Bool, for ticket: ReplyTicket,
        now: Instant,
        using services: inout LoopServices
    ) {
        let (index, table) = (ticket.session.index, Int(kind.rawValue))
        clients.extend(through: index, with: Client())
        let names = names.isEmpty ? clients[index].names[table].items.map(\.name) : names
        var change = Change(ticket: ticket, kind: kind, isAdding: isAdding, askedAt: now)
        var writer = ReplyWriter(version: ticket.version)
        if names.isEmpty { confirm(nil, of: change, into: &writer) }
        for name in names {
            let isChanged =
                isAdding
                ? clients[index].names[table].insert(name.span, ()).isNew
                : clients[index].names[table].remove(name.span) != nil
            confirm(name, of: change, into: &writer)
            guard isChanged else { continue }
            budget.countSubscription(isAdding ? 1 : -1, to: name, of: index)
            for group in groups(of: kind, name, services) {
                feeds.need(group, now: now)
                // Sharded channels work without the hub.
                if Self.isOnlyCounted(kind, name, by: group, services.cluster),
                    services.cluster.leaders[group]?.leader == nil
                {
                    continue
                }
                if !change.groups.contains(group) { change.groups.append(group) }
            }
            count(isAdding ? 1 : -1, kind, name, services)
            _ = change.names.insert(name.span, ())
        }
        if kind != .prefix { change.confirmation = writer.bytes }
        if change.groups.isEmpty, changes.count(of: index) == 0 {
            return finish(change, using: &services)
        }
        change.number = feeds.sync(change.groups)
        for name in change.names.items.map(\.name) {
            guard let place = topics[kind].index(of: name.span) else { continue }
            topics[kind, valueAt: place].changedNumber = change.number
        }
        changes.append(change)
        recount(index, using: &services)
        if isAdding, kind != .prefix { join(change) }
    }

    private mutating func join(_ change: Change) {
        let (index, kind) = (change.ticket.session.index, change.kind)
        for name in change.names.items.map(\.name) {
            guard let place = topics[kind].index(of: name.span) else { continue }
            let position = topics[kind, valueAt: place].members.partitionPoint(by: { $0 < index })
            if topics[kind, valueAt: place].members.dropFirst(position).first != index {
                topics[kind, valueAt: place].members.insert(index, at: position)
            }
        }
    }

    /// The channel's owner, while it has yet to acknowledge a subscription change that preceded the client's message.
    package mutating func ownerToAwait(
        of channel: Span<UInt8>, _ kind: TopicKind, for index: SessionIndex,
        using services: inout LoopServices
    ) -> GroupID? {
        // Subscriptions that arrive meanwhile must not starve the publisher.
        let known = changes.takeAwaited(by: index)
        guard !changes.isEmpty,
            let group = services.cluster.metadata.shard(
                of: services.channelOwners.slot(of: channel, kind)), feeds.has(group)
        else { return nil }
        var number: UInt64 = 0
        if let known {
            number = known
        } else {
            for kind in [TopicKind.channel, .shardChannel] {
                guard let place = topics[kind].index(of: channel) else { continue }
                number = max(number, topics[kind, valueAt: place].changedNumber)
            }
            for place in topics.indices(
                of: .pattern, matching: channel, work: &services.executor.workInTurn)
            {
                number = max(number, topics[.pattern, valueAt: place].changedNumber)
            }
        }
        guard feeds[group].syncedNumber < number, changes.awaits(group, upTo: number) else {
            return nil
        }
        changes.noteAwaited(number, by: index)
        return group
    }

    private func confirm(_ name: [UInt8]?, of change: Change, into writer: inout ReplyWriter) {
        let index = change.ticket.session.index
        let letter = change.kind == .pattern ? "p" : change.kind == .shardChannel ? "s" : ""
        writer.push(3)
        writer.bulk(letter + (change.isAdding ? "subscribe" : "unsubscribe"))
        if let name { writer.bulk(name) } else { writer.null() }
        writer.integer(
            change.kind == .shardChannel
                ? clients[index].count(of: .shardChannel)
                : clients[index].count(of: .channel) + clients[index].count(of: .pattern))
    }

    /// Confirms the changes whose leaders have all answered.
    mutating func finishChanges(using services: inout LoopServices) {
        for change in changes.removeAnswered(by: feeds, marks: splitMarks.values) {
            finish(change, using: &services)
        }
    }

    private mutating func finish(_ change: Change, using services: inout LoopServices) {
        let index = change.ticket.session.index
        if change.isAdding, change.kind == .prefix { join(change) }
        for name in change.names.items.map(\.name) where !change.isAdding {
            // The client may have subscribed again.
            guard clients[index].names[Int(change.kind.rawValue)].index(of: name.span) == nil,
                changes.first(of: index, change.kind, name) == nil
            else { continue }
            leave(change.kind, name, index, services)
        }
        recount(index, using: &services)
        // Not as the reply: `CLIENT REPLY OFF` doesn't hold for it.
        _ = services.connections.push(change.confirmation.span, to: index)
        if !change.heldMessages.isEmpty {
            push(change.heldMessages.span, to: index, using: &services)
        }
        let reply = services.connections.beginReply(change.ticket)
        if change.confirmation.isEmpty { services.connections.writer.ok() }
        services.endReply(reply)
    }

    /// Closes the clients whose changes no leader has answered in time.
    mutating func failOverdueChanges(now: Instant, using services: inout LoopServices) {
        for index in changes.clients(waitingFor: services.settings.unknownMilliseconds, now: now) {
            let error = Array("-\(CommandError.clusterDown.text)\r\n".utf8)
            _ = services.connections.push(error.span, to: index)
            services.statistics.refusals += 1
            services.connections.closeIfFailover(CommandError.clusterDown.text, index)
            disconnect(index, using: &services)
        }
    }

    // MARK: Topics

    /// This loop's part of the answer to `PUBSUB`.
    package func counts(for census: Census) -> [Census.Count] {
        topics.counts(for: census) { $0.members.count }
    }

    /// Changes how many clients want a topic, and tells its leaders.
    private mutating func count(
        _ difference: Int, _ kind: TopicKind, _ name: [UInt8], _ services: borrowing LoopServices
    ) {
        let topic = Topic(listensToHashSlot: listensToHashSlot(kind, name, services))
        let (place, isNew) = topics.insert(kind, name.span, topic)
        if isNew { countTopic(1, kind, name, services) }
        topics[kind, valueAt: place].wantedCount += difference
        let count = UInt64(topics[kind, valueAt: place].wantedCount)
        for group in groups(of: kind, name, services) {
            feeds.tell(group, .want, detail: kind.rawValue, number: count, name: name)
        }
    }

    /// The client gets the topic's messages no more.
    private mutating func leave(
        _ kind: TopicKind, _ name: [UInt8], _ index: SessionIndex,
        _ services: borrowing LoopServices
    ) {
        guard let place = topics[kind].index(of: name.span) else { return }
        let position = topics[kind, valueAt: place].members.partitionPoint(by: { $0 < index })
        if topics[kind, valueAt: place].members.dropFirst(position).first == index {
            topics[kind, valueAt: place].members.remove(at: position)
        }
        guard topics[kind, valueAt: place].wantedCount == 0,
            topics[kind, valueAt: place].members.isEmpty
        else { return }
        countTopic(-1, kind, name, services)
        topics.remove(kind, name.span)
    }

    private mutating func countTopic(
        _ difference: Int, _ kind: TopicKind, _ name: [UInt8], _ services: borrowing LoopServices
    ) {
        budget.countTopic(difference, kind, name)
        guard !Self.isWide(kind, name) else { return wideTopicCount += difference }
        for group in groups(of: kind, name, services) where feeds.has(group) {
            feeds[group].topicCount += difference
        }
    }

    /// Whether any shard may have something for the topic, and not its owner alone.
    static func isWide(_ kind: TopicKind, _ name: [UInt8]) -> Bool {
        kind == .pattern || kind == .prefix || kind == .channel && EventChannel.isOne(name.span)
    }

    /// Whether the group is the hub, and gets no messages for the topic.
    static func isOnlyCounted(
        _ kind: TopicKind, _ name: [UInt8], by group: GroupID, _ cluster: borrowing ClusterView
    ) -> Bool {
        guard kind == .shardChannel else { return false }
        return cluster.metadata.shard(of: SlotID(key: name.span)) != group
    }

    private func listensToHashSlot(
        _ kind: TopicKind, _ name: [UInt8], _ services: borrowing LoopServices
    ) -> Bool {
        if let place = topics[kind].index(of: name.span) {
            return topics[kind, valueAt: place].listensToHashSlot
        }
        return services.channelOwners.listensToHashSlot(kind, now: services.executor.present.boot)
    }

    /// The shards with which a topic is registered. The hub counts all topics.
    private func groups(of kind: TopicKind, _ name: [UInt8], _ services: borrowing LoopServices)
        -> [GroupID]
    {
        if Self.isWide(kind, name) { return services.cluster.metadata.shards.keys }
        guard let hub = services.cluster.channelHub else { return [] }
        guard listensToHashSlot(kind, name, services),
            let owner = services.cluster.metadata.shard(of: SlotID(key: name.span)), owner != hub
        else { return [hub] }
        return [hub, owner]
    }

    /// The topics that are registered with a shard.
    func topics(
        of group: GroupID, _ cluster: borrowing ClusterView
    ) -> [(kind: TopicKind, name: [UInt8], topic: Topic)] {
        var found: [(kind: TopicKind, name: [UInt8], topic: Topic)] = []
        let isHub = group == cluster.channelHub
        for kind in TopicKind.allCases {
            for item in topics[kind].items {
                let home = cluster.metadata.shard(of: SlotID(key: item.name.span))
                guard
                    isHub || item.value.listensToHashSlot && home == group
                        || Self.isWide(kind, item.name)
                else { continue }
                found.append((kind, item.name, item.value))
            }
        }
        return found
    }

    // MARK: Invariants

    /// The first invariant that does not hold. The simulator asks between turns.
    package func brokenInvariant(_ services: borrowing LoopServices) -> String? {
        var (listenerCount, trackedCount) = (0, 0)
        for index in clients.indices {
            if listens(index) != hasInterest(index) { return "exactly the listeners are counted" }
            guard listens(index) else { continue }
            if services.connections.session(services.connections.reference(to: index)) == nil {
                return "a closed client listens to nothing"
            }
            listenerCount += 1
            guard isTracked(index) else { continue }
            if !trackedKeys.clients.contains(index) { return "each tracked client is listed" }
            trackedCount += 1
        }
        if clientCount != listenerCount { return "clientCount is the number of listeners" }
        if clientCount == 0, !budget.isEmpty { return "only listeners use the topic budget" }
        if trackedKeys.clients.count != trackedCount { return "only tracked clients are listed" }
        if clientCount > 0, !services.connections.hasListeners {
            return "requests are screened while a client listens"
        }
        var wideCount = 0
        for kind in TopicKind.allCases {
            for item in topics[kind].items {
                if let invariant = brokenInvariant(of: item.value, kind, item.name) {
                    return invariant
                }
                if Self.isWide(kind, item.name) { wideCount += 1 }
            }
        }
        return wideTopicCount == wideCount ? nil : "wideTopicCount counts the topics of all shards"
    }

    private func brokenInvariant(of topic: Topic, _ kind: TopicKind, _ name: [UInt8]) -> String? {
        func isWanted(by index: SessionIndex) -> Bool {
            listens(index) && clients[index].names[Int(kind.rawValue)].index(of: name.span) != nil
        }
        if topic.wantedCount != clients.indices.count(where: isWanted) {
            return "wantedCount is the number of a topic's subscribers"
        }
        if !zip(topic.members, topic.members.dropFirst()).allSatisfy(<) {
            return "the members of a topic are sorted and distinct"
        }
        for index in topic.members where !isWanted(by: index) {
            if changes.first(of: index, kind, name) == nil {
                return "a member of a topic subscribes to it, or is unsubscribing"
            }
        }
        return nil
    }
}

extension ListenerCounts {
    package init(_ all: borrowing Subscribers) {
        self.init()
        for index in all.clients.indices where all.isSubscribed(index) { subscribers += 1 }
        channels = all.topics[.channel].count
        patterns = all.topics[.pattern].count
        shardChannels = all.topics[.shardChannel].count
        trackedClients = all.trackedKeys.clients.count
        trackedKeys = all.trackedKeys.keyCount
        trackedReads = all.trackedKeys.readerCount
        prefixes = all.topics[.prefix].count
    }
}
