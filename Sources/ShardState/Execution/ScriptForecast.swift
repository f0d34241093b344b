import Primitives

/// Predicts how many bytes a script will write from its recent runs on this loop. Not replicated: it only delays admission.
package struct ScriptForecast {
    /// Assumed for a script that hasn't run yet.
    private static let worstByteCount = 16 << 20

    private var byteCounts = ScriptCache<Int>()
    /// What first runs have written lately, so that a client that generates its scripts isn't throttled permanently.
    private var firstRuns: (byteCount: Int, at: Instant)?

    package func byteCount(of script: Span<UInt8>, now: Instant) -> Int {
        byteCounts[ScriptKey(script)] ?? byteCountOfFirstRun(now: now)
    }

    package mutating func record(_ byteCount: Int, of script: Span<UInt8>, now: Instant) {
        let key = ScriptKey(script)
        if let former = byteCounts[key] {
            byteCounts.store(max(byteCount, Self.decayed(former)), for: key)
        } else {
            byteCounts.store(byteCount, for: key)
            firstRuns = (max(byteCount, Self.decayed(byteCountOfFirstRun(now: now))), now)
        }
    }

    private func byteCountOfFirstRun(now: Instant) -> Int {
        guard let firstRuns, now.milliseconds(since: firstRuns.at) < 1000 else {
            return Self.worstByteCount
        }
        return firstRuns.byteCount
    }

    private static func decayed(_ byteCount: Int) -> Int { byteCount - byteCount / 8 }
}
