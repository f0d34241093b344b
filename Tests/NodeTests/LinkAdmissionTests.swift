import Expectations
import Primitives
import Testing
import Topology

@testable import ControlPlane

@Suite("The admission of peer links") struct LinkAdmissionTests {
    private func at(_ milliseconds: Int) -> Instant {
        Instant.zero.advanced(milliseconds: milliseconds)
    }

    private let peer = NodeID(2)

    private func starts(_ number: UInt64) -> StartHistory {
        var starts = StartHistory()
        starts.begin(number)
        return starts
    }

    @Test("a second process is refused until the last link of the first has ended")
    func secondProcess() {
        var admission = LinkAdmission()
        let first = starts(1).latest
        for _ in 0..<2 { admission.linkOpened(by: peer, first) }
        for _ in 0..<2 {
            expect(
                admission.objection(to: peer, starts(2), known: nil, peerCount: 2, now: at(0)),
                equals: .otherProcess)
            admission.linkEnded(from: peer, first, now: at(0))
        }
        expectNil(admission.objection(to: peer, starts(2), known: nil, peerCount: 2, now: at(0)))
        expect(admission.acceptsDatagram(from: peer, first, peerCount: 2, now: at(4999)))
        expect(!admission.acceptsDatagram(from: peer, first, peerCount: 2, now: at(5000)))
    }

    @Test("a stale process stays refused") func staleProcess() {
        var admission = LinkAdmission()
        expect(admission.refuse(peer, starts(1).latest, because: .oldCopy, now: at(0)))
        expect(!admission.refuse(peer, starts(1).latest, because: .oldCopy, now: at(1)))
        expect(
            admission.objection(to: peer, starts(1), known: nil, peerCount: 2, now: at(60_000)),
            equals: .oldCopy)
    }

    @Test(
        "the later of two processes stops, unless a peer has accepted it", arguments: [false, true])
    func conflict(isAccepted: Bool) {
        var admission = LinkAdmission()
        if isAccepted { admission.noteAccepted() }
        admission.noteConflict(isOursLater: true)
        expect(!admission.losesConflict(persists: true, now: at(0)))
        expect(admission.losesConflict(persists: true, now: at(2000)), equals: !isAccepted)
        expect(!admission.losesConflict(persists: true, now: at(2001)))
    }
}
