import Expectations
import NodeProtocol
import Primitives
import Testing

@testable import Sessions
@testable import ShardState

/// The fast paths must write and read the same bytes as the general code, which released nodes run.
@Suite struct ForwardRunTests {
    private let flow = FlowKey(
        connection: ConnectionID(index: 3, generation: 4), group: GroupID(5))

    private func item(_ position: Int, isTracked: Bool) -> ForwardItem {
        .request(
            of: flow, ForwardNumber(attempt: 6, number: UInt32(1 + position)),
            at: KeyLocation(slot: SlotID(UInt16(300 + position)), database: .whole(2)),
            version: .three, .first, touchesKeys: isTracked,
            isTracked ? AttemptTracking(unanswered: UInt16(clamping: 65_530 + position)) : nil)
    }

    @Test(arguments: [false, true]) func runIsEncodedLikeSingleRequests(isTracked: Bool) {
        var run = RequestRun(database: .whole(2), isWrite: false)
        var (requests, single, batched) = ([UInt8](), [UInt8](), [UInt8]())
        for position in 0..<16 {
            let request = [UInt8](repeating: UInt8(position), count: 20 + position)
            run.append(slot: SlotID(UInt16(300 + position)), byteCount: request.count)
            requests += request
            item(position, isTracked: isTracked).append(request.span, to: &single)
        }
        ForwardFrame.append(run, requests.span, first: item(0, isTracked: isTracked), to: &batched)
        expect(batched, equals: single)
    }

    /// A run of 16 requests of `size` bytes, whose slot changes once.
    private func frame(size: Int, isCompact: Bool) -> [UInt8] {
        var run = RequestRun(database: .whole(2), isWrite: false)
        for position in 0..<16 { run.append(slot: SlotID(UInt16(position / 10)), byteCount: size) }
        let requests = (0..<16 * size).map { UInt8($0 / size) }
        var frame = ForwardFrame.begin(loop: 0, incarnation: 0)
        ForwardFrame.append(
            run, requests.span, first: item(0, isTracked: true), isCompact: isCompact, to: &frame)
        return frame
    }

    private func items(of frame: [UInt8]) throws -> [String] {
        var (reader, items) = (try ForwardReader(frame), [String]())
        while let item = try reader.next() {
            switch item {
            case .request(_, _, _, _, _, _, _, let bytes), .reply(_, _, _, _, let bytes):
                items.append(
                    "\(item)".replacing(
                        "\(bytes)", with: "\(bytes.count) \(frame[bytes].suffix(1))"))
            default: items.append("\(item)")
            }
        }
        return items
    }

    @Test(arguments: [20, 30_000]) func compactRunMeansTheSame(size: Int) throws {
        let requests = [false, true].map { frame(size: size, isCompact: $0) }
        let replies = requests.map { frame in
            var (encoder, offset) = (ForwardFrame.ReplyRunEncoder(), ForwardFrame.headerByteCount)
            var buffer = ByteBuffer()
            buffer.append(copying: frame.span.extracting(first: offset))
            while let request = ForwardFrame.OrdinaryRequest(at: offset, of: frame.span) {
                encoder.beginReply(to: request, in: &buffer)
                buffer.append(copying: frame.span.extracting(request.bytes))
                encoder.endReply(at: buffer.count - size, in: &buffer)
                offset = request.bytes.upperBound
            }
            return buffer.take()
        }
        for frames in [requests, replies] {
            try expect(items(of: frames[0]).count, equals: 16)
            try expect(items(of: frames[0]), equals: items(of: frames[1]))
            expect(frames[1].count, below: frames[0].count - 200)
        }
    }

    @Test func corruptCompactRunIsReadAlikeOrRefused() {
        var generator = SeededGenerator(seed: 57)
        var refusedCount = 0
        for _ in 0..<500 {
            var frame = frame(size: 3, isCompact: true)
            frame[generator.below(frame.count)] = UInt8(generator.below(256))
            if (try? items(of: frame)) == nil { refusedCount += 1 }
            guard
                var item = ForwardFrame.OrdinaryRequest(
                    at: ForwardFrame.headerByteCount, of: frame.span)
            else { continue }
            while case let offset = item.bytes.upperBound, item.advance(in: frame.span) {
                let alone = ForwardFrame.OrdinaryRequest(at: offset, of: frame.span)
                expect(alone?.number == item.number && alone?.bytes == item.bytes)
            }
        }
        expect(refusedCount, above: 100)
    }

    @Test func readersAgreeOnCorruptAndTruncatedItems() throws {
        var generator = SeededGenerator(seed: 56)
        let payload = [UInt8](repeating: 7, count: 12)
        let start = ForwardFrame.headerByteCount
        var (requestCount, replyCount) = (0, 0)
        for round in 0..<20_000 {
            var frame = ForwardFrame.begin(loop: 0, incarnation: 0)
            if round % 3 == 0 {
                ForwardFrame.append(
                    whole: payload.span, ForwardNumber(attempt: 1, number: 2), flow, to: &frame)
            } else {
                item(0, isTracked: round % 3 == 1).append(payload.span, to: &frame)
            }
            frame[.random(in: start..<frame.count, using: &generator)] = .random(
                in: 0...(round % 2 == 0 ? 20 : 255), using: &generator)
            if round % 5 == 0 { frame.removeLast(.random(in: 1...40, using: &generator)) }
            var reader = try ForwardReader(frame)
            let general = try? reader.next()
            var fast: ForwardReader.Item?
            if let item = ForwardFrame.OrdinaryRequest(at: start, of: frame.span) {
                requestCount += 1
                fast = .request(
                    item.flow, item.number, item.location, item.version,
                    item.isSubrequest ? .subrequest : .first,
                    touchesKeys: item.touchesKeys,
                    item.unanswered.map { AttemptTracking(unanswered: $0) }, bytes: item.bytes)
            } else if let item = ForwardFrame.WholeReply(at: start, of: frame.span) {
                replyCount += 1
                fast = .reply(item.flow, item.number, before: 0, after: 0, bytes: item.bytes)
            }
            guard fast != nil else { continue }
            try require(String(describing: fast) == String(describing: general), "round \(round)")
        }
        expect(requestCount > 5000 && replyCount > 2500)
    }
}
