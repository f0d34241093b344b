/// The first owner's number: greater than those of all others, and able to live with one more holder.
private let reader = 4_000_001
/// It must be alone.
private let writer = 4_000_004
private let (secondReader, lateReader) = (4_000_005, 4_000_009)
private let milliseconds = 300

/// Clients that wait for a lock, long after the last fault: nobody may pass them, and each gets it in its turn.
extension WorkloadHost {
    /// Has clients wait in line for a lock, if there is any.
    ///
    /// - Returns: Whether the line was judged.
    package func checkLockLine() -> Bool {
        guard isFaultless,
            let partition = workload.partitions.lastIndex(where: { $0.kind == .lock })
        else { return false }
        let clients = (0..<4).map { workload.client(of: partition, $0) }
        let attempt = { (operation: Operation, client: Int) in
            self.attempt(operation, partition: partition, client: client)
        }
        // From now on each knows the way, and nobody holds the lock.
        for client in clients { attempt(.lock(.info), client) }
        guard waitForIdle() else { return false }
        let before = leaderships()
        let start = workload.partitions[partition].history.count
        attempt(.delete(keys: [0]), clients[0])
        guard waitForIdle() else { return false }
        attempt(acquire(reader, for: 20_000, wait: nil), clients[0])
        guard waitForIdle() else { return false }
        for (owner, client) in [(writer, clients[1]), (secondReader, clients[2])] {
            attempt(acquire(owner, for: milliseconds, wait: 4_000), client)
            run(until: now + bounds.spacing)
        }
        // It could join the first one, but not before the writer.
        attempt(acquire(lateReader, for: milliseconds, wait: nil), clients[3])
        run(until: now + bounds.spacing)
        attempt(.lock(.release(owner: reader)), clients[0])
        // With another leader the line begins anew, in any order.
        guard waitForIdle(), before == leaderships() else { return false }
        judge(workload.partitions[partition].history[start...], of: partition)
        return true
    }

    private func acquire(_ owner: Int, for milliseconds: Int, wait: Int?) -> Operation {
        .lock(.acquire(owner: owner, milliseconds: milliseconds, waitMilliseconds: wait))
    }

    private func judge(_ history: ArraySlice<HistoryEntry>, of partition: Int) {
        let entry = { (owner: Int, isRelease: Bool) in
            history.first { entry in
                switch entry.operation {
                case .lock(.acquire(owner, _, _)): !isRelease && entry.isKnown
                case .lock(.release(owner)): isRelease && entry.isKnown
                default: false
                }
            }
        }
        guard let released = entry(reader, true), let first = entry(writer, false),
            let second = entry(secondReader, false), let late = entry(lateReader, false)
        else { return }
        let span = UInt64(milliseconds) * 1_000_000
        guard case .integer(let token)? = first.reply, case .integer(let next)? = second.reply,
            token < next, late.reply == .null,
            first.returned <= released.returned + bounds.waiting,
            second.returned <= first.returned + span + bounds.waiting
        else {
            return violate(
                "a line of clients did not get the lock in its order", partition: partition,
                history)
        }
    }
}
