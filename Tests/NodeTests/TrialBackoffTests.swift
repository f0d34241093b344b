import Expectations
import Primitives
import Testing

@testable import ShardState

@Suite("Which scripts get a trial run") struct TrialBackoffTests {
    private let writer = ScriptKey([UInt8]("writer".utf8).span)
    private let poller = ScriptKey([UInt8]("poller".utf8).span)

    /// How many of the calls get a trial, if all trials fail.
    private func trialCount(of callCount: Int, _ backoff: inout TrialBackoff) -> Int {
        (0..<callCount).count { _ in
            guard backoff.admits(writer, now: .zero) else { return false }
            backoff.noteFailure(of: writer, now: .zero)
            return true
        }
    }

    @Test("a script that always writes seldom runs twice, and others are unaffected") func writes()
    {
        var backoff = TrialBackoff()
        let count = trialCount(of: 100 * TrialBackoff.longestSkip, &backoff)
        expect((100...110).contains(count))
        let isAdmitted = backoff.admits(poller, now: .zero)
        expect(isAdmitted)
    }

    @Test("a pause earns a trial, and a success ends the backoff") func recovers() {
        var backoff = TrialBackoff()
        _ = trialCount(of: 1000, &backoff)
        let later = Instant.zero.advanced(milliseconds: TrialBackoff.retryMilliseconds)
        let admissions = [backoff.admits(writer, now: .zero), backoff.admits(writer, now: later)]
        expect(admissions, equals: [false, true])
        backoff.noteSuccess(of: writer)
        let count = trialCount(of: 2, &backoff)
        expect(count, equals: 2)
    }
}
