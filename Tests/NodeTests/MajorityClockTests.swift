import Expectations
import Primitives
import Testing

@testable import ControlPlane

@Suite("The majority's clock") struct MajorityClockTests {
    private static let peers = [NodeID(2), NodeID(3)]
    private static let hour: Int64 = 3_600_000

    private struct Node {
        var time = 0
        var clock = MajorityClock(now: Moment(boot: .zero, wallMilliseconds: 10 * hour))
        var error: Int64? { clock.error(among: peers) }

        /// Each clock is off by so many milliseconds; a peer without one is silent.
        mutating func run(_ milliseconds: Int, own: Int64, _ errors: [Int64?]) {
            for _ in 0..<milliseconds / 100 {
                time += 100
                let wall = 10 * hour + Int64(time)
                let now = Moment(
                    boot: Instant.zero.advanced(milliseconds: time), wallMilliseconds: wall + own)
                clock.update(now: now)
                for case (let peer, let error?) in zip(peers, errors) {
                    clock.note(wallMilliseconds: wall + error, of: peer, now: now)
                }
            }
        }

        var warnings: [String] {
            clock.warnings(of: NodeID(1), among: peers) { "\($0.rawValue)" }
        }
    }

    @Test("outvotes one wrong clock, and names it") func oneWrongClock() {
        var node = Node()
        node.run(100, own: Self.hour, [0, 0])
        expect(node.error, equals: Self.hour)
        expect(
            node.warnings, equals: ["the clock of node 1 differs from the majority's: 3600 s ahead"]
        )
        node.run(9_000, own: 0, [-Self.hour, 0])
        expect(node.error, equals: 0)
        expect(
            node.warnings,
            equals: ["the clock of node 2 differs from the majority's: 3600 s behind"])
    }

    @Test("is unknown unless most nodes agree, silent ones included") func noMajority() {
        var node = Node()
        node.run(100, own: 0, [nil, nil])
        expectNil(node.error)
        node.run(100, own: 0, [5_000, nil])
        expectNil(node.error)
        expect(
            node.warnings, equals: ["the clock of node 2 differs from that of node 1: 5 s ahead"])
        node.run(9_000, own: 0, [500, nil])
        expect(node.error, equals: 0)
    }

    @Test("isn't set back by late reports") func lateReports() {
        var node = Node()
        node.run(1_000, own: 0, [0, 0])
        node.run(3_000, own: 0, [-3_000, -3_000])
        expect(node.error, equals: 0)
        node.time += 60_000
        node.run(100, own: 0, [-55_000, -55_000])
        node.run(9_000, own: 0, [nil, nil])
        expectNil(node.error)
    }
}
