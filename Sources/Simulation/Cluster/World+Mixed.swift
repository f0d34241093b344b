import Workloads

/// What a mixed seed does before and after its faults.
extension World {
    /// Turns the drawn features on, and starts the clients.
    func prepare(_ mixed: MixedWorkload) {
        guard wait(until: { acceptsConfiguration }, "not all nodes have joined") else { return }
        tell(mixed) { mixed.start() }
        guard awaitIdle(mixed) else { return }
        // Every node has the parameters on its disk by then.
        run(until: now + .seconds(2))
        mixed.isWorking = true
    }

    /// Stops the writes, and lifts the memory limits, for which moves may be waiting.
    func quiesce(_ mixed: MixedWorkload) {
        mixed.isWorking = false
        guard awaitIdle(mixed), let memory = plan.memory else { return }
        mixed.tasks = [memory.ampleConfiguration]
        _ = awaitIdle(mixed)
    }

    /// Reads all keys once their TTLs have passed and their last events have arrived, and runs the checkers.
    func judge(_ mixed: MixedWorkload) {
        run(until: now + .seconds(3))
        let settled = now
        mixed.readAllKeys()
        guard awaitIdle(mixed),
            wait(
                until: { mixed.hasConsumedEvents(until: settled) }, "captured events keep arriving")
        else { return }
        var bound = deliveryBound
        // A feed may wait that long for another shard's.
        if plan.hasSpreadKeys { bound.resumption += .seconds(5) }
        bound.shipsCommands = plan.hasSpreadKeys
        tell(mixed) {
            let faults = mixed.judge(bound: bound, settledAt: settled)
            // Without the checkers, nothing has recorded the clock corrections.
            for fault in faults where isJudged { violate(fault) }
        }
    }

    private func awaitIdle(_ mixed: MixedWorkload) -> Bool {
        wait(until: { mixed.isIdle }, "requests still fail or wait: \(mixed.tasks)")
    }
}
