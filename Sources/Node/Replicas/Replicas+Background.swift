import Keyspace
import Primitives

/// Background work: no client waits for it, and it is too much for one turn. Each turn does a slice.
extension Replicas {
    /// Asks for another turn if there is such work.
    mutating func postBackgroundTurn(using services: inout LoopServices) {
        defer { changedShards.removeAll(keepingCapacity: true) }
        guard !isBackgroundTurnDue, !isStopping else { return }
        if mayHaveBackgroundWork {
            mayHaveBackgroundWork = hasBackgroundWork
            guard mayHaveBackgroundWork else { return }
        } else {
            guard
                canContinueSnapshot || changedShards.contains(where: { hasBackgroundWork(of: $0) })
            else { return }
        }
        isBackgroundTurnDue = true
        services.outbox.post(.continueInBackground, to: .loop(services.settings.loopIndex))
    }

    private var hasBackgroundWork: Bool {
        canContinueSnapshot || shards.indices.contains { hasBackgroundWork(of: $0) }
    }

    func hasBackgroundWork(of index: ShardIndex) -> Bool {
        guard let machine = shards[index].machine else { return false }
        return machine.isLoading || machine.hasGarbage || shards[index].check.digest != nil
    }

    /// Does a slice of each kind of work.
    mutating func continueInBackground(using services: inout LoopServices) {
        isBackgroundTurnDue = false
        mayHaveBackgroundWork = true
        if hasFailed { return }
        continueSnapshot(using: &services)
        continueStateCheck(using: &services)
        if let index = shards.indices.first(where: { shards[$0].machine?.hasGarbage == true }) {
            shards[index].ownedMachine.freeSome(limit: freedAtOnceCount)
        }
        if let index = shards.indices.first(where: { shards[$0].machine?.isLoading == true }) {
            load(index, using: &services)
        }
    }

    /// Loads the next part of the snapshot that the shard had when the node started.
    private mutating func load(_ index: ShardIndex, using services: inout LoopServices) {
        do throws(DecodingFailure) {
            try shards[index].ownedMachine.load()
            shards[index].ownedMachine.setSnapshotTime(shards[index].appliedStamp)
            if shards[index].isReady { indexSlots(by: services.cluster) }
        } catch {
            hasFailed = true
            services.outbox.add(
                .stop(
                    .unusable(
                        "the snapshot of group \(shards[index].group) can't be read: \(error.what) at byte \(error.offset)"
                    )))
        }
    }
}

/// Keys and fields that one turn frees.
private let freedAtOnceCount = 1000
