import Keyspace
import Primitives

/// Predicts how many bytes a script will write from its recent runs on this loop. Not replicated: it only delays admission.
///
/// A script is identified by the first argument of its request: its text, its SHA-1 or the name of a function.
package struct ScriptForecast {
    /// Assumed for a script that hasn't run yet.
    private static let worstByteCount = 16 << 20
    private static let slotCount = 512

    /// A direct-mapped cache.
    private var slots = [(hash: UInt64, byteCount: Int)](
        repeating: (0, 0), count: ScriptForecast.slotCount)
    /// What first runs have written lately, so that a client that generates its scripts isn't throttled permanently.
    private var firstRuns: (byteCount: Int, at: Instant)?

    package func byteCount(of script: Span<UInt8>, now: Instant) -> Int {
        let hash = Keyspace.hash(of: script)
        let slot = slots[Self.position(of: hash)]
        return slot.hash == hash ? slot.byteCount : byteCountOfFirstRun(now: now)
    }

    package mutating func record(_ byteCount: Int, of script: Span<UInt8>, now: Instant) {
        let hash = Keyspace.hash(of: script)
        let position = Self.position(of: hash)
        if slots[position].hash == hash {
            slots[position].byteCount = max(byteCount, Self.decayed(slots[position].byteCount))
        } else {
            slots[position] = (hash, byteCount)
            firstRuns = (max(byteCount, Self.decayed(byteCountOfFirstRun(now: now))), now)
        }
    }

    private func byteCountOfFirstRun(now: Instant) -> Int {
        guard let firstRuns, now.milliseconds(since: firstRuns.at) < 1000 else {
            return Self.worstByteCount
        }
        return firstRuns.byteCount
    }

    private static func position(of hash: UInt64) -> Int { Int(hash % UInt64(slotCount)) }

    private static func decayed(_ byteCount: Int) -> Int { byteCount - byteCount / 8 }
}
