import Expectations
import Primitives
import Testing

@testable import Node

@Suite("The clocks of a loan's owners") struct OwnerClocksTests {
    /// The finding after the last of some round trips to one owner, each with its time in milliseconds.
    private func finding(_ trips: (ClosedRange<Int64>, Int)...) -> OwnerClocks.Finding? {
        var clocks = OwnerClocks()
        return trips.map { clocks.note($0, of: GroupID(1), now: .zero.advanced(milliseconds: $1)) }
            .last
    }

    @Test("differ once a round trip excludes zero") func single() {
        expect(finding((-4...1, 0)), equals: .equal)
        expect(finding((2...6, 0)), equals: .different)
        expect(finding((-9...(-2), 0)), equals: .different)
        expect(finding((-5...15, 0)), equals: .uncertain)
    }

    @Test("stay known through a slow round trip, for a while") func remembered() {
        expect(finding((12...15, 0), (-30...40, 50)), equals: .different)
        expect(finding((-2...0, 0), (-30...40, 50)), equals: .equal)
        expect(finding((12...15, 0), (-30...40, 5000)), equals: .uncertain)
    }

    @Test("are measured again after a jump") func jump() {
        expect(finding((-2...0, 0), (500...503, 10)), equals: .different)
        expect(finding((500...503, 0), (-2...0, 10)), equals: .equal)
    }
}
