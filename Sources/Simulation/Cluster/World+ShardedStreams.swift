import Workloads

extension World {
    /// Repeats `STREAM.SET` for each sharded stream whose creation or deletion a power failure may have partly undone.
    ///
    /// Such a stream refuses requests until then, as after `-UNCERTAIN`. The clients saw a success, so they repeat it only by chance.
    func repeatRevokedStreamSetup() {
        let setup = Operation.sharded(.queue(.set(hasRate: false)))
        for (number, partition) in workload.partitions.enumerated() {
            let changes = partition.history
                .filter { $0.operation == setup || $0.operation == .sharded(.delete) }
                .map(weakened)
            guard let revokedAt = changes.compactMap({ $0.revoked?.returned }).max(),
                !changes.contains(where: { $0.isKnown && $0.invoked > revokedAt })
            else { continue }
            attempt(setup, partition: number, client: workload.client(of: number, 0))
            guard waitForIdle() else { return }
        }
    }

    /// Deletes each key of which a random request may have made half a sharded stream, as its client would have to.
    func deleteHalfMadeStreams() {
        for (number, partition) in workload.partitions.enumerated() {
            for entry in partition.history where !entry.isKnown {
                guard case .any(let words) = entry.operation, words.contains(.ascii("PARTITIONS")),
                    partition.names.contains(words[1])
                else { continue }
                attempt(
                    .any([.ascii("DEL"), words[1]]), partition: number,
                    client: workload.client(of: number, 0))
                guard waitForIdle() else { return }
            }
        }
    }
}
