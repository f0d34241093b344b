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
        var folder = Self.history([1, 2])
        var copy = folder
        folder.begin(3)
        let known = folder.latest
        folder.begin(4)
        expect(folder.contains(known))
        copy.begin(9)
        expect(!copy.contains(known), "another third start")
        copy.begin(10)
        expect(!copy.contains(known))
    }

    @Test("tell it from a copy that was made while the process ran") func copyOfRunning() {
        var folder = Self.history([1])
        folder.countMinute()
        var copy = folder
        folder.countMinute()
        let known = folder.latest
        folder.begin(2)
        copy.begin(3)
        expect(folder.contains(known) && !copy.contains(known))
    }

    @Test("count as known once they are forgotten, but never before they were") func forgotten() {
        let first = Self.history([1]).latest
        let folder = Self.history(Array(1...300))
        expect(folder.contains(first))
        expect(folder.contains(ProcessStart(ordinal: 173, number: 173)))
        expect(!folder.contains(ProcessStart(ordinal: 173, number: 174)))
        expect(!folder.contains(ProcessStart(ordinal: 301, number: 301)))
        expect(!folder.contains(ProcessStart(ordinal: 0, number: 0)))
        expect(!StartHistory().contains(first))
    }
}
