import Journal
import Primitives

/// Damages what leaders read from their WAL for followers. The files stay intact, so this can accompany any other fault.
struct LogReadFaults {
    private var generator: SeededGenerator
    /// Where all reads fail, followers depend on snapshots.
    private let percent: Int

    init(seed: UInt64) {
        generator = SeededGenerator(seed: seed ^ 0x5741_4C00)
        percent = generator.choice(of: [0, 20, 100, 100])
    }

    mutating func apply(to outcome: SnapshotOutcome) -> SnapshotOutcome {
        guard case .bytes(var bytes?) = outcome, !bytes.isEmpty, generator.chance(percent: percent)
        else { return outcome }
        let offset = generator.below(bytes.count)
        switch percent < 100 ? generator.below(3) : nil {
        case 0: bytes[offset] ^= 1 << generator.below(8)
        case 1: bytes.removeSubrange(offset...)
        default: return .bytes(nil)
        }
        return .bytes(bytes)
    }
}
