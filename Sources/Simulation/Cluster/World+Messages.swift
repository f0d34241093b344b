import Primitives
import Workloads

/// The run of a seed that is about messages: calm, single failovers, faults, and calm again. In calm, leaders hand over.
extension World {
    /// The clients of ``MessageWorkload``, if `client` is one of them.
    func messages(of client: Int) -> MessageWorkload? {
        client < baseClientCount ? nil : messages
    }

    /// Runs from the bootstrap to the end, and judges.
    func live(with messages: MessageWorkload) {
        guard wait(until: { acceptsConfiguration }, "not all nodes have joined"),
            inspect([["CONFIG", "SET", "notify-keyspace-events", "KEA"]], messages) != nil
        else { return }
        run(until: now + .seconds(1))
        tell(messages) { messages.start { $0 != .inspector } }
        calm(messages) {
            handOver(count: 6)
            if plan.isAboutSplits { split(count: 3) }
        }

        for _ in 0..<2 { failOver(messages) }
        if plan.seed.isMultiple(of: 5) { outlastResumption() }

        beginTrouble()
        run(until: now + SimulationPlan.messageTroubleDuration)
        heal()
        run(until: now + Simulation.healingBound)
        guard wait(until: { isWhole }, "replicas are still on their way: \(movesText)") else {
            return
        }
        // Who has waited for a node that just left has given it up by then.
        run(until: now + deliveryBound.inTrouble)

        var values: [Reply]?
        calm(messages) {
            handOver(count: 3)
            messages.isQuiet = true
            workload.pace = .quiet
            guard wait(until: { messages.isIdle }, "writers wait for replies") else { return }
            run(until: now + .seconds(1))
            settledAt = now
            let keys = MessageWorkload.shardedKeys + MessageWorkload.wholeKeys
            values = inspect(keys.map { ["GET", $0] }, messages)
            // Each subscriber sends another `PING`.
            run(until: max(now, settledAt + .seconds(1)))
        }
        guard isJudged, let values, violations.isEmpty else { return }
        let found = messages.judge(
            values: allowedLosses.isEmpty ? values.compactMap(\.text) : nil, bound: deliveryBound,
            settledAt: settledAt, allowedLosses: allowedLosses)
        for fault in found { violate(fault) }
        messages.markLeaderChanges(leaderChangeTimes)
    }

    /// The replies to `requests`, each of which is tried until it succeeds.
    private func inspect(_ requests: [[String]], _ messages: MessageWorkload) -> [Reply]? {
        (messages.inspections, messages.inspected) = (requests, [])
        tell(messages) { messages.start { $0 == .inspector } }
        let isDone = wait(until: { messages.inspections.isEmpty }, "one of \(requests) still fails")
        return isDone ? messages.inspected : nil
    }

    private func calm(_ messages: MessageWorkload, during body: () -> Void) {
        let start = now
        trace.record(.fault, at: now, host: 0, text: "calm begins")
        messages.isCalm = true
        body()
        messages.isCalm = false
        trace.record(.fault, at: now, host: 0, text: "calm ends")
        deliveryBound.calms.append(start...now)
    }

    private func handOver(count: Int) {
        messages?.burstUntil = now + UInt64(count) * .milliseconds(400)
        for _ in 0..<count {
            run(until: now + .milliseconds(200))
            let group = random.choice(of: metadata.shards.keys)
            if let leader = leaders[group], let target = otherMember(of: group, than: leader.node) {
                transfer(group, from: leader.node, to: target)
            }
            run(until: now + .milliseconds(200))
        }
    }

    /// Crashes, pauses or isolates one node, preferably while it relays a message.
    private func failOver(_ messages: MessageWorkload) {
        guard wait(until: { isWhole }, "replicas are still on their way: \(movesText)"),
            leaderStatuses.values.allSatisfy({ $0.configuration.voters.count >= 3 })
        else { return }
        let (latest, outage) = (now + .milliseconds(500), UInt64.milliseconds(1_500))
        messages.burstUntil = latest + outage
        var relaying: Int?
        for time in stride(from: now, to: latest, by: 200_000) where relaying == nil {
            run(until: time)
            relaying = nodes.firstIndex {
                $0.process?.loops.contains { $0.core.owesMessages } == true
            }
        }
        let node = random.chance(percent: 70) ? relaying ?? someNode() : someNode()
        trace.record(.fault, at: now, host: node, text: "single failover")
        messages.failingNode = node
        switch random.below(3) {
        case 0: pause(node, for: outage)
        case 1: isolate(node, for: outage)
        default:
            crash(node)
            scheduleStart(node, after: outage)
        }
        run(until: now + 2 * outage)
        messages.failingNode = nil
    }

    /// Isolates a node for so long that its feeds give up, which no random fault does.
    private func outlastResumption() {
        let outage = deliveryBound.inTrouble + deliveryBound.resumption
        isolate(someNode(), for: outage)
        run(until: now + outage + .seconds(2))
    }

    private func split(count: Int) {
        messages?.burstUntil = now + UInt64(count) * .milliseconds(800)
        for _ in 0..<count {
            beginSplit(meeting: .none)
            run(until: now + .milliseconds(800))
        }
    }

    /// When the shard of a channel or key got another leader.
    private func leaderChangeTimes(_ subject: String) -> [UInt64] {
        let name = [UInt8].ascii(subject)
        let wholeSlot = subject.hasPrefix("w") ? DatabaseID.whole(1).slot : nil
        let shard = metadata.slotTable.range(of: wholeSlot ?? SlotID(key: name.span))?.shard
        return leaderChanges.filter { $0.group == shard }.map(\.time)
    }
}
