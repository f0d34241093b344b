import Expectations
import Primitives
import Testing

@testable import Forwarding
@testable import Node
@testable import NodeProtocol
@testable import Sessions
@testable import ShardState

@Suite("Forwarded requests") struct ForwardTests {
    private static let flow = FlowKey(
        connection: ConnectionID(index: 3, generation: 4), group: GroupID(5))
    private static let number = ForwardNumber(attempt: 6, number: 7)

    @Test("a frame's bytes stay what they are") func golden() {
        var bytes = ForwardFrame.begin(loop: 1, incarnation: 2)
        ForwardFrame.append(
            request: [65, 66].span, at: KeyLocation(slot: SlotID(258), database: .whole(1)),
            version: .three, of: Self.flow, Self.number, .first, to: &bytes)
        ForwardFrame.append(closed: Self.flow.connection, to: &bytes)
        ForwardFrame.append(
            chunk: 1..<3, of: [7, 8, 9, 10].span, Self.number, Self.flow, to: &bytes)
        ForwardFrame.append(refusalFrom: Self.number, of: Self.flow, to: &bytes)
        ForwardFrame.append(
            request: [67].span, at: KeyLocation(sharded: SlotID(258)), version: .two,
            of: Self.flow, Self.number, .subrequest, to: &bytes)
        ForwardFrame.append(waiting: [68], as: 258, Self.number, Self.flow, to: &bytes)
        ForwardFrame.append(unblock: .error, Self.flow, to: &bytes)
        ForwardFrame.append(
            request: [69].span, at: KeyLocation(sharded: SlotID(258)), version: .two,
            of: Self.flow, Self.number, .again(3), to: &bytes)
        ForwardFrame.append(part: 1..<2, of: [70, 71, 72].span, Self.flow, to: &bytes)
        let key: [UInt8] = [3, 0, 0, 0, 4, 0, 0, 0]
        let number: [UInt8] = [6, 0, 0, 0, 7, 0, 0, 0]
        var expected: [UInt8] = [1, 0, 2, 0, 0, 0, 0, 0, 0, 0]
        expected += [1] + key + [5, 0, 0, 0] + number + [2, 2, 1, 3, 2, 0, 0, 0, 65, 66]
        expected += [2] + key + [0, 0, 0, 0]
        expected += [3] + key + [5, 0, 0, 0] + number
        expected += [1, 0, 0, 0, 1, 0, 0, 0, 2, 0, 0, 0, 8, 9]
        expected += [4] + key + [5, 0, 0, 0] + number
        expected += [5] + key + [5, 0, 0, 0] + number + [0, 2, 1, 2, 1, 0, 0, 0, 67]
        expected += [6] + key + [5, 0, 0, 0] + number
        expected += [2, 1, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 68]
        expected += [7] + key + [5, 0, 0, 0, 1]
        expected += [8] + key + [5, 0, 0, 0, 3, 0, 0, 0, 0, 0, 0, 0] + number
        expected += [0, 2, 1, 2, 1, 0, 0, 0, 69]
        expected += [10] + key + [5, 0, 0, 0, 9, 0, 0, 0, 3, 0, 0, 0, 1, 0, 0, 0, 71]
        expect(bytes, equals: expected)
    }

    @Test("a request that is no use of its keys has 128 added to its version") func noTouch() {
        var bytes: [UInt8] = []
        ForwardFrame.append(
            request: [65].span, at: KeyLocation(sharded: SlotID(1)), version: .three,
            of: Self.flow, Self.number, .first, touchesKeys: false, to: &bytes)
        expect(bytes.suffix(6), equals: [131, 1, 0, 0, 0, 65])
    }

    @Test("a hold and its release are read as written", arguments: [true, false])
    func hold(isHeld: Bool) throws {
        var bytes = ForwardFrame.begin(loop: 0, incarnation: 0)
        ForwardFrame.append(hold: isHeld, to: &bytes)
        let item: [UInt8] = [26] + [UInt8](repeating: 0, count: 12) + [isHeld ? 1 : 0]
        expect(Array(bytes[ForwardFrame.headerByteCount...]), equals: item)
        var reader = try ForwardReader(bytes)
        var found: [Bool?] = []
        while let item = try reader.next() {
            if case .hold(let value) = item { found.append(value) } else { found.append(nil) }
        }
        expect(found, equals: [isHeld])
    }

    @Test("behind 4 GiB of a reply its parts are numbered from 1 again, and only the first has 0")
    func positions() {
        let most = Int(UInt32.max)
        let found = [0, 1, most, most + 1, 2 * most, 2 * most + 1].map(ForwardFrame.position)
        expect(found, equals: [0, 1, .max, 1, .max, 1])
    }

    @Test("what is cut off or unknown is refused") func corruption() throws {
        var bytes = ForwardFrame.begin(loop: 0, incarnation: 0)
        ForwardFrame.append(
            request: [65].span, at: KeyLocation(sharded: SlotID(1)), version: .two,
            of: Self.flow, Self.number, .first, to: &bytes)
        for count in ForwardFrame.headerByteCount + 1..<bytes.count {
            var reader = try ForwardReader(Array(bytes[..<count]))
            #expect(throws: DecodingFailure.self) { try reader.next() }
        }
        var unknown = try ForwardReader(
            ForwardFrame.begin(loop: 0, incarnation: 0) + [11] + [UInt8](repeating: 0, count: 20))
        #expect(throws: DecodingFailure.self) { try unknown.next() }
    }

    @Test("unanswered requests are found by their replies' numbers, and forgotten from the front")
    func unanswered() {
        var requests = UnansweredRequests()
        for number in 0..<5000 {
            requests.append(
                [UInt8]("\(number)".utf8).span, sequence: UInt64(2 * number), group: GroupID(1),
                location: KeyLocation(sharded: SlotID(0)), isWrite: number % 2 == 0,
                version: .two, state: .here,
                head: UInt64(number))
        }
        // Half of them are before the head by now.
        expectNil(requests.index(of: 2000))
        expectNil(requests.index(of: 9001))
        let index = requests.index(of: 9000)
        expect(index.map { requests.request(requests[$0]) }, equals: [UInt8]("4500".utf8))
        requests.forget(before: 9998)
        expect(requests.indices.count, equals: 1)
        requests.forget(before: 10_000)
        expect(requests.indices.isEmpty)
    }

    @Test("replies of any kind are told apart") func parts() throws {
        let output =
            "+OK\r\n$3\r\na\r\n\r\n$-1\r\n*2\r\n:1\r\n*1\r\n_\r\n%1\r\n+a\r\n,1.5\r\n-UNCERTAIN x\r\n"
        let replies = SubrequestReplies([UInt8](output.utf8))
        expect(replies.count, equals: 6)
        expect(replies.error(isWrite: false), equals: "UNCERTAIN x")
        let error = try require(replies.error(isWrite: true))
        expect(error.hasPrefix("UNCERTAIN some"))
    }

    @Test("subrequests that all failed leave nothing done", arguments: [true, false])
    func failedParts(isWrite: Bool) {
        let refused = "-CLUSTERDOWN x\r\n"
        expect(
            SubrequestReplies([UInt8]((refused + refused).utf8)).error(isWrite: isWrite),
            equals: "CLUSTERDOWN x")
        expectNil(SubrequestReplies([UInt8](":1\r\n:2\r\n".utf8)).error(isWrite: isWrite))
    }

    @Test("values come back in the order of their keys") func order() {
        let output = "*2\r\n$1\r\na\r\n$-1\r\n*1\r\n$2\r\n\r\n\r\n*2\r\n:1\r\n_\r\n"
        let replies = SubrequestReplies([UInt8](output.utf8))
        let ordered = replies.elements(inOrder: [1, 4, 0, 2, 3])
        expect(ordered, equals: [UInt8]("$2\r\n\r\n\r\n$1\r\na\r\n:1\r\n_\r\n$-1\r\n".utf8))
    }
}
