import Consensus
import ControlPlane
import NodeProtocol
import Primitives
import Replication
import Runtime
import Sessions
import ShardState

/// Input: choices, cuts, then the stream, or the type and body of each of its frames.
enum FrameFuzz {
    static func run(_ input: inout FuzzInput) throws(Finding) {
        let choices = input.byte()
        var cuts = Cuts(seed: input.byte())
        var expected: [PeerFrame]?
        var stream: [UInt8] = []
        if choices & 1 == 0 {
            let frames = frames(&input)
            for frame in frames { FrameCoding.append(frame, to: &stream) }
            expected = frames
        } else {
            stream = input.rest()
        }
        let whole = read([stream])
        let split = read(cuts.ranges(of: stream.count).map { Array(stream[$0]) })
        try expect(whole == split, "frames differ, read whole and in pieces: \(whole), \(split)")
        try expect(expected == nil || whole.frames == expected, "frames differ from those sent")
        for frame in whole.frames { try checkCoding(of: frame) }
        if choices & 2 == 0, !whole.frames.isEmpty { deliver(whole.frames) }
    }

    private struct Outcome: Equatable {
        var frames: [PeerFrame] = []
        var unknownCount = 0
        var failure: FrameFailure?
    }

    private static func frames(_ input: inout FuzzInput) -> [PeerFrame] {
        var frames: [PeerFrame] = []
        while !input.isAtEnd, frames.count < 20 {
            let type = FrameType(rawValue: input.byte() % 7 + 1) ?? .controlPlane
            frames.append(PeerFrame(type: type, body: input.piece()))
        }
        return frames
    }

    private static func read(_ pieces: [[UInt8]]) -> Outcome {
        var outcome = Outcome()
        var decoder = FrameDecoder()
        for piece in pieces {
            do throws(FrameFailure) {
                try decoder.receive(piece.span, into: &outcome.frames)
            } catch {
                outcome.failure = error
                break
            }
        }
        outcome.unknownCount = decoder.unknownCount
        return outcome
    }

    private static func checkCoding(of frame: PeerFrame) throws(Finding) {
        switch frame.type {
        case .consensus, .sizedConsensus, .datagram:
            var reader = RaftMessageReader(frame)
            while var message = reader.next() {
                var sized: [UInt8] = []
                message.encodeSized(into: &sized)
                var sizedReader = RaftMessageReader(PeerFrame(type: .sizedConsensus, body: sized))
                try expect(sizedReader.next() == message, "\(message) differs behind its length")
                message.promiseMilliseconds = 0
                message.appliedIndex = .zero
                message.idleLoop = nil
                var bytes: [UInt8] = []
                message.encode(into: &bytes)
                var again = ByteReader(bytes)
                let second = try? RaftMessage(reading: &again)
                try expect(second == message, "\(message) read again is \(second as Any)")
                try expect(again.isAtEnd, "bytes are left behind \(message)")
            }
        case .controlPlane:
            guard let message = try? ControlPlaneMessage(decoding: frame.body) else { return }
            let second = try? ControlPlaneMessage(decoding: message.encode())
            try expect(second == message, "\(message) read again is \(second as Any)")
        case .stateReport:
            guard let report = try? StateReport(decoding: frame.body) else { return }
            try expect(report.encode() == frame.body, "\(report) is written otherwise")
        case .sharedHeartbeat:
            guard let heartbeat = try? SharedHeartbeat(decoding: frame.body) else { return }
            let second = try? SharedHeartbeat(decoding: heartbeat.frame.body)
            try expect(second == heartbeat, "\(heartbeat) read again is \(second as Any)")
        case .forward, .forwarded: try checkForwards(frame.body)
        case .snapshotChunk, .memory, .query: break
        }
    }

    private static func checkForwards(_ body: [UInt8]) throws(Finding) {
        guard var reader = try? ForwardReader(body) else { return }
        var bytes = ForwardFrame.begin(loop: reader.loop, incarnation: reader.incarnation)
        while true {
            let start = bytes.count
            guard let item = try? reader.next() else { return }
            switch item {
            case .request(
                let key, let place, let target, let version, let occasion, let touchesKeys,
                let tracking, let range):
                ForwardFrame.append(
                    request: body.span.extracting(range), at: target, version: version, of: key,
                    place, occasion, touchesKeys: touchesKeys, tracking: tracking, to: &bytes)
            case .closed, .reply, .keepalive, .hold, .vote, .rollCall, .present, .busy, .position:
                return
            case .credit(let key, let count): ForwardFrame.append(credit: count, key, to: &bytes)
            case .settle(let key, let range):
                ForwardFrame.append(.settle, body: body.span.extracting(range), key, to: &bytes)
            case .batch(let key, let range):
                _ = try? ReadBatch(decoding: body, in: range)
                _ = ReadBatch.refusal(ofOldFormat: body.span.extracting(range))
                ForwardFrame.append(.batch, body: body.span.extracting(range), key, to: &bytes)
            case .batchReply(let key, let range):
                let reply = try? ReadBatch.Reply(decoding: body, in: range)
                for position in 0..<ReadBatch.countLimit {
                    precondition(reply?.range(at: position)?.upperBound ?? 0 <= range.upperBound)
                }
                ForwardFrame.append(.batchReply, body: body.span.extracting(range), key, to: &bytes)
            case .receipt(let key, let range):
                ForwardFrame.append(.receipt, body: body.span.extracting(range), key, to: &bytes)
            case .verdict(let key, let range):
                ForwardFrame.append(.verdict, body: body.span.extracting(range), key, to: &bytes)
            case .interests(let place), .news(let place):
                // Nobody reads the connection that such an item names.
                ForwardFrame.append(.news, place.chunk(in: body), to: &bytes)
                try expect(
                    bytes[(start + 9)...] == body[start + 9..<bytes.count],
                    "a chunk at \(start) is written otherwise")
                continue
            case .detour(let key, let place):
                ForwardFrame.append(refusalFrom: place, isDetour: true, of: key, to: &bytes)
            case .refusal(let key, let place):
                ForwardFrame.append(refusalFrom: place, of: key, to: &bytes)
            case .waits(let key, let place, let blockedClient, let range):
                ForwardFrame.append(
                    waiting: [UInt8](copying: body.span.extracting(range)), as: blockedClient,
                    place, key,
                    to: &bytes)
            case .unblock(let key, let ending):
                guard let ending = WaitEnding(rawValue: ending) else { return }
                ForwardFrame.append(unblock: ending, key, to: &bytes)
            case .sharded(let flow, let database, let key, let sharding):
                ForwardFrame.append(
                    sharding: [UInt8](copying: body.span.extracting(sharding)),
                    of: body.span.extracting(key), in: database, flow, to: &bytes)
            case .part(let key, let range):
                ForwardFrame.append(part: body.span.extracting(range), key, to: &bytes)
            }
            try expect(
                bytes[start...] == body[start..<min(bytes.count, body.count)],
                "an item at \(start) is written otherwise")
        }
    }

    /// A node of the cluster gets the frames. Of Raft's messages only the first that is meant for it: one
    /// can say anything, but nodes that share the secret don't contradict themselves, and Raft stops
    /// where they do.
    private static func deliver(_ frames: [PeerFrame]) {
        guard let harness = LoopHarness.formed() else {
            preconditionFailure("the formed cluster's node does not start")
        }
        var hasDelivered = false
        for frame in frames where harness.stopReason == nil {
            switch frame.type {
            case .consensus, .sizedConsensus, .datagram:
                guard !hasDelivered, let first = firstMessage(of: frame) else { continue }
                hasDelivered = true
                harness.receive(first, from: FuzzSeeds.peer)
            case .snapshotChunk, .stateReport, .forward, .forwarded, .memory, .query,
                .sharedHeartbeat:
                harness.receive(frame, from: FuzzSeeds.peer)
            case .controlPlane: break
            }
            harness.advance(milliseconds: 10)
        }
        harness.advance(milliseconds: 700)
    }

    /// The bytes of a frame's first message, if it can be read and its replica is the sender's own.
    private static func firstMessage(of frame: PeerFrame) -> PeerFrame? {
        var reader = RaftMessageReader(frame)
        guard let message = reader.next(), message.from == LoopHarness.peerMember else {
            return nil
        }
        var body: [UInt8] = []
        message.encodeSized(into: &body)
        return PeerFrame(type: .sizedConsensus, body: body)
    }

    static var seeds: [[UInt8]] {
        let frames = messages.map { message in
            var bytes: [UInt8] = []
            message.encode(into: &bytes)
            return (type: UInt8(0), body: bytes)
        }
        let chunks = [chunk(offset: 0), chunk(offset: 3)].map { (type: UInt8(1), body: $0) }
        let acknowledgement = (
            type: UInt8(1), body: [2, 2, 0, 0, 0] + [UInt8](repeating: 0, count: 16)
        )
        let controlPlane = GossipFuzz.packets.map { packet in
            (type: UInt8(2), body: ControlPlaneMessage.gossip(packet.encode()).encode())
        }
        let all = frames + chunks + [acknowledgement] + controlPlane.suffix(1)
        var raw: [UInt8] = [1, 2]
        for message in [
            ControlPlaneMessage.reports([]), .transferLeadership(GroupID(1), to: NodeID(7)),
        ] {
            FrameCoding.append(PeerFrame(type: .controlPlane, body: message.encode()), to: &raw)
        }
        return all.map { encode([$0]) } + [encode(frames), encode(chunks), encode(all), raw]
    }

    private static func encode(_ frames: [(type: UInt8, body: [UInt8])]) -> [UInt8] {
        var bytes: [UInt8] = [0, 2]
        for frame in frames {
            bytes.append(frame.type)
            bytes.append(piece: frame.body)
        }
        return bytes
    }

    /// A part of a snapshot of shard 2, as it is sent.
    private static func chunk(offset: Int) -> [UInt8] {
        let body: [UInt8] = [1, 2, 3, 4, 5, 6]
        var bytes: [UInt8] = [1]
        bytes.append(littleEndian: LoopHarness.sharedShard.rawValue)
        bytes.append(littleEndian: UInt64(50))
        bytes.append(littleEndian: UInt64(2))
        bytes.append(littleEndian: Int64(1_700_000_000_000))
        Configuration(voters: [LoopHarness.ownMember, LoopHarness.peerMember]).encode(into: &bytes)
        bytes.append(littleEndian: UInt64(offset))
        bytes.append(littleEndian: UInt64(body.count))
        bytes.append(littleEndian: crc32c(body.span))
        bytes.append(sized: Array(body[offset..<offset + 3]))
        return bytes
    }

    private static var messages: [RaftMessage] {
        let entries = [EntryKind.noop, .command].enumerated().map { number, kind in
            LogEntry(
                term: Term(3), index: LogIndex(UInt64(number + 1)), kind: kind,
                stamp: 1_700_000_000_000, payload: kind == .noop ? [] : [1, 1, 0])
        }
        let vote = RaftMessage.VoteRequest(
            lastIndex: LogIndex(4), lastTerm: Term(2), isTransfer: false)
        let bodies: [RaftMessage.Body] = [
            .preVote(vote), .vote(vote),
            .preVoteResponse(.init(isGranted: true, isAmnesiac: false, clock: .unknown)),
            .voteResponse(
                .init(isGranted: true, isAmnesiac: true, clock: .running(estimate: 5))),
            .append(
                .init(
                    previousIndex: .zero, previousTerm: .zero, commitIndex: LogIndex(1),
                    clock: 1_700_000_000_000, session: 0, nonce: 0, entries: entries)),
            .appendAccepted(match: LogIndex(2), session: 0),
            .appendRejected(
                .init(
                    previousIndex: LogIndex(5), hintIndex: LogIndex(2), hintTerm: Term(2),
                    session: 0, nonce: 1)),
            .heartbeat(.init(commitIndex: LogIndex(2), clock: 1_700_000_000_000, round: 4)),
            .heartbeatResponse(round: 4, matched: LogIndex(2), impairment: .noRoom, memoryLeft: 9),
            .timeoutNow,
            .readIndexRequest(number: 5), .readIndexResponse(number: 5, nil),
            .readIndexResponse(number: 5, .init(index: LogIndex(2), entryTerm: Term(1), clock: 11)),
        ]
        return bodies.map {
            RaftMessage(
                group: LoopHarness.sharedShard, from: LoopHarness.peerMember,
                to: LoopHarness.ownMember, term: Term(3), body: $0)
        }
    }
}
