import Primitives

/// Draws when the replicas of a run hand requests to worker threads, and how long those take.
struct VirtualWorkers {
    private var generator: SeededGenerator
    /// Most runs keep the default, so that the fast paths are tested as well.
    let variesThreshold: Bool
    /// In some runs, so small that scripts often wait for a grant.
    let scriptAllowance: Int?
    /// The duration of every job while a drill sets it.
    var fixedDuration: UInt64?

    init(seed: UInt64) {
        generator = SeededGenerator(seed: ~seed)
        variesThreshold = seed % 4 == 0
        scriptAllowance = seed % 16 == 12 && seed < 1_000_000 ? [2, 128, 512][Int(seed % 3)] : nil
    }

    /// The ``LoopSettings/inlineWork`` of a loop that starts; `nil` for the default.
    mutating func drawInlineWork() -> Int? {
        variesThreshold ? generator.choice(of: [0, 1_000, 3_000, 8_000, 30_000, nil]) : nil
    }

    /// In nanoseconds. Among other faults, a few jobs last through elections and snapshot transfers.
    mutating func drawDuration(isCalm: Bool) -> UInt64 {
        if let fixedDuration { return fixedDuration }
        let isLong = !isCalm && generator.below(300) == 0
        return generator.time(in: 0...(isLong ? .milliseconds(1_500) : .microseconds(200)))
    }
}
