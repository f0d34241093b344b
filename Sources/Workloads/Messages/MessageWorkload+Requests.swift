import Primitives

/// What the clients send.
extension MessageWorkload {
    private typealias Requests = [(words: [String], purpose: MessageClient.Purpose)]

    /// Sends the first requests of a connection.
    func greet(_ client: MessageClient, _ connection: MessageClient.Connection) {
        var requests: Requests = connection.isSharded ? [] : [(["SELECT", "1"], .preparation)]
        if client.role == .tracker || generator.chance(percent: 40) {
            requests.append((["HELLO", "3"], .preparation))
        }
        switch client.role {
        case .writer: break
        case .subscriber, .eventSubscriber:
            for _ in 0..<2 { requests += subscription(client, connection) }
        case .tracker:
            var words = ["CLIENT", "TRACKING", "ON"]
            if generator.chance(percent: 40) {
                client.connection?.isBroadcast = true
                words.append("BCAST")
                if generator.chance(percent: 60) {
                    words += ["PREFIX", connection.isSharded ? "k" : "w"]
                }
            }
            requests.append((words, .track))
        case .inspector: requests += inspections.prefix(1).map { ($0, .inspect) }
        }
        send(requests, client)
    }

    /// Does the next thing on an open connection.
    func act(_ client: MessageClient, _ connection: MessageClient.Connection) {
        guard client.role != .inspector, connection.pending.count < 12 else { return }
        if !isQuiet, connection.pending.isEmpty, generator.below(1_000) < 12 {
            return disconnect(client)
        }
        var requests: Requests = client.role == .writer ? [] : [(["PING"], .ping)]
        guard !isQuiet else { return send(requests, client) }
        switch client.role {
        case .writer:
            for _ in 0..<generator.choice(of: [1, 1, 1, 2, 5]) { requests += write(connection) }
        case .subscriber, .eventSubscriber:
            if connection.subscriptions.isEmpty || generator.chance(percent: 12) {
                requests += subscription(client, connection)
            } else if generator.chance(percent: 6) {
                requests += unsubscription(client, connection)
            }
        case .tracker:
            let key = someKey(connection)
            if !connection.cache.contains(where: { tracking.copies[$0].value.key == key }) {
                requests += read(key)
            }
        case .inspector: break
        }
        send(requests, client)
        // What was committed is published though its client is gone.
        if client.role == .writer, generator.chance(percent: 2) { disconnect(client) }
    }

    /// Reads a key right after its invalidation, when the write may still be on its way to this node.
    func readAgain(_ key: String, _ client: MessageClient) {
        if !isQuiet, generator.chance(percent: 50) { send(read(key), client) }
    }

    private func someKey(_ connection: MessageClient.Connection) -> String {
        let all = connection.isSharded ? Self.shardedKeys : Self.wholeKeys
        let near = all.filter { !connection.movedKeys.contains($0) }
        return generator.choice(of: near.isEmpty || generator.chance(percent: 15) ? all : near)
    }

    // MARK: Writers

    private func write(_ connection: MessageClient.Connection) -> Requests {
        let key = someKey(connection)
        let first = publications.count
        let isNear = !connection.movedKeys.contains(key)
        guard generator.chance(percent: isNear ? 60 : 20) else {
            let words = publication(beside: key, inTransaction: false, connection)
            return [(words, .write(nil, messages: first..<first + 1))]
        }
        let number = writes.count
        var write = Write(key: key, events: ["append"], messages: first..<first, sent: now)
        var commands = [["APPEND", key, ",\(number)"]]
        if generator.chance(percent: 16) {
            write.key = "\(key.prefix(1))x\(number)"
            write.events = ["set", "expire"]
            commands = [["SET", write.key, "v", "PX", "\(generator.number(in: 20...500))"]]
            if generator.chance(percent: 30) {
                write.events.append("del")
                commands.append(["DEL", write.key])
            }
        } else if generator.chance(percent: 65) {
            // Events of several names make it hard for a run with a gap to fit anywhere.
            let more = generator.below(3)
            commands += [["EXPIRE", key, "100000000"], ["PERSIST", key]].prefix(more)
            write.events += ["expire", "persist"].prefix(more)
            for _ in 0..<generator.choice(of: [0, 1, 1, 2]) {
                commands.append(publication(beside: key, inTransaction: true, connection))
            }
            write.messages = first..<publications.count
        }
        writes.append(write)
        let purpose = MessageClient.Purpose.write(number, messages: write.messages)
        if commands.count == 1 { return [(commands[0], purpose)] }
        if generator.chance(percent: 50) { return transaction(commands, purpose) }
        return [(script(commands, key: write.key), purpose)]
    }

    private func publication(
        beside key: String, inTransaction: Bool, _ connection: MessageClient.Connection
    ) -> [String] {
        let isSharded = connection.isSharded && generator.chance(percent: 25)
        let channel = isSharded ? "{\(key)}s" : generator.choice(of: Self.channels)
        publications.append(
            MessageHistory.Publication(
                channel: channel, connection: connection.number, key: inTransaction ? key : nil,
                sent: now))
        return [isSharded ? "SPUBLISH" : "PUBLISH", channel, "\(publications.count - 1)"]
    }

    private func transaction(_ commands: [[String]], _ purpose: MessageClient.Purpose) -> Requests {
        ([["MULTI"]] + commands).map { ($0, .preparation) } + [(["EXEC"], purpose)]
    }

    /// A script that runs `commands`, and answers as the first one does.
    private func script(_ commands: [[String]], key: String) -> [String] {
        let calls = commands.map { words in
            "redis.call(\(words.map { $0 == key ? "KEYS[1]" : "'\($0)'" }.joined(separator: ",")))"
        }
        return ["EVAL", "local r = \(calls.joined(separator: " ")) return r", "1", key]
    }

    // MARK: Readers

    private func read(_ key: String) -> Requests {
        switch generator.below(6) {
        case 0: transaction([["STRLEN", key]], .read(key: key))
        case 1: [(script([["STRLEN", key]], key: key), .read(key: key))]
        case 2: [(["STRLEN", key], .read(key: key))]
        default: [(["GET", key], .read(key: key))]
        }
    }

    private func subscription(
        _ client: MessageClient, _ connection: MessageClient.Connection
    ) -> Requests {
        let topic = client.role == .subscriber ? messageTopic() : eventTopic(connection)
        guard client.connection?.subscriptions.contains(where: { $0.topic == topic }) == false
        else { return [] }
        client.connection?.subscriptions.append(MessageClient.Subscription(topic: topic))
        return [(["\(topic.letter)SUBSCRIBE", topic.name], .subscribe(topic))]
    }

    private func unsubscription(
        _ client: MessageClient, _ connection: MessageClient.Connection
    ) -> Requests {
        let place = generator.below(connection.subscriptions.count)
        let chosen = connection.subscriptions[place]
        guard chosen.record != nil, !chosen.isEnding else { return [] }
        client.connection?.subscriptions[place].isEnding = true
        return [
            (["\(chosen.topic.letter)UNSUBSCRIBE", chosen.topic.name], .unsubscribe(chosen.topic))
        ]
    }

    private func messageTopic() -> MessageClient.Topic {
        switch generator.below(12) {
        case 0: return .init(letter: "P", name: "c*", prefixes: ["c"])
        case 1: return .init(letter: "P", name: "?[01]", prefixes: ["c0", "c1"])
        case 2..<5:
            let channel = "{\(generator.choice(of: Self.shardedKeys))}s"
            return .init(letter: "S", name: channel, prefixes: [channel])
        default:
            let channel = generator.choice(of: Self.channels)
            return .init(letter: "", name: channel, prefixes: [channel])
        }
    }

    private func eventTopic(_ connection: MessageClient.Connection) -> MessageClient.Topic {
        let reached = connection.listener == .cluster ? ["k"] : isPlainSharded ? ["k", "w"] : ["w"]
        switch generator.below(4) {
        case 0: return .init(letter: "P", name: "__keyspace@*__:*", prefixes: reached)
        case 1: return .init(letter: "P", name: "__keyevent@*__:*", prefixes: reached)
        default:
            let key = someKey(connection)
            let channel = "__keyspace@\(connection.isSharded ? 0 : 1)__:\(key)"
            return .init(letter: "", name: channel, prefixes: [key])
        }
    }
}
