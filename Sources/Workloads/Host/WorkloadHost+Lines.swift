private let lineLength = 3

/// Clients that wait for the entries of a stream, long after the last fault: then each must be served at once, and
/// the consumers of a group in the order in which they came.
extension WorkloadHost {
    /// Has clients wait in line for one stream, one group and one list, if there are any.
    ///
    /// - Returns: How many lines were judged.
    package func checkLines() -> Int {
        [PartitionKind.stream, .group].count { kind in
            guard isFaultless,
                let partition = workload.partitions.lastIndex(where: { $0.kind == kind })
            else { return false }
            return checkLine(for: partition, isGroup: kind == .group)
        } + (checkListLine() ? 1 : 0)
    }

    private func checkLine(for partition: Int, isGroup: Bool) -> Bool {
        let clients = (0...lineLength).map { workload.client(of: partition, $0) }
        let attempt = { (operation: StreamOperation, client: Int) in
            self.attempt(.stream(operation), partition: partition, client: client)
        }
        if isGroup {
            attempt(.createGroup, clients[0])
            guard waitForIdle() else { return false }
        }
        // From now on each knows the way, and nothing is left to take.
        for client in clients {
            attempt(
                isGroup
                    ? .take(consumer: client, count: 1_000, milliseconds: nil)
                    : .range(key: 0, isReversed: false), client)
        }
        guard waitForIdle() else { return false }
        let before = leaderships()
        let start = workload.partitions[partition].history.count
        for client in clients.dropLast() {
            attempt(
                isGroup
                    ? .take(consumer: client, count: 1, milliseconds: 4_000)
                    : .read([StreamPosition(key: 0, last: nil)], milliseconds: 4_000), client)
            run(until: now + bounds.spacing)
        }
        // All readers are served by one entry.
        for number in 0..<(isGroup ? lineLength : 1) {
            attempt(.add(key: 0, value: .ascii("last\(number)")), clients[lineLength])
        }
        // With another leader the line begins anew, in any order.
        guard waitForIdle(), before == leaderships() else { return false }
        judge(workload.partitions[partition].history[start...], of: partition, isGroup: isGroup)
        return true
    }

    private func judge(_ history: ArraySlice<HistoryEntry>, of partition: Int, isGroup: Bool) {
        let answered = history.filter(\.isKnown)
        let waiting = answered.filter { $0.operation.waitMilliseconds != nil }
        let added = answered.filter { $0.operation.waitMilliseconds == nil }
        for (place, entry) in waiting.enumerated() {
            guard let awaited = added.dropFirst(isGroup ? place : 0).first,
                case .bulk(let id)? = awaited.reply,
                entry.reply?.shownEntries.first?.id == EntryID(id),
                entry.returned <= awaited.returned + bounds.waiting
            else {
                return violate(
                    "number \(place + 1) of a line of clients was not served in its turn",
                    partition: partition, history)
            }
        }
    }
}
