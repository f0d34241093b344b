import Expectations
import Synchronization
import Testing

/// These tests use the macros, so that they don't depend on the functions that they test.
@Suite("Expectations") struct ExpectationsTests {
    @Test("each relation fails exactly when it is false", arguments: [1, 2, 3])
    func relations(value: Int) {
        #expect(issues { expect(value == 2) }.isEmpty == (value == 2))
        #expect(issues { expect(value, equals: 2) }.isEmpty == (value == 2))
        #expect(issues { expect(value, differsFrom: 2) }.isEmpty == (value != 2))
        #expect(issues { expect(value, below: 2) }.isEmpty == (value < 2))
        #expect(issues { expect(value, atMost: 2) }.isEmpty == (value <= 2))
        #expect(issues { expect(value, above: 2) }.isEmpty == (value > 2))
        #expect(issues { expect(value, atLeast: 2) }.isEmpty == (value >= 2))
        #expect(issues { expectNil(value == 2 ? nil : value) }.isEmpty == (value == 2))
    }

    @Test("a failure shows the call, the values and the comment at the call's location")
    func message() throws {
        let (reply, line) = ("PONG", #line + 2)
        let found = issues {
            expect(
                reply, equals: "OK", "after a restart")
        }
        let issue = try #require(found.first)
        #expect(
            issue.comments.map(\.rawValue) == [
                #"expect( reply, equals: "OK", "after a restart") → "PONG" is not "OK""#
                    + "\nafter a restart"
            ])
        #expect(issue.sourceLocation?.line == line && issue.sourceLocation?.fileID == #fileID)
    }

    @Test("a failed requirement is one issue, and ends the test") func requirements() throws {
        #expect(try require(Int("7")) == 7)
        try require(true)
        var hasContinued = false
        let missing = issues {
            try require(Int("seven"))
            hasContinued = true
        }
        let unmet = issues {
            try require(false)
            hasContinued = true
        }
        #expect(missing.count == 1 && unmet.count == 1 && !hasContinued)
    }

    private func issues(of body: () throws -> Void) -> [Issue] {
        let found = Mutex<[Issue]>([])
        try? withKnownIssue(isIntermittent: true) {
            try body()
        } matching: { issue in
            found.withLock { $0.append(issue) }
            return true
        }
        return found.withLock { $0 }
    }
}
