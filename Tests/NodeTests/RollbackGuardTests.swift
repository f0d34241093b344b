import Expectations
import Primitives
import Testing

@testable import ControlPlane

@Suite("A restarted node") struct RollbackGuardTests {
    private static let (first, second) = (NodeID(1), NodeID(2))
    private static let stored = LivenessMark(era: 5, count: 100)

    private static func at(_ milliseconds: Int) -> Moment {
        Moment(boot: Instant.zero.advanced(milliseconds: milliseconds), wallMilliseconds: 0)
    }

    private static func restarted(isInDoubt: Bool = true) -> RollbackGuard {
        var record = LivenessRecord(file: [])
        record.own = stored
        for peer in [first, second] { record.peers[peer] = LivenessMark(era: 1, count: 1) }
        return RollbackGuard(record: record, isInDoubt: isInDoubt)
    }

    private static func remembering(_ count: UInt64, era: UInt64 = 5) -> LivenessReport {
        LivenessReport(own: nil, remembered: LivenessMark(era: era, count: count))
    }

    @Test(
        "is vouched for only by a peer that heard it until about its end",
        arguments: [(UInt64(95), false), (96, true), (100, true), (101, false)])
    func voucher(count: UInt64, isAccepted: Bool) {
        var node = Self.restarted()
        _ = node.receive(Self.remembering(count), from: Self.first, now: .zero)
        let isEarly = node.acceptVoucher(now: Self.at(999).boot)
        let isLate = node.acceptVoucher(now: Self.at(1_000).boot)
        expect(!isEarly, "the other peer has time to object")
        expect(isLate, equals: isAccepted)
    }

    @Test(
        "doesn't wait once all peers have answered, and heeds an objection",
        arguments: [false, true])
    func objection(isRaised: Bool) {
        var node = Self.restarted()
        _ = node.receive(Self.remembering(100), from: Self.first, now: .zero)
        _ = node.receive(Self.remembering(0, era: isRaised ? 6 : 4), from: Self.second, now: .zero)
        let isAccepted = node.acceptVoucher(now: .zero)
        expect(isAccepted, equals: !isRaised)
    }

    @Test("reports no mark while in doubt, and then a durable one above all that peers remember")
    func newEra() {
        var node = Self.restarted()
        _ = node.receive(Self.remembering(7, era: 9), from: Self.first, now: .zero)
        node.notePeerHeard()
        _ = node.beat(now: Self.at(0))
        let writeInDoubt = node.takeWrite()
        expect(writeInDoubt == nil)
        node.noteCaughtUp(now: Self.at(1))
        _ = node.takeWrite()
        expectNil(node.report(for: Self.first).own)
        _ = node.written(isDurable: true)
        expect(node.report(for: Self.first).own, equals: LivenessMark(era: 10, count: 0))
    }

    @Test("raises its mark by one for each write, however slow") func slowDisk() {
        var node = Self.restarted(isInDoubt: false)
        for time in stride(from: 0, through: 3000, by: 300) {
            node.notePeerHeard()
            _ = (node.beat(now: Self.at(time)), node.takeWrite())
        }
        _ = (node.written(isDurable: true), node.beat(now: Self.at(3300)), node.takeWrite())
        _ = node.written(isDurable: true)
        expect(node.report(for: Self.first).own?.count, equals: Self.stored.count + 2)
    }

    @Test("gets no voucher for a file that it has failed to write") func unwritableFile() {
        var node = Self.restarted(isInDoubt: false)
        node.notePeerHeard()
        _ = (node.beat(now: Self.at(0)), node.takeWrite())
        let isNew = node.written(isDurable: false)
        let remembered = node.report(for: Self.first).own
        expect(isNew && remembered != nil)
        expect(RollbackGuard.Verdict(on: Self.stored, remembered: remembered) == .objects)
    }

    @Test("notices when its running process is behind a peer's memory") func restoredMemory() {
        var node = Self.restarted(isInDoubt: false)
        let isSound = node.receive(Self.remembering(101), from: Self.first, now: .zero)
        expect(!isSound)
    }

    @Test("finds the previous record after a torn write") func tornRecord() {
        var file = [UInt8](repeating: 0, count: LivenessRecord.fileByteCount)
        var record = LivenessRecord(file: file)
        for peer in 1...LivenessRecord.peerLimit {
            record.peers[NodeID(UInt64(peer))] = Self.stored
        }
        var last = 0
        for count: UInt64 in 1...3 {
            record.own = LivenessMark(era: 1, count: count)
            let (offset, bytes) = record.nextWrite(isRetry: false)
            file.replaceSubrange(offset..<offset + bytes.count, with: bytes)
            last = offset
        }
        expect(LivenessRecord(file: file), equals: record)
        file[last + 600] ^= 1
        expect(LivenessRecord(file: file).own?.count, equals: 2)
    }
}
