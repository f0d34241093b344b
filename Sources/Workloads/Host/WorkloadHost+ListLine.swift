extension WorkloadHost {
    /// Has clients wait in line for the elements of a list, long after the last fault. Each must be served at once, in the order in
    /// which they came.
    ///
    /// - Returns: Whether a line was judged.
    func checkListLine() -> Bool {
        guard isFaultless,
            let partition = workload.partitions.lastIndex(where: { $0.kind == .list })
        else { return false }
        let clients = (0...3).map { workload.client(of: partition, $0) }
        // From now on each knows the way, and nothing is left to take.
        for client in clients {
            attempt(.collection(.range(key: 0)), partition: partition, client: client)
        }
        guard waitForIdle() else { return false }
        attempt(.delete(keys: [0]), partition: partition, client: clients[3])
        guard waitForIdle() else { return false }
        let before = leaderships()
        let start = workload.partitions[partition].history.count
        for client in clients.dropLast() {
            attempt(
                .collection(.awaitElement(keys: [0], milliseconds: 4_000)), partition: partition,
                client: client)
            run(until: now + bounds.spacing)
        }
        let values = (0..<3).map { [UInt8].ascii("last\($0)") }
        for value in values {
            attempt(
                .collection(.push(key: 0, value: value)), partition: partition, client: clients[3])
        }
        // With another leader the line begins anew, in any order.
        guard waitForIdle(), before == leaderships() else { return false }
        let history = workload.partitions[partition].history[start...].filter(\.isKnown)
        guard history.count == 6 else { return false }
        for (place, value) in values.enumerated()
        where history[place].reply?.shows(value) != true
            || history[place].returned > history[place + 3].returned + bounds.waiting
        {
            violate(
                "number \(place + 1) of a line of clients was not served in its turn",
                partition: partition, history)
        }
        return true
    }
}
