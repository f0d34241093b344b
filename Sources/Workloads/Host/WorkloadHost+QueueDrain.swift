/// What is left in work queues, long after the last fault: whoever goes on asking gets all of it, as soon as it is due.
extension WorkloadHost {
    /// Has a client of each work queue take and acknowledge entries until none is left.
    ///
    /// - Parameter limit: Only so many of the newest queues are drained.
    package func drainQueues(atMost limit: Int = .max) {
        let queues = workload.partitions.indices.filter {
            [.queue, .sharded].contains(workload.partitions[$0].kind)
        }
        for partition in queues.suffix(limit) where isFaultless { drain(partition) }
    }

    /// Sends again what may have made or deleted sharded streams in part, as clients have to: until then nobody can read them.
    ///
    /// - Parameter partitions: Their numbers, and they with all that clients saw of them.
    package func finishShardedStreams(_ partitions: [(number: Int, partition: Partition)]) {
        let unfinished = partitions.filter { $0.partition.isPerhapsUnfinished }
        let steps: [(ShardedOperation, [(number: Int, partition: Partition)])] = [
            (.delete, unfinished.filter { $0.partition.isPartlyDeleted }),
            (.queue(.set(hasRate: false)), unfinished),
        ]
        for (operation, some) in steps {
            var open = some.map(\.number)
            // A client may find only now that it has lost its connection.
            for _ in 0..<5 where !open.isEmpty {
                for number in open {
                    attempt(
                        .sharded(operation), partition: number,
                        client: workload.client(of: number, number))
                }
                guard waitForIdle() else { return }
                open.removeAll {
                    workload.partitions[$0].history.last.map { $0.isKnown || $0.isRefused } ?? true
                }
            }
        }
    }

    private func drain(_ partition: Int) {
        let isSharded = workload.partitions[partition].kind == .sharded
        let client = workload.client(of: partition, 0)
        let attempt = { (operation: Operation) -> HistoryEntry? in
            self.attempt(operation, partition: partition, client: client)
            guard self.waitForIdle() else { return nil }
            let last = self.workload.partitions[partition].history.last
            return last?.isKnown ?? false ? last : nil
        }
        let ask = { (operation: QueueOperation) in
            attempt(isSharded ? .sharded(.queue(operation)) : .queue(operation))
        }
        if workload.partitions[partition].isPartlyDeleted {
            guard attempt(.sharded(.delete)) != nil else { return }
        }
        let hasRate = workload.partitions[partition].hasRate
        guard ask(.set(hasRate: hasRate)) != nil else { return }
        // No entry waits longer for its consumer's time, for its own, and for a leader whose clock is late.
        let longestWait =
            QueueLimits.acknowledgementTime + QueueLimits.longestBackoff * 9 / 8
            + Int(bounds.waiting / .milliseconds(1))
        // Twice the time: when it is over, a client gets even what it was not woken for.
        let take = QueueOperation.take(
            consumer: client, count: 100, milliseconds: 2 * longestWait)
        var (isServed, isFirst) = (true, true)
        while let left = ask(.range)?.reply?.queueEntries,
            !(isSharded ? unacknowledged(left, partition) : left).isEmpty
        {
            guard isServed else { return violate("nobody gets what is left", partition) }
            guard let taken = ask(take) else { return }
            var ids = taken.reply?.queueEntries.map(\.id) ?? []
            isServed = !ids.isEmpty
            if isServed, taken.returned - taken.invoked > .milliseconds(longestWait) {
                return violate("a client was not woken", partition)
            }
            // One comes back, so that the client waits for it.
            if isFirst, let id = ids.popLast() { _ = ask(.giveBack(id, .silent)) }
            isFirst = false
            if !ids.isEmpty { _ = ask(.acknowledge(ids)) }
        }
    }

    /// A sharded stream keeps what is done.
    private func unacknowledged(_ entries: [QueueEntry], _ partition: Int) -> [QueueEntry] {
        var left = entries
        for attempt in workload.partitions[partition].history {
            guard case .acknowledge(let ids)? = attempt.operation.ofQueue else { continue }
            left.removeAll { ids.contains($0.id) }
        }
        return left
    }

    private func violate(_ fault: String, _ partition: Int) {
        violate(fault, partition: partition, workload.partitions[partition].history)
    }
}
