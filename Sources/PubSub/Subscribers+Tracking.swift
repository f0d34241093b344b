import Commands
import Keyspace
import NodeProtocol
import Primitives
import RESP
import Sessions
import ShardState
import Topology

/// `CLIENT TRACKING`: clients are told when keys change that they may have cached.
extension Subscribers {
    // MARK: Turning it on and off

    package func isTracked(_ index: SessionIndex) -> Bool {
        index < clients.endIndex && clients[index].tracker != nil
    }

    /// Does `CLIENT TRACKING ON`, whose options are checked. With prefixes it is answered once all leaders know them.
    package mutating func startTracking(
        _ options: TrackingOptions, redirect: NodeConnection?, for ticket: ReplyTicket,
        now: Instant,
        using services: inout LoopServices
    ) {
        let index = ticket.session.index
        clients.extend(through: index, with: Client())
        var tracker = clients[index].tracker ?? Tracker(options: options)
        let known = clients[index].tracker?.options.prefixes ?? []
        if clients[index].tracker == nil {
            trackedKeys.clients.insert(
                index, at: trackedKeys.clients.partitionPoint(by: { $0 < index }))
        }
        let added = options.isBroadcast && options.prefixes.isEmpty ? [[]] : options.prefixes
        tracker.options = options
        tracker.options.prefixes = known + added.filter { !known.contains($0) }
        (tracker.redirect, tracker.isRedirectBroken) = (redirect, false)
        if let target = tracker.remoteTarget {
            redirectSenders.addClient(for: target, random: services.generator.next(), now: now)
        }
        if let former = clients[index].tracker?.remoteTarget {
            redirectSenders.removeClient(for: former)
        }
        clients[index].tracker = tracker
        change(.prefix, added, isAdding: true, for: ticket, now: now, using: &services)
    }

    package mutating func stopTracking(_ index: SessionIndex, using services: inout LoopServices) {
        guard isTracked(index) else { return }
        if let target = clients[index].tracker?.remoteTarget {
            redirectSenders.removeClient(for: target)
        }
        clients[index].tracker = nil
        removeTopics(.prefix, of: index, services)
        trackedKeys.clients.remove(at: trackedKeys.clients.partitionPoint(by: { $0 < index }))
        recount(index, using: &services)
        guard trackedKeys.clients.isEmpty else { return }
        // The leaders tell of each key once more, or forget it with the feed.
        for group in feeds.groups { _ = trackedKeys.removeAll(of: group) }
    }

    // MARK: Reads

    /// Has a key tracked that a client is about to read. The feed is open where the read goes, and is sent before it.
    ///
    /// `rulesVersion` is that of the spread rules by which the key lives outside the home slot, or 0.
    package mutating func track(
        _ key: [UInt8], of group: GroupID, rulesVersion: UInt64, for reader: SessionReference
    ) {
        // A known name may be that of another database's key, for which the leader has checked no rules.
        if trackedKeys.add(key.span, of: group, reader: reader) || rulesVersion > 0 {
            feeds.tell(group, .track, number: rulesVersion, name: key)
        }
    }

    /// A read that follows an earlier request's detour may run on the home shard before its owner tracks its keys.
    package mutating func noteResentHome(
        _ sequence: UInt64, of index: SessionIndex, _ services: borrowing LoopServices
    ) {
        guard isTracked(index), let tracker = clients[index].tracker, !tracker.options.isBroadcast,
            services.connections[index].replies.head < sequence, sequence < tracker.readsEnd
        else { return }
        owe(nil, to: index)
    }

    // MARK: Changes

    /// A key has changed; `writer` is as in ``FeedRecord/Kind/changed``.
    mutating func invalidate(
        _ key: Span<UInt8>, in database: DatabaseID, of group: GroupID, writer: UInt64,
        using services: inout LoopServices
    ) {
        let name = [UInt8](copying: key)
        let readers = trackedKeys.remove(key, of: group)
        var staysTracked = false
        for reader in readers {
            guard let index = tracked(reader, services) else { continue }
            if skips(writer, index, services) {
                staysTracked = trackedKeys.add(key, of: group, reader: reader)
            } else {
                owe([name], to: index)
                if services.cluster.spreads(database) {
                    untrackOnBothSides(name, for: reader, services)
                }
            }
        }
        if writer != 0, !readers.isEmpty, !staysTracked { feeds.tell(group, .untrack, name: name) }
        if services.cluster.spreads(database),
            let owner = services.cluster.metadata.shard(of: services.cluster.slot(byRules: key)),
            owner != group
        {
            for reader in trackedKeys.readers(of: key, in: owner) {
                guard let index = tracked(reader, services), !skips(writer, index, services) else {
                    continue
                }
                owe([name], to: index)
                untrackOnBothSides(name, for: reader, services)
            }
        }
        for place in topics.indices(of: .prefix, matching: key, work: &services.executor.workInTurn)
        {
            let prefix = topics[.prefix].items[place].name
            let position = trackedKeys.broadcasts.insert(prefix.span, []).index
            trackedKeys.broadcasts[valueAt: position].append((name, database, writer))
        }
    }

    /// Hands the readers of an unchanged key over to its owner, or invalidates the key.
    ///
    /// The home shard keeps them too: a read may be waiting for the next loan, or be of another database's key.
    mutating func endLoan(
        of key: Span<UInt8>, _ notice: LoanNotice, from group: GroupID,
        using services: inout LoopServices
    ) {
        let readers = trackedKeys.readers(of: key, in: group).filter {
            tracked($0, services) != nil
        }
        if notice != .stale, !readers.isEmpty,
            let owner = services.cluster.metadata.shard(of: SlotID(key: key)),
            feeds.track(key, after: notice, at: owner)
        {
            for reader in readers { _ = trackedKeys.add(key, of: owner, reader: reader) }
            return
        }
        let name = [UInt8](copying: key)
        _ = trackedKeys.remove(key, of: group)
        if notice != .stale { feeds.tell(group, .untrack, name: name) }
        for reader in readers {
            owe([name], to: reader.index)
            untrackOnBothSides(name, for: reader, services)
        }
    }

    /// One invalidation covers all of a client's earlier reads, on the home shard and at the key's owner.
    private mutating func untrackOnBothSides(
        _ key: [UInt8], for reader: SessionReference, _ services: borrowing LoopServices
    ) {
        for slot in [SpreadRules.homeSlot, SlotID(key: key.span)] {
            guard let group = services.cluster.metadata.shard(of: slot),
                trackedKeys.remove(reader: reader, of: key.span, in: group)
            else { continue }
            feeds.tell(group, .untrack, name: key)
        }
    }

    /// The leader of a shard can't be relied on any more to tell of changes.
    mutating func invalidateAll(of group: GroupID, using services: inout LoopServices) {
        guard services.settings.fault != .trackedKeysSurviveLeader else { return }
        var keys = SortedMap<SessionIndex, [[UInt8]]>()
        for item in trackedKeys.removeAll(of: group) {
            for index in item.value.compactMap({ tracked($0, services) }) {
                keys[index, default: []].append(item.name)
            }
        }
        for (index, names) in keys {
            owe(names.count > longestInvalidation ? nil : names, to: index)
        }
        invalidateBroadcasts(using: &services)
    }

    /// Tells the clients that listen to prefixes to drop all.
    mutating func invalidateBroadcasts(using services: inout LoopServices) {
        guard services.settings.fault != .trackedKeysSurviveLeader else { return }
        for item in topics[.prefix].items {
            for index in item.value.members { owe(nil, to: index) }
        }
    }

    /// A database of the shard is emptied. As in Redis, all clients drop all.
    mutating func invalidateFlushed(of group: GroupID, using services: inout LoopServices) {
        _ = trackedKeys.removeAll(of: group)
        for index in trackedKeys.clients { owe(nil, to: index) }
    }

    /// The reader, if it is still there and hears of the keys that it reads.
    private func tracked(
        _ reader: SessionReference, _ services: borrowing LoopServices
    ) -> SessionIndex? {
        guard let index = services.connections.session(reader), isTracked(index),
            clients[index].tracker?.options.isBroadcast == false
        else { return nil }
        return index
    }

    private func skips(
        _ writer: UInt64, _ index: SessionIndex, _ services: borrowing LoopServices
    ) -> Bool {
        clients[index].tracker?.options.skipsOwn == true
            && writer == services.connections.id(of: index).feedNumber
    }

    private mutating func owe(_ keys: Tracker.Invalidation, to index: SessionIndex) {
        guard var tracker = clients[index].tracker.take() else { return }
        defer { clients[index].tracker = tracker }
        if keys == nil {
            // Each shard tells of the same `FLUSHALL`. With `BCAST` other connections may do the reads.
            if let last = tracker.unsent.last, last.keys == nil, !last.wasSent {
                return tracker.unsent[tracker.unsent.count - 1].end = tracker.readsEnd
            }
            if tracker.hasNothingCached, !tracker.options.isBroadcast { return }
            tracker.hasNothingCached = true
        }
        if tracker.unsent.isEmpty { trackedKeys.owed.append(index) }
        tracker.unsent.append((tracker.readsEnd, keys, false))
    }

    // MARK: Invalidations

    /// Sends invalidations at once. One that may overtake the value that it is about is sent again behind it.
    package mutating func sendInvalidations(using services: inout LoopServices) {
        while let (group, key) = trackedKeys.surplusKey() {
            feeds.tell(group, .untrack, name: key)
            for reader in trackedKeys.remove(key.span, of: group) {
                if let index = tracked(reader, services) { owe([key], to: index) }
            }
        }
        if !trackedKeys.broadcasts.isEmpty { oweBroadcasts(services) }
        var owed: [SessionIndex] = []
        swap(&owed, &trackedKeys.owed)
        for index in owed {
            let end = services.connections[index].replies.head
            let due = clients[index].tracker?.takeInvalidations(answered: end) ?? []
            if clients[index].tracker?.unsent.isEmpty == false { trackedKeys.owed.append(index) }
            for keys in due { send(keys, for: index, using: &services) }
        }
    }

    private mutating func oweBroadcasts(_ services: borrowing LoopServices) {
        for item in trackedKeys.broadcasts.items {
            guard let place = topics[.prefix].index(of: item.name.span) else { continue }
            // The clients of one listener share a list, but for those that are told nothing of their own writes.
            var shared: [[[UInt8]]?] = [nil, nil]
            for index in topics[.prefix, valueAt: place].members {
                let listener = services.connections[index].isStandaloneClient ? 0 : 1
                let isShared = clients[index].tracker?.options.skipsOwn == false
                var keys = isShared ? shared[listener] : nil
                if keys == nil {
                    var names = NameTable<Void>()
                    for (key, database, writer) in item.value
                    where Self.reaches(index, database, services) && !skips(writer, index, services)
                    {
                        names.insert(key.span, ())
                    }
                    keys = names.items.map(\.name)
                }
                if isShared { shared[listener] = keys }
                if keys?.isEmpty == false { owe(keys, to: index) }
            }
        }
        trackedKeys.broadcasts = NameTable()
    }

    private mutating func send(
        _ keys: Tracker.Invalidation, for index: SessionIndex, using services: inout LoopServices
    ) {
        if let target = clients[index].tracker?.remoteTarget {
            return redirectSenders.add(keys, for: target)
        }
        guard let redirect = clients[index].tracker?.redirect else {
            return write(keys, to: index, isRedirected: false, using: &services)
        }
        let tracked = services.connections.id(of: index)
        if redirect.loop != services.settings.loopIndex {
            services.outbox.post(
                .invalidation(keys, to: redirect.connection, of: tracked), to: redirect.loop)
        } else if !receive(keys, for: redirect.connection, using: &services) {
            breakRedirect(of: tracked, using: &services)
        }
    }

    /// Sends a client the invalidation of another one.
    ///
    /// - Returns: Whether it is still there.
    package mutating func receive(
        _ keys: Tracker.Invalidation, for target: ConnectionID, using services: inout LoopServices
    ) -> Bool {
        guard let index = services.connections.session(target) else { return false }
        write(keys, to: index, isRedirected: true, using: &services)
        return true
    }

    /// Tells a client that the one is gone that got its invalidations.
    package mutating func breakRedirect(
        of tracked: ConnectionID, using services: inout LoopServices
    ) {
        guard let index = services.connections.session(tracked), isTracked(index),
            let id = clients[index].tracker?.options.redirect
        else { return }
        clients[index].tracker?.isRedirectBroken = true
        guard services.connections[index].version == .three else { return }
        var writer = ReplyWriter(version: .three)
        writer.push(2)
        writer.bulk("tracking-redir-broken")
        writer.integer(Int64(clamping: id))
        let bytes = writer.bytes
        push(bytes.span, to: index, using: &services)
    }

    /// Takes a peer's answer to a ``RedirectNotice``.
    package mutating func noteAnswer(
        to notice: RedirectNotice, from peer: NodeID, isFound: Bool,
        using services: inout LoopServices
    ) {
        let isGone = redirectSenders.noteAnswer(
            about: notice.target, from: peer, isFound: isFound, now: services.executor.present.boot)
        guard isGone, notice.keys?.isEmpty != true else { return }
        for index in trackers(redirectingTo: notice.target) {
            breakRedirect(of: services.connections.id(of: index), using: &services)
        }
    }

    mutating func tickRedirects(now: Instant, using services: inout LoopServices) {
        for target in redirectReceivers.takeAbandoned(now: now) {
            _ = receive(nil, for: target, using: &services)
        }
        for target in redirectSenders.unreachableTargets(now: now) {
            for index in trackers(redirectingTo: target) { disconnect(index, using: &services) }
        }
    }

    private func trackers(redirectingTo target: UInt64) -> [SessionIndex] {
        trackedKeys.clients.filter { clients[$0].tracker?.remoteTarget == target }
    }

    private mutating func write(
        _ keys: Tracker.Invalidation, to index: SessionIndex, isRedirected: Bool,
        using services: inout LoopServices
    ) {
        var writer = ReplyWriter(version: services.connections[index].version)
        if writer.version == .three {
            writer.push(2)
            writer.bulk("invalidate")
        } else {
            // In RESP2 only a subscriber can be sent something unasked.
            guard isRedirected, isSubscribed(index) else { return }
            writer.push(3)
            writer.bulk("message")
            writer.bulk(Tracker.channel)
        }
        if let keys { writer.array(keys.count) } else { writer.null() }
        for key in keys ?? [] { writer.bulk(key) }
        let bytes = writer.bytes
        push(bytes.span, to: index, using: &services)
    }
}

/// Instead of more keys at once, a client is told to drop all.
private let longestInvalidation = 10_000
