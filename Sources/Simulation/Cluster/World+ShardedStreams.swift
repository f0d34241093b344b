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
}
