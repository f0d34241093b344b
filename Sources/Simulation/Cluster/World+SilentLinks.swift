import Journal
import NodeProtocol

/// Connections that stay open and bring nothing for a while. TCP does that where packets get lost: it waits twice as long
/// after each one.
extension World {
    /// Some connections between nodes fall silent, while others of the same pair go on.
    func silenceSomeLinks() {
        let share = random.choice(of: [30, 60, 100])
        for id in links(of: random.chance(percent: 70) ? .consensus : .bulk)
        where random.chance(percent: share) {
            streams.delay(id, until: now + outage())
        }
    }

    /// Gives up the replica that a snapshot is for, and keeps all of its sender away until the node has a new one. The
    /// connection with the snapshot recovers first.
    func delaySnapshot(_ name: String, from sender: Int) {
        guard let receiver = receiverOfLateSnapshot, receiver != sender, mayLose,
            !nodes[receiver].isPaused, case .snapshot(let group, _)? = WALFile(name: name),
            let replica = someReplica(on: receiver, where: { $0.group == group })
        else { return }
        receiverOfLateSnapshot = nil
        let arrival = now + random.time(in: .milliseconds(300)...(.seconds(2)))
        let end = arrival + .milliseconds(500)
        for link in nodes[sender].process?.links ?? [] where link.peerIndex == receiver {
            guard let id = link.stream else { continue }
            streams.delay(id, until: link.kind == .bulk ? arrival : end)
        }
        nodes[sender].datagramsLostUntil[receiver] = end
        quarantine([replica])
    }

    /// While nothing else is wrong, a write must not wait for silent links.
    func checkWriteBesideSilentLinks() {
        guard plan.endsWithSilentLinks, violations.isEmpty,
            let partition = workload.partitions.firstIndex(where: { $0.kind == .register })
        else { return }
        trace.record(.fault, at: now, host: 0, text: "all links for Raft fall silent")
        let end = now + .seconds(5)
        for id in links(of: .consensus) { streams.delay(id, until: end) }
        let doneCount = workload.counts.done
        while workload.counts.done == doneCount, now < end {
            attempt(
                .set(key: 0, value: .ascii("at\(now)")), partition: partition,
                client: workload.client(of: partition, 0))
            guard waitForIdle() else { return }
        }
        marks[.writesBesideSilentLinks] += 1
        if now >= end { violate("no write is done while links are silent and datagrams arrive") }
    }

    private func links(of kind: LinkKind) -> [StreamID] {
        nodes.flatMap { $0.process?.links ?? [] }.filter { $0.kind == kind }.compactMap(\.stream)
    }
}
