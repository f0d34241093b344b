import Journal
import Primitives

/// Corrupts what leaders read from their WAL for followers. The files stay intact, so this can accompany any other fault.
struct LogReadFaults {
    private var generator: SeededGenerator
    /// Where all reads fail, followers depend on snapshots.
    private let percent: Int
    /// Valid batches from elsewhere, as a file holds them that was recycled after it was opened.
    private var lastRead: [UInt8] = []

    init(seed: UInt64) {
        generator = SeededGenerator(seed: seed ^ 0x5741_4C00)
        percent = generator.choice(of: [0, 20, 100, 100])
    }

    /// For how long a read waits, while the WAL continues and may recycle its file.
    mutating func stall() -> UInt64? {
        generator.chance(percent: 30) ? generator.time(in: .milliseconds(100)...(.seconds(3))) : nil
    }

    mutating func apply(to outcome: SnapshotOutcome) -> SnapshotOutcome {
        defer { if case .bytes(let bytes?) = outcome { lastRead = bytes } }
        guard case .bytes(var bytes?) = outcome, !bytes.isEmpty, generator.chance(percent: percent)
        else { return outcome }
        let offset = generator.below(bytes.count)
        switch percent < 100 ? generator.below(4) : nil {
        case 0: bytes[offset] ^= 1 << generator.below(8)
        case 1: bytes.removeSubrange(offset...)
        case 2: bytes = lastRead
        default: return .bytes(nil)
        }
        return .bytes(bytes)
    }
}
