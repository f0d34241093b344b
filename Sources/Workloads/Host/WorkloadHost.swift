/// Where a workload runs: in the virtual world, or on real connections in real time.
package protocol WorkloadHost: AnyObject {
    var workload: Workload { get set }
    /// In nanoseconds, by a clock that never jumps.
    var now: UInt64 { get }
    /// How long things may take when nothing is wrong any more.
    var bounds: ServingBounds { get }
    /// Whether nothing was found that is wrong.
    var isFaultless: Bool { get }

    /// Does what a client asks for.
    func perform(_ effect: Workload.Effect)
    /// Lets time pass, and the clients work.
    func run(until time: UInt64)
    /// Something that is the same later only if no shard has got another leader since.
    func leaderships() -> [UInt64]
    func violate(_ violation: WorkloadViolation)
}

/// How long things may take long after the last fault.
package struct ServingBounds: Sendable {
    /// An operation, from its first attempt to its reply.
    package var operation: UInt64
    /// What a client waits for, from when it can be had until the client has it.
    package var waiting: UInt64
    /// How long after another a client gets in line behind it: longer than a node may hold its request up.
    package var spacing: UInt64

    package init(operation: UInt64, waiting: UInt64, spacing: UInt64) {
        self.operation = operation
        self.waiting = waiting
        self.spacing = spacing
    }
}

extension WorkloadHost {
    /// Tells the workload something, and does what follows from it.
    package func withWorkload(
        _ body: (inout Workload, UInt64, inout [Workload.Effect]) -> Void
    ) {
        var effects: [Workload.Effect] = []
        let time = now
        body(&workload, time, &effects)
        for effect in effects { perform(effect) }
    }

    /// Begins nothing new, and waits until all that was begun is answered.
    ///
    /// - Returns: Whether it was, with nothing violated.
    package func waitForIdle() -> Bool {
        workload.pace = .quiet
        let limit = now + .seconds(20)
        while !workload.isIdle, isFaultless {
            guard now < limit else {
                violate(
                    WorkloadViolation(
                        text: "clients wait for replies 20 seconds after the last fault"))
                return false
            }
            run(until: now + .milliseconds(100))
        }
        return isFaultless
    }

    /// Has a client try one operation.
    package func attempt(_ operation: Operation, partition: Int, client: Int) {
        withWorkload { workload, now, effects in
            workload.attempt(
                operation, partition: partition, client: client, patience: bounds.operation,
                now: now, into: &effects)
        }
    }

    func violate(_ text: String, partition: Int, _ history: some Sequence<HistoryEntry>) {
        violate(
            WorkloadViolation(
                text: text, partition: partition, kind: workload.partitions[partition].kind,
                history: Array(history)))
    }
}
