import EventLoop
import Expectations
import Primitives
import Testing

@testable import Runtime

@Suite("The recorded election timeout") struct PromiseFileTests {
    @Test("only the first start with a lower timeout waits, for at least the difference")
    func lowered() throws {
        let directory = try TemporaryDirectory()
        var warnings: [String] = []
        let start = SystemClock.sinceBoot()
        for timeout in [300, 500, 300, 300] {
            let promise = PromiseFile(directory: directory.path).renew(milliseconds: timeout) {
                warnings.append($0)
            }
            expect(promise, equals: timeout)
        }
        expect(warnings.count == 1 && warnings[0].contains("lowered from 500 ms"))
        expect(SystemClock.sinceBoot().milliseconds(since: start), atLeast: 200)
    }

    @Test("a promise that can't be recorded isn't made") func unwritable() throws {
        let directory = try TemporaryDirectory()
        expect(
            PromiseFile(directory: directory.path + "/missing").renew(milliseconds: 3000) { _ in },
            equals: 50)
    }
}
