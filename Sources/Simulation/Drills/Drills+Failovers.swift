import Primitives
import Workloads

/// Exactly-once forwarding: while a client's own node lives, it gets the replies that it would get without the fault.
extension Drills {
    private enum Fault: CaseIterable {
        case crash
        case hang
        /// The client's node loses its link to a leader that stays. What it has sent may still arrive.
        case brokenLink
        /// The leader hands over, and is leader again when delayed requests arrive.
        case reelection
        /// The leader crashes while the client's node hangs for longer than receipts are kept.
        case expiredReceipts
    }

    private static let delay: UInt64 = .seconds(2)

    /// A pipeline in which each request would notice being repeated or moved, with its replies.
    private static let program: [(command: String, reply: Reply)] = [
        ("SETNX Qflag 2", .integer(0)), ("DEL Qflag", .integer(1)), ("EXISTS Qcount", .integer(0)),
        ("INCR Qcount", .integer(1)),
        ("STRLEN Qtext", .integer(0)), ("APPEND Qtext a", .integer(1)),
        ("EVAL return\tredis.call('INCR',KEYS[1]) 1 Qcount", .integer(2)),
        ("EXISTS Qflag", .integer(0)),
    ]

    func loseLeaderOfRequests() {
        guard let group, let first = leader else { return }
        let node = someNode(otherThan: first)
        let (pipeliner, worker, poller) = (producer + 1, producer + 2, producer + 3)
        for client in [producer, pipeliner, worker, poller] { connect(client, to: node) }
        insist("SET Qflag 1")
        send("BLPOP Qjobs 0", by: worker)
        sleep(.milliseconds(150))
        guard leader == first, let heir = world.otherMember(of: group, than: first) else { return }

        let fault =
            world.random.chance(percent: 4)
            ? Fault.expiredReceipts : world.random.choice(of: Array(Fault.allCases.dropLast()))
        let directions = [[], links(from: first, to: node), links(from: node, to: first)]
        let delayed = world.random.choice(of: directions)
        for link in delayed { world.streams.delay(link.stream, until: world.now + Self.delay) }
        if fault == .brokenLink, delayed.isEmpty, world.random.chance(percent: 70) {
            // The requests arrive between the verdict and its delivery.
            for link in directions[1] {
                world.streams.delay(link.stream, until: world.now + Self.delay)
            }
            for link in directions[2] {
                world.streams.delay(link.stream, until: world.now + Self.delay / 2)
            }
        }
        send("RPUSH Qpolled 1", by: producer)
        send("RPUSH Qjobs 1", by: producer)
        for command in ["LLEN Qpolled", "LPOP Qpolled", "INCR Qpolls"] { send(command, by: poller) }
        for step in Self.program { send(step.command, by: pipeliner) }
        let limit = world.random.choice(of: [2, 10, 60])
        sleep(world.random.time(in: 0...(.milliseconds(limit))))
        inject(fault, into: first, of: group, heir: heir, clientNode: node)

        func expect(_ expected: [Reply], to command: String, of client: Int) -> Reply? {
            guard let reply = reply(to: client) else { return nil }
            if case .error = reply, fault == .expiredReceipts { return nil }
            if !expected.contains(reply) {
                world.violate(
                    "\(fault) in \(key): \(command) was answered \(reply), not \(expected)")
            }
            return reply
        }
        // Behind a request with an unknown outcome, the right replies are unknown too.
        guard Self.program.allSatisfy({ expect([$0.reply], to: $0.command, of: pipeliner) != nil }),
            fault != .expiredReceipts
        else { return }
        let job = Reply.bulk(Array("1".utf8))
        for _ in 0..<2 { _ = expect([.integer(1)], to: "RPUSH", of: producer) }
        _ = expect([.array([.bulk(Array("\(key)jobs".utf8)), job])], to: "BLPOP", of: worker)
        let length = expect([.integer(0), .integer(1)], to: "LLEN", of: poller)
        _ = expect(length == .integer(1) ? [job] : [job, .null], to: "LPOP after LLEN", of: poller)
        for (command, value) in [("INCR Qcount", 3), ("INCR Qpolls", 2), ("LLEN Qjobs", 0)] {
            send(command, by: producer)
            _ = expect([.integer(Int64(value))], to: "the final \(command)", of: producer)
        }
    }

    private func inject(
        _ fault: Fault, into old: Int, of group: GroupID, heir: Int, clientNode node: Int
    ) {
        switch fault {
        case .crash, .expiredReceipts:
            // What is still in its socket buffers is lost.
            for link in links(from: old, to: node) {
                world.streams.abort(link.stream, now: world.now) { world.schedule($0, at: $1) }
            }
            world.crash(old)
            world.scheduleStart(old, after: world.random.time(in: 0...(.seconds(1))))
            guard fault == .expiredReceipts else { break }
            world.nodes[node].isPaused = true
            sleep(.seconds(40))
            world.resume(node)
        case .hang:
            world.nodes[old].isPaused = true
            sleep(world.random.time(in: .milliseconds(200)...(.seconds(2))))
            world.resume(old)
        case .brokenLink:
            for link in links(from: node, to: old) {
                world.close(link.stream, from: .initiator)
                world.linkClosed(world.life(of: node), link.index, link.stream)
            }
        case .reelection:
            world.transfer(group, from: old, to: heir)
            sleep(.seconds(1))
            world.transfer(group, from: heir, to: old)
        }
        sleep(Self.delay + .milliseconds(500))
    }

    /// The links that carry forwarded requests and replies.
    private func links(from node: Int, to peer: Int) -> [(index: Int, stream: StreamID)] {
        (world.nodes[node].process?.links ?? []).enumerated().compactMap { index, link in
            link.peerIndex == peer && link.kind == .bulk ? link.stream.map { (index, $0) } : nil
        }
    }
}
