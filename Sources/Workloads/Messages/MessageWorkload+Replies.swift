/// What the clients make of what they receive.
extension MessageWorkload {
    func take(_ reply: Reply, _ client: MessageClient) {
        if case .array(let parts) = reply, takePush(parts, client) { return }
        guard client.connection?.pending.isEmpty == false,
            let (purpose, sent) = client.connection?.pending.removeFirst()
        else { return complain(client, "received what it did not ask for: \(reply)") }
        guard case .error(let text) = reply else { return take(reply, purpose, sent, client) }
        guard let refusal = Refusal(error: text) else {
            complain(client, "was answered \(reply) to \(purpose)")
            return disconnect(client)
        }
        if isCalm, refusal == .uncertain {
            complain(client, "was answered \(reply) to \(purpose) while nothing is wrong")
        }
        take(refusal, purpose, client)
    }

    private func take(
        _ reply: Reply, _ purpose: MessageClient.Purpose, _ sent: UInt64, _ client: MessageClient
    ) {
        switch purpose {
        case .preparation: break
        case .ping: noteAlive(client, at: sent)
        case .write(let number, let messages):
            counts.done += 1
            for message in messages {
                publications[message].answered = now
                publications[message].isDone = true
            }
            guard let number else { break }
            writes[number].answered = now
            if writes[number].events[0] == "append" { _ = see(writes[number].key, reply, client) }
        case .subscribe(let topic):
            expect(reply, confirms: "subscribe", topic, client)
            beginRecord(of: topic, asked: sent, client)
        case .unsubscribe(let topic):
            expect(reply, confirms: "unsubscribe", topic, client)
            client.connection?.subscriptions.removeAll { $0.topic == topic }
        case .track: client.connection?.isTracking = true
        case .read(let key):
            guard let value = see(key, reply, client), let connection = client.connection,
                connection.isTracking
            else { break }
            client.connection?.cache.append(tracking.copies.count)
            let owner = name(of: client) + (connection.isBroadcast ? " (BCAST)" : "")
            tracking.copies.append(
                TrackingHistory.Copy(owner: owner, node: connection.node, value: value, usedAt: 0))
        case .inspect:
            inspections.removeFirst()
            inspected.append(reply)
            disconnect(client)
        }
    }

    private func take(_ refusal: Refusal, _ purpose: MessageClient.Purpose, _ client: MessageClient)
    {
        var key: String?
        switch purpose {
        case .preparation, .ping: break
        case .write where refusal == .uncertain: counts.unknown += 1
        case .write(let number, let messages):
            counts.refusedAttempts += 1
            for message in messages { publications[message].isDone = false }
            guard let number else { break }
            writes[number].isRefused = true
            key = writes[number].key
        case .read(let read): key = read
        case .subscribe(let topic):
            if case .moved = refusal {} else { client.connection?.isSubscriptionRefused = true }
            client.connection?.subscriptions.removeAll { $0.topic == topic }
        case .unsubscribe, .track, .inspect: disconnect(client)
        }
        guard case .moved = refusal else { return }
        if client.connection?.listener == .plain { complain(client, "was sent to another node") }
        if let key { client.connection?.movedKeys.append(key) }
    }

    /// Notes the version of a key that a reply tells: the key's value or length, alone or as the first in a transaction.
    private func see(_ key: String, _ reply: Reply, _ client: MessageClient)
        -> TrackingHistory.Sighting?
    {
        var first = reply
        if case .array(let replies) = reply { first = replies.first ?? reply }
        let version: Int
        switch first {
        case .null: version = 0
        case .bulk(let value): version = value.count
        case .integer(let length): version = Int(length)
        case .simple, .error, .array:
            complain(client, "was answered \(reply) about \(key)")
            return nil
        }
        client.connection?.movedKeys.removeAll { $0 == key }
        tracking.sightings.append(TrackingHistory.Sighting(key: key, version: version, time: now))
        return tracking.sightings.last
    }

    // MARK: Subscriptions

    private func expect(
        _ reply: Reply, confirms word: String, _ topic: MessageClient.Topic, _ client: MessageClient
    ) {
        if case .array(let parts) = reply,
            parts.prefix(2).map(\.text) == [topic.letter.lowercased() + word, topic.name]
        {
            return
        }
        complain(client, "was answered \(reply) to \(word) \(topic.name)")
    }

    private func beginRecord(of topic: MessageClient.Topic, asked: UInt64, _ client: MessageClient)
    {
        guard let connection = client.connection,
            let place = connection.subscriptions.firstIndex(where: { $0.topic == topic })
        else { return }
        client.connection?.subscriptions[place].record = records.count
        records.append(
            SubscriberRecord(
                name: "\(topic.name) of \(name(of: client))", node: connection.node,
                prefixes: topic.prefixes, isAboutEvents: client.role == .eventSubscriber,
                isPartial: client.role == .eventSubscriber && connection.listener == .cluster,
                asked: asked, confirmed: now, aliveAt: asked))
    }

    private func noteAlive(_ client: MessageClient, at time: UInt64) {
        guard let connection = client.connection else { return }
        for subscription in connection.subscriptions where !subscription.isEnding {
            if let record = subscription.record { records[record].aliveAt = time }
        }
        for copy in connection.cache { tracking.copies[copy].usedAt = time }
    }

    // MARK: What comes unasked

    /// Returns whether `parts` is a message or an invalidation.
    private func takePush(_ parts: [Reply], _ client: MessageClient) -> Bool {
        switch (parts.first?.text, parts.count) {
        case ("message", 3): deliver("", parts, client)
        case ("smessage", 3): deliver("S", parts, client)
        case ("pmessage", 4): deliver("P", parts, client)
        case ("invalidate", 2): invalidate(parts[1], client)
        default: return false
        }
        return true
    }

    private func deliver(_ letter: String, _ parts: [Reply], _ client: MessageClient) {
        let words = parts.map { $0.text ?? "" }
        let subscription = client.connection?.subscriptions.first {
            $0.topic.letter == letter && $0.topic.name == words[1]
        }
        guard let record = subscription?.record else {
            return complain(client, "received \(words) without a confirmed subscription")
        }
        var (subject, text) = (words[words.count - 2], words[words.count - 1])
        if client.role == .subscriber {
            marks[letter == "P" ? .patternMessage : letter == "S" ? .shardedMessage : .message] += 1
        } else {
            let end = String(subject.drop { $0 != ":" }.dropFirst())
            (subject, text) = subject.hasPrefix("__keyspace") ? (end, text) : (text, end)
            // Some faults write keys of their own.
            guard subject.hasPrefix("k") || subject.hasPrefix("w") else { return }
            marks[records[record].isPartial ? .partialEvent : .event] += 1
            if text == "expired" { marks[.expiry] += 1 }
        }
        records[record].deliveries.append(
            SubscriberRecord.Delivery(subject: subject, text: text, time: now))
    }

    private func invalidate(_ keys: Reply, _ client: MessageClient) {
        guard let connection = client.connection else { return }
        guard case .array(let named) = keys else {
            marks[.fullInvalidation] += 1
            client.connection?.cache = []
            return
        }
        for key in named.compactMap(\.text) {
            let rest =
                client.connection?.cache.filter { tracking.copies[$0].value.key != key } ?? []
            guard rest.count != client.connection?.cache.count else { continue }
            client.connection?.cache = rest
            marks[connection.isBroadcast ? .broadcastInvalidation : .invalidation] += 1
            readAgain(key, client)
        }
    }
}

extension Reply {
    /// That of a bulk string.
    package var text: String? {
        if case .bulk(let bytes) = self { String(decoding: bytes, as: UTF8.self) } else { nil }
    }
}
