import Expectations
import Primitives
import Testing
import Topology

@Suite("The starts that a folder has kept") struct StartHistoryTests {
    private static func history(_ numbers: [UInt64]) -> StartHistory {
        var history = StartHistory()
        for number in numbers { history.begin(number) }
        return history
    }

    @Test("tell the folder from an old copy of it") func oldCopy() {
        var directory = Self.history([1, 2])
        var copy = directory
        directory.begin(3)
        let known = directory.latest
        directory.begin(4)
        expect(directory.contains(known))
        copy.begin(9)
        expect(!copy.contains(known), "another third start")
        copy.begin(10)
        expect(!copy.contains(known))
    }

    @Test("tell it from a copy that was made while the process ran") func copyOfRunning() {
        var directory = Self.history([1])
        directory.countMinute()
        var copy = directory
        directory.countMinute()
        let known = directory.latest
        directory.begin(2)
        copy.begin(3)
        expect(directory.contains(known) && !copy.contains(known))
    }

    @Test("count as known once they are forgotten, but never before they were") func forgotten() {
        let first = Self.history([1]).latest
        let directory = Self.history(Array(1...300))
        expect(directory.contains(first))
        expect(directory.contains(ProcessStart(ordinal: 173, number: 173)))
        expect(!directory.contains(ProcessStart(ordinal: 173, number: 174)))
        expect(!directory.contains(ProcessStart(ordinal: 301, number: 301)))
        expect(!directory.contains(ProcessStart(ordinal: 0, number: 0)))
        expect(!StartHistory().contains(first))
    }
}
