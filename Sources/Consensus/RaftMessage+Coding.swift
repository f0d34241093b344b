import Primitives

extension RaftMessage {
    /// Numbers on the wire: append only.
    private enum Kind: UInt8 {
        case preVote = 1
        case preVoteResponse = 2
        case vote = 3
        case voteResponse = 4
        case append = 5
        case appendAccepted = 6
        case appendRejected = 7
        case heartbeat = 8
        case heartbeatResponse = 9
        case timeoutNow = 10
        case readIndexRequest = 11
        case readIndexResponse = 12
    }

    package func encode(into bytes: inout [UInt8]) {
        bytes.append(addingCapacity: 45) { fields in
            fields.append(littleEndian: group.rawValue)
            fields.append(littleEndian: from.replica.rawValue)
            fields.append(littleEndian: from.node.rawValue)
            fields.append(littleEndian: to.replica.rawValue)
            fields.append(littleEndian: to.node.rawValue)
            fields.append(littleEndian: term.rawValue)
            fields.append(kind.rawValue)
        }
        switch body {
        case .preVote(let request), .vote(let request): request.encode(into: &bytes)
        case .preVoteResponse(let response), .voteResponse(let response):
            response.encode(into: &bytes)
        case .append(let append): append.encode(into: &bytes)
        case .appendAccepted(let match, let session):
            bytes.append(littleEndian: match.rawValue)
            bytes.append(littleEndian: session)
        case .appendRejected(let rejection): rejection.encode(into: &bytes)
        case .heartbeat(let heartbeat):
            bytes.append(littleEndian: heartbeat.commitIndex.rawValue)
            bytes.append(littleEndian: heartbeat.clock)
            bytes.append(littleEndian: heartbeat.round)
        case .heartbeatResponse(let round, let matched, let impairment, let memoryLeft):
            bytes.append(littleEndian: round)
            bytes.append(littleEndian: matched.rawValue)
            bytes.append(impairment.rawValue)
            bytes.append(littleEndian: UInt64(max(0, memoryLeft)))
        case .timeoutNow: break
        case .readIndexRequest(let number): bytes.append(littleEndian: number)
        case .readIndexResponse(let number, let readIndex):
            bytes.append(littleEndian: number)
            bytes.append(readIndex == nil ? 0 : 1)
            guard let readIndex else { break }
            bytes.append(littleEndian: readIndex.index.rawValue)
            bytes.append(littleEndian: readIndex.entryTerm.rawValue)
            bytes.append(littleEndian: readIndex.clock)
        }
    }

    /// - Parameters:
    ///   - reader: Afterwards at the end of the message.
    ///   - keep: Copies the payload of an entry of a group.
    /// - Throws: When the bytes end early or are no message; a configuration entry that does not hold
    ///   a configuration is refused too, and so are terms that no log has.
    package init(
        reading reader: inout ByteReader,
        keep: (GroupID, Span<UInt8>) -> SharedBytes = { SharedBytes(copying: $1) }
    ) throws(DecodingFailure) {
        let group = GroupID(try reader.read(UInt32.self, "group"))
        self.group = group
        from = try Self.readMember(&reader)
        to = try Self.readMember(&reader)
        term = try reader.readTerm("term")
        let offset = reader.offset
        guard let kind = Kind(rawValue: try reader.read(UInt8.self, "message kind")) else {
            throw DecodingFailure(what: "message kind", offset: offset)
        }
        body = try Self.readBody(kind, &reader) { keep(group, $0) }
        // Terms never fall along a log, and no log is ahead of the term of its replica.
        if case .append(let append) = body, append.lastTerm > term {
            throw DecodingFailure(what: "entry term", offset: offset)
        }
    }

    private var kind: Kind {
        switch body {
        case .preVote: .preVote
        case .preVoteResponse: .preVoteResponse
        case .vote: .vote
        case .voteResponse: .voteResponse
        case .append: .append
        case .appendAccepted: .appendAccepted
        case .appendRejected: .appendRejected
        case .heartbeat: .heartbeat
        case .heartbeatResponse: .heartbeatResponse
        case .timeoutNow: .timeoutNow
        case .readIndexRequest: .readIndexRequest
        case .readIndexResponse: .readIndexResponse
        }
    }

    private static func readMember(_ reader: inout ByteReader) throws(DecodingFailure) -> Member {
        let replica = ReplicaID(try reader.read(UInt64.self, "replica"))
        return Member(replica: replica, node: NodeID(try reader.read(UInt64.self, "node")))
    }

    private static func readBody(
        _ kind: Kind, _ reader: inout ByteReader, keep: (Span<UInt8>) -> SharedBytes
    ) throws(DecodingFailure) -> Body {
        switch kind {
        case .preVote: return .preVote(try VoteRequest(reading: &reader))
        case .preVoteResponse: return .preVoteResponse(try VoteResponse(reading: &reader))
        case .vote: return .vote(try VoteRequest(reading: &reader))
        case .voteResponse: return .voteResponse(try VoteResponse(reading: &reader))
        case .append: return .append(try Append(reading: &reader, keep: keep))
        case .appendAccepted:
            let match = try reader.readIndex("match")
            return .appendAccepted(
                match: match, session: try reader.read(UInt32.self, "session"))
        case .appendRejected: return .appendRejected(try Rejection(reading: &reader))
        case .heartbeat:
            let commit = try reader.readIndex("commit index")
            let clock = try reader.readStamp("clock")
            let round = try reader.read(UInt64.self, "round")
            return .heartbeat(Heartbeat(commitIndex: commit, clock: clock, round: round))
        case .heartbeatResponse:
            let round = try reader.read(UInt64.self, "round")
            let matched = try reader.readIndex("matched index")
            return .heartbeatResponse(
                round: round, matched: matched, impairment: try ReplicaImpairment(reading: &reader),
                memoryLeft: Int(clamping: try reader.read(UInt64.self, "memory left")))
        case .timeoutNow: return .timeoutNow
        case .readIndexRequest:
            return .readIndexRequest(number: try reader.read(UInt64.self, "request number"))
        case .readIndexResponse:
            let number = try reader.read(UInt64.self, "request number")
            guard try reader.read(UInt8.self, "read index flag") != 0 else {
                return .readIndexResponse(number: number, nil)
            }
            let readIndex = ReadIndex(
                index: try reader.readIndex("read index"),
                entryTerm: try reader.readTerm("entry term"), clock: try reader.readStamp("clock"))
            return .readIndexResponse(number: number, readIndex)
        }
    }
}

extension RaftMessage.VoteRequest {
    fileprivate func encode(into bytes: inout [UInt8]) {
        bytes.append(littleEndian: lastIndex.rawValue)
        bytes.append(littleEndian: lastTerm.rawValue)
        bytes.append(isTransfer ? 1 : 0)
    }

    fileprivate init(reading reader: inout ByteReader) throws(DecodingFailure) {
        lastIndex = try reader.readIndex("last index")
        lastTerm = try reader.readTerm("last term")
        isTransfer = try reader.read(UInt8.self, "transfer flag") != 0
    }
}

extension RaftMessage.VoteResponse {
    fileprivate func encode(into bytes: inout [UInt8]) {
        bytes.append((isGranted ? 1 : 0) | (isAmnesiac ? 2 : 0) | (mayLackPeriodicEntries ? 4 : 0))
        clock.encode(into: &bytes)
    }

    fileprivate init(reading reader: inout ByteReader) throws(DecodingFailure) {
        let flags = try reader.read(UInt8.self, "vote flags")
        isGranted = flags & 1 != 0
        isAmnesiac = flags & 2 != 0
        mayLackPeriodicEntries = flags & 4 != 0
        clock = try ClockReport(reading: &reader)
    }
}

extension RaftMessage.Rejection {
    fileprivate func encode(into bytes: inout [UInt8]) {
        bytes.append(littleEndian: previousIndex.rawValue)
        bytes.append(littleEndian: hintIndex.rawValue)
        bytes.append(littleEndian: hintTerm.rawValue)
        bytes.append(littleEndian: session)
        bytes.append(littleEndian: nonce)
    }

    fileprivate init(reading reader: inout ByteReader) throws(DecodingFailure) {
        previousIndex = try reader.readIndex("previous index")
        hintIndex = try reader.readIndex("hint index")
        hintTerm = try reader.readTerm("hint term")
        session = try reader.read(UInt32.self, "session")
        nonce = try reader.read(UInt64.self, "nonce")
    }
}

extension RaftMessage.Append {
    fileprivate func encode(into bytes: inout [UInt8]) {
        bytes.append(addingCapacity: 48) { fields in
            fields.append(littleEndian: previousIndex.rawValue)
            fields.append(littleEndian: previousTerm.rawValue)
            fields.append(littleEndian: commitIndex.rawValue)
            fields.append(littleEndian: clock)
            fields.append(littleEndian: session)
            fields.append(littleEndian: nonce)
            fields.append(littleEndian: UInt32(entries.count))
        }
        for entry in entries {
            bytes.append(addingCapacity: 21 + entry.payload.count) { fields in
                fields.append(littleEndian: entry.term.rawValue)
                fields.append(entry.kind.rawValue)
                fields.append(littleEndian: entry.stamp)
                fields.append(littleEndian: UInt32(entry.payload.count))
                fields.append(copying: entry.payload.span)
            }
        }
    }

    fileprivate init(reading reader: inout ByteReader, keep: (Span<UInt8>) -> SharedBytes)
        throws(DecodingFailure)
    {
        previousIndex = try reader.readIndex("previous index")
        previousTerm = try reader.readTerm("previous term")
        commitIndex = try reader.readIndex("commit index")
        clock = try reader.readStamp("clock")
        session = try reader.read(UInt32.self, "session")
        nonce = try reader.read(UInt64.self, "nonce")
        entries = []
        var index = previousIndex
        for _ in 0..<(try reader.read(UInt32.self, "entry count")) {
            index = index.next
            let offset = reader.offset
            let entry = try Self.readEntry(index, &reader, keep: keep)
            guard entry.term >= lastTerm else {
                throw DecodingFailure(what: "entry term", offset: offset)
            }
            entries.append(entry)
        }
    }

    /// The term of the last entry, or of the one before them if there is none.
    fileprivate var lastTerm: Term { entries.last?.term ?? previousTerm }

    private static func readEntry(
        _ index: LogIndex, _ reader: inout ByteReader, keep: (Span<UInt8>) -> SharedBytes
    ) throws(DecodingFailure) -> LogEntry {
        let term = try reader.readTerm("entry term")
        let offset = reader.offset
        guard let kind = EntryKind(rawValue: try reader.read(UInt8.self, "entry kind")) else {
            throw DecodingFailure(what: "entry kind", offset: offset)
        }
        let stamp = try reader.readStamp("entry stamp")
        let byteCount = Int(try reader.read(UInt32.self, "entry payload"))
        let payload = try reader.readBytes(byteCount, "entry payload", keep: keep)
        if kind == .configuration {
            var inner = ByteReader(payload.array)
            _ = try Configuration(reading: &inner)
            try inner.expectEnd("configuration")
        }
        return LogEntry(term: term, index: index, kind: kind, stamp: stamp, payload: payload)
    }
}
