import Commands
import Expectations
import Primitives
import RESP
import Testing

@testable import Keyspace
@testable import Sessions
@testable import ShardState

private func at(_ milliseconds: Int) -> Instant { .zero.advanced(milliseconds: milliseconds) }

@Suite("The queue reserve") struct QueueReserveTests {
    private typealias Room = QueueReserve.Room

    private func opened(limit: Int = 1600) -> QueueReserve {
        var reserve = QueueReserve()
        reserve.measure(limit: limit, used: limit, hasBacklog: true, now: at(0))
        return reserve
    }

    private let firstHalf = ReserveClaim(.firstHalf)
    private let share = ReserveClaim(.share)
    private let whole = ReserveClaim(.whole)

    @Test("opens only with a backlog and a limit, and grows with the limit") func opening() {
        var reserve = QueueReserve()
        reserve.measure(limit: 1600, used: 1000, hasBacklog: false, now: at(0))
        let claims = [ReserveClaim(.whole, needsBacklog: true), whole]
        expect(claims.map { reserve.room(used: 1000).free(for: $0, taken: 0) }, equals: [0, 1400])
        expect(!opened(limit: 0).isOpen)
        let sizes = [4 << 20, 64 << 20, 1 << 30].map { opened(limit: $0).byteCount }
        expect(sizes, equals: [2 << 20, 8 << 20, 64 << 20])
    }

    @Test("gives its second half to keys that have taken less than is free") func rooms() {
        let rooms = [1600, 2100, 2500].map { used in
            [firstHalf, share, whole].map { opened().room(used: used).free(for: $0, taken: 200) }
        }
        expect(rooms, equals: [[400, 600, 800], [0, 100, 300], [0, 0, 0]])
    }

    @Test("outlasts the backlog by a minute, unless memory is free or unlimited") func grace() {
        func isOpen(limit: Int = 1600, used: Int, after milliseconds: Int) -> Bool {
            var reserve = opened()
            reserve.measure(limit: 1600, used: 1600, hasBacklog: true, now: at(5000))
            reserve.measure(limit: 1600, used: 1600, hasBacklog: false, now: at(5001))
            reserve.measure(
                limit: limit, used: used, hasBacklog: false, now: at(5000 + milliseconds))
            return reserve.isOpen
        }
        expect(isOpen(used: 1500, after: 59_999))
        expect(!isOpen(used: 1500, after: 60_000))
        expect(!isOpen(used: 1499, after: 2))
        expect(!isOpen(limit: 0, used: 1600, after: 2))
    }

    @Test("of peers is spent until their next report, and a silent peer has none") func spending() {
        var peers = PeerReserves()
        let nodes = [NodeID(1), NodeID(2)]
        peers.note(Room(inFirstHalf: 10, inWhole: 100), of: nodes[0], now: at(0))
        expect(peers.room(for: whole, taken: 0, on: nodes) == (0, 0))
        peers.note(Room(inFirstHalf: 50, inWhole: 140), of: nodes[1], now: at(0))
        expect(peers.room(for: firstHalf, taken: 0, on: nodes) == (10, 10))
        peers.spend(30, on: nodes)
        peers.spend(60, on: [nodes[1]])
        expect(peers.room(for: whole, taken: 0, on: nodes) == (100, 50))
        peers.note(Room(inWhole: 90), of: nodes[1], now: at(50))
        expect(peers.room(for: whole, taken: 0, on: nodes) == (90, 70))
    }

    @Test("of a peer ends with an empty or outdated report") func outdated() {
        var peers = PeerReserves()
        peers.note(Room(inWhole: 100), of: NodeID(1), now: at(0))
        peers.note(Room(inWhole: 100), of: NodeID(2), now: at(1))
        peers.removeOutdated(now: at(3001))
        let left = [NodeID(1), NodeID(2)].map { peers.room(for: whole, taken: 0, on: [$0]).left }
        expect(left, equals: [0, 100])
        peers.note(Room(inWhole: 100, isOpen: false), of: NodeID(2), now: at(3001))
        expect(!peers.isAnyOpen && !peers.isEmpty)
        peers.note(Room(), of: NodeID(2), now: at(3001))
        expect(peers.isEmpty)
    }

    @Test("is reported at each change, and at intervals while in use") func dueReports() {
        var peers = PeerReserves()
        expect(peers.takeDueReport(isInUse: false, now: at(100)) == (false, false))
        expect(peers.takeDueReport(isInUse: true, now: at(100)) == (true, true))
        expect(peers.takeDueReport(isInUse: true, now: at(149)) == (false, false))
        expect(peers.takeDueReport(isInUse: true, now: at(150)) == (true, false))
        expect(peers.takeDueReport(isInUse: true, now: at(1100)) == (true, true))
        expect(peers.takeDueReport(isInUse: false, now: at(1101)) == (true, true))
        expect(peers.takeDueReport(isInUse: false, now: at(9000)) == (false, false))
    }

    @Test("judges a script by its effect on queues") func tally() throws {
        let executor = CommandExecutor(ComponentRig.settings(), seed: 1)
        /// The terms that allow these writes. Each takes one key from a length to another.
        func terms(_ writes: (String, Int, Int)...) throws -> [ScriptTerms.Memory] {
            var tally = QueueTally()
            var frame = RequestFrame()
            for (name, before, after) in writes {
                let bytes = [UInt8](resp([name, "key"]).utf8)
                let row = try require(executor.parseKept(bytes.span, into: &frame))
                let sizes = [before, after].map {
                    QueueSize(
                        count: $0, isLongQueue: $0 >= 128,
                        type: name.hasPrefix("X") ? .stream : .list)
                }
                tally.record(executor.table.rows[row], before: [sizes[0]], after: [sizes[1]])
            }
            return [.reserve, .workersReserve].filter(tally.isAllowed)
        }
        let both: [ScriptTerms.Memory] = [.reserve, .workersReserve]
        try expect(terms(("RPUSH", 200, 201)), equals: [])
        try expect(terms(("RPUSH", 5, 6)), equals: [.reserve])
        try expect(terms(("LPOP", 200, 199), ("RPUSH", 199, 200)), equals: both)
        try expect(terms(("LPOP", 200, 199), ("RPUSH", 199, 201)), equals: [])
        try expect(terms(("XADD", 200, 201), ("XTRIM", 201, 200)), equals: [])
        try expect(terms(("XREADGROUP", 200, 200), ("HSET", 0, 1)), equals: both)
    }

    @Test("travels in a script's terms beside the other flag") func scriptTerms() {
        var terms = ScriptTerms()
        terms.lacksReplicas = true
        let flags: [(ScriptTerms.Memory, UInt8)] = [
            (.workersReserve, 15), (.reserve, 7), (.full, 3), (.available, 2),
        ]
        for (memory, byte) in flags {
            terms.memory = memory
            let bytes = terms.bytes
            expect(bytes.last, equals: byte)
            expect(ScriptTerms(bytes.span)?.memory, equals: memory)
            expect(terms.isMemoryFull, equals: memory != .available)
        }
        terms.memory = .workersReserve
        terms.isMemoryFull = true
        expect(terms.memory, equals: .full)
    }

    @Test("admits one push for each job: up to 16 of single pops, and all of a batch") func credit()
    {
        var credit = RequeueCredit()
        func pushCount() -> Int {
            (0..<200).count { _ in
                guard credit.allows(.longQueue) else { return false }
                credit.spend(.longQueue, now: at(0))
                return true
            }
        }
        expect(pushCount(), equals: 0)
        for _ in 0..<20 { credit.noteTaken(1, now: at(0)) }
        expect([0, 18, 20].map(credit.unknownCount), equals: [16, 2, 0])
        expect(pushCount(), equals: 16)
        credit.noteTaken(100, now: at(0))
        credit.noteTaken(1, now: at(0))
        expect(pushCount(), equals: 100)
        expect([9999, 10_000].map { credit.isRecent(now: at($0)) }, equals: [true, false])
    }

    @Test(
        "counts the jobs in a reply",
        arguments: [
            ("LPOP k", "$3\r\n$\r\n\r\n", 1), ("LPOP k", "$-1\r\n", 0),
            ("LPOP k 2", "*2\r\n$1\r\na\r\n$1\r\nb\r\n", 2), ("ZREM k a b c", ":3\r\n", 3),
            ("ZPOPMIN k", "*2\r\n$1\r\na\r\n$1\r\n1\r\n", 1),
            ("ZPOPMIN k", "*2\r\n$1\r\na\r\n,1\r\n", 1),
            ("LMPOP 1 k LEFT", "*2\r\n$1\r\nk\r\n*1\r\n$1\r\na\r\n", 1),
            ("LPOP k", "=27\r\ntxt:\r\n$9223372036854775807\r\n\r\n", 0),
            ("GETDEL k", "$1\r\na\r\n", 0), ("HDEL k a", ":1\r\n", 0), ("LPOP k", "-ERR no\r\n", 0),
        ])
    func takenJobs(command: String, reply: String, count: Int) throws {
        let executor = CommandExecutor(ComponentRig.settings(), seed: 1)
        let bytes = [UInt8](resp(command.split(separator: " ").map(String.init)).utf8)
        let answer = Array(reply.utf8)
        var frame = RequestFrame()
        let row = try require(executor.parseKept(bytes.span, into: &frame))
        let taken = executor.takenJobCount(
            by: row, Request(bytes: bytes.span, frame: frame), reply: answer.span, scripts: [])
        expect(taken, equals: count)
    }

    @Test("is reported to the home shard key by key, or else counts as used up") func reports() {
        let reports = [true, false].map {
            ReserveReport(
                $0 ? .longSortedSet : .absent, hasBacklog: $0, hasFirstHalf: false,
                hasShare: !$0, hasMost: true)
        }
        let text = ReserveReport.error(.outOfMemory, with: reports).text
        let (cause, read) = ReserveReport.read(text, keyCount: 2)
        expect(cause, equals: .outOfMemory)
        expect(read.map(\.standing), equals: [.longSortedSet, .absent])
        let claims = [firstHalf, share, whole, ReserveClaim(.whole, needsBacklog: true)]
        expect(
            read.map { claims.map($0.admits) },
            equals: [[false, false, true, true], [false, true, true, false]])
        let usedUp = ReserveReport.read(CommandError.outOfMemory.text, keyCount: 1).reports
        expect(usedUp.map { $0.admits(whole) }, equals: [false])
    }

    @Test("memory is released once, 10 seconds after a large backlog has drained") func drain() {
        /// The seconds at which a release is due, with a backlog at second 0 only.
        func releases(hasLongQueue: Bool = true, mebibytes: (Int) -> Int) -> [Int] {
            var watch = DrainWatch()
            return (0..<60).filter {
                watch.isReleaseDue(
                    used: mebibytes($0) << 20, hasLongQueue: hasLongQueue && $0 == 0,
                    now: at($0 * 1000))
            }
        }
        expect(releases { $0 == 0 ? 200 : 100 }, equals: [11])
        expect(releases { $0 == 0 || $0 == 5 ? 200 : 100 }, equals: [16])
        expect(releases { $0 == 0 ? 200 : 101 }, equals: [])
        expect(releases { $0 == 0 ? 63 : 0 }, equals: [])
        expect(releases(hasLongQueue: false) { $0 == 0 ? 200 : 0 }, equals: [])
    }
}
