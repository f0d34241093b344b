import NodeProtocol
import Primitives
import RESP
import ShardState

/// Names a flow: the requests of one standalone client to one shard, which are done in the order in which
/// it sent them.
package struct FlowKey: Equatable, Sendable {
    /// Its id on its own loop.
    package var connection: ConnectionID
    package var group: GroupID

    package init(connection: ConnectionID, group: GroupID) {
        self.connection = connection
        self.group = group
    }
}

/// The number of a request within its flow.
package struct ForwardNumber: Equatable, Sendable {
    package var attempt: UInt32
    package var number: UInt32

    package init(attempt: UInt32, number: UInt32) {
        self.attempt = attempt
        self.number = number
    }

    /// As the number of a session's reply.
    package init(sequence: UInt64) {
        attempt = UInt32(truncatingIfNeeded: sequence >> 32)
        number = UInt32(truncatingIfNeeded: sequence)
    }

    package var sequence: UInt64 { UInt64(attempt) << 32 | UInt64(number) }
}

/// Requests of standalone clients on their way to the leader of a shard, and its replies.
///
/// What one client asks of one shard is a *flow*. While one node leads the shard, it gets the requests in one
/// *attempt*, numbered from 0. All that follows a request that is missing or refused is refused.
///
/// A frame is `UInt16` loop · `UInt64` incarnation · items: the loop is the connections' own, the
/// incarnation tells one process of their node from the next. An item is a byte for its kind · `UInt32`
/// connection index · `UInt32` connection generation · `UInt32` group, and then:
///
/// ```
/// 1 request  UInt32 attempt · UInt32 number · UInt8 database · UInt16 slot · UInt8 RESP version, plus 128 after
///            `CLIENT NO-TOUCH ON` (from feature version 6 on) · UInt32 byte count · the request as the client sent it
/// 2 closed   nothing: the connection is gone; the group is 0
/// 3 reply    UInt32 attempt · UInt32 number · UInt32 bytes of it before (``position(_:)``) · UInt32 bytes of it after, or
///            the largest number · UInt32 byte count · bytes
/// 4 refusal  UInt32 attempt · UInt32 number: from this one on, none was done or will be
/// 5 subrequest  as 1: one of those that a client's request was split into; it is counted where that was done
/// 6 waits    UInt32 attempt · UInt32 number · UInt64 its number in the shard's queue, 0 for a read
///            · UInt32 byte count · bytes: the request waits until it can be served; if it must be asked again,
///            then as in these bytes, or as it was if there are none
/// 7 unblock  UInt8 ending (``WaitEnding``): the connection's request must not wait any longer
/// 8 again    UInt64 its number in the queue of a leader that was lost · the rest as 1: to be done only if the
///            shard has dropped that one
/// 9 sharded  UInt32 byte count · key · UInt32 byte count · ``StreamSharding``: the key is that of a sharded stream,
///            whose partitions are to be asked; a refusal follows
/// 10 part    UInt32 byte count · the next part of a request (``RequestInParts``), which comes as 1, 5 or 8 without any
///            bytes when this was the last
/// 11 replica  as 1: another loop of the node is to do it with its replica, be that the leader or not
/// 12 interests  UInt32 attempt · UInt64 offset · UInt32 byte count · bytes: a ``FeedChunk`` for a leader; the connection is 0
/// 13 news    the same from a leader
/// 14 keepalive  UInt8 1 in the first frame of a link, else 0; connection and group are 0 (from feature version 10 on)
/// 15 busy    nothing: the shard's replies are late since a worker thread has its state (from feature version 11 on)
/// 16 shadow  as 1, with the number of an earlier read: it is to be logged, and gets no reply (this and the rest from feature version 12 on)
/// 17 settle  UInt32 byte count · ``SettleQuery``
/// 18 verdict  UInt32 byte count · ``Verdict``
/// 19 position  UInt32 byte count · UInt64 the shard's applied index; the connection is 0
/// 20 receipt  UInt32 byte count · ``ReceiptPart``
/// 22 detour  as 4, and those of database 0 are to go to its home shard at once (from feature version 15 on)
/// 23 numbered stream  UInt8 database · the rest as 9 (from feature version 15 on). Without a key: `FLUSHDB` must go to all shards
/// 24 batch   UInt32 byte count · ``ReadBatch`` (from feature version 15 on)
/// 25 batchReply  UInt32 byte count · ``ReadBatch/Reply``
/// 26 hold    UInt8 1 to hold large replies, 0 to release them (``ReplyHolds``); connection and group are 0 (from feature version 16 on)
/// 27 vote    UInt64 replica · UInt64 term: a ``ReadVote``, ahead of the requests; the connection is 0 (from feature version 17 on)
/// 28 rollCall  UInt64 round: the leader asks whether the event loop's blocked clients are still there; the connection is 0 (from feature version 17 on)
/// 29 present  UInt64 round: the answer, behind the cancellations of the clients that have left
/// 30 credit  UInt32 how many more jobs the client has taken (``RequeueCredit``); in both directions (from feature version 17 on)
/// ```
///
/// From feature version 14 on, a run of requests or replies may omit all headers but the first, its *head*. Each later item is then the byte 21
/// · `UInt8` its position in the run · `UInt16` the distance back to the head · `UInt32` byte count · bytes. Only such a request gets such a reply.
///
/// A request of a pinned attempt has 64 added to its version, which is followed by ``AttemptTracking``: `UInt16` unanswered, and
/// in request 0 `UInt64` attempt · `UInt64` term.
///
/// Numbers have their lowest byte first. Requests, `closed`, `unblock`, `interests`, `keepalive`, `settle`, `hold`, `vote` and `present` go to a
/// leader, the others come from one.
package enum ForwardFrame {
    package static let headerByteCount = 10
    /// In the byte of a request's RESP version: the request is no use of its keys.
    static let noTouchBit: UInt8 = 128
    static let trackingBit: UInt8 = 64

    package enum Kind: UInt8 {
        case request = 1
        case closed = 2
        case reply = 3
        case refusal = 4
        case subrequest = 5
        case waits = 6
        case unblock = 7
        case again = 8
        case sharded = 9
        case part = 10
        case replica = 11
        case interests = 12
        case news = 13
        case keepalive = 14
        case busy = 15
        case shadow = 16
        case settle = 17
        case verdict = 18
        case position = 19
        case receipt = 20
        case continuation = 21
        case detour = 22
        case numberedStream = 23
        case batch = 24
        case batchReply = 25
        case hold = 26
        case vote = 27
        case rollCall = 28
        case present = 29
        case credit = 30
    }

    package static func begin(loop: Int, incarnation: UInt64) -> [UInt8] {
        var bytes: [UInt8] = []
        // The largest size that the allocator serves from its thread cache.
        bytes.reserveCapacity(1000)
        bytes.append(addingCapacity: headerByteCount) { header in
            header.append(littleEndian: UInt16(loop))
            header.append(littleEndian: incarnation)
        }
        return bytes
    }

    package static func append(
        request: Span<UInt8>, at target: KeyLocation, version: RESPVersion, of flow: FlowKey,
        _ number: ForwardNumber, _ occasion: ForwardOccasion, touchesKeys: Bool = true,
        tracking: AttemptTracking? = nil,
        to bytes: inout [UInt8]
    ) {
        bytes.append(addingCapacity: requestHeaderByteCount + request.count) { item in
            switch occasion {
            case .first: append(.request, flow, to: &item)
            case .subrequest: append(.subrequest, flow, to: &item)
            case .replica: append(.replica, flow, to: &item)
            case .shadow: append(.shadow, flow, to: &item)
            case .again(let wait):
                append(.again, flow, to: &item)
                item.append(littleEndian: wait)
            }
            append(number, to: &item)
            item.append(target.database.rawValue)
            item.append(littleEndian: target.slot.rawValue)
            item.append(flags(version, touchesKeys: touchesKeys, isTracked: tracking != nil))
            if let tracking { item.append(littleEndian: tracking.unanswered) }
            if let pin = tracking?.pin {
                item.append(littleEndian: pin.attempt)
                item.append(littleEndian: pin.term.rawValue)
            }
            item.append(littleEndian: UInt32(request.count))
            item.append(copying: request)
        }
    }

    static func flags(_ version: RESPVersion, touchesKeys: Bool, isTracked: Bool) -> UInt8 {
        version.rawValue | (touchesKeys ? 0 : noTouchBit) | (isTracked ? trackingBit : 0)
    }

    /// At most what a request's item has before the request.
    static let requestHeaderByteCount = 55
    static let replyHeaderByteCount = 33

    package static func append(closed connection: ConnectionID, to bytes: inout [UInt8]) {
        append(.closed, FlowKey(connection: connection, group: .metadata), to: &bytes)
    }

    package static func append(
        chunk: Range<Int>, of reply: Span<UInt8>, _ number: ForwardNumber, _ flow: FlowKey,
        to bytes: inout [UInt8]
    ) {
        bytes.append(addingCapacity: replyHeaderByteCount + chunk.count) { item in
            append(.reply, flow, to: &item)
            append(number, to: &item)
            item.append(littleEndian: position(chunk.lowerBound))
            item.append(littleEndian: UInt32(clamping: reply.count - chunk.upperBound))
            item.append(littleEndian: UInt32(chunk.count))
            item.append(copying: reply.extracting(chunk))
        }
    }

    /// Appends a reply that needs only one chunk.
    @inline(__always)
    static func append(
        whole reply: Span<UInt8>, _ number: ForwardNumber, _ flow: FlowKey,
        to bytes: inout [UInt8]
    ) {
        bytes.append(addingCapacity: replyHeaderByteCount + reply.count) { item in
            append(.reply, flow, to: &item)
            append(number, to: &item)
            item.append(littleEndian: UInt64(0))
            item.append(littleEndian: UInt32(reply.count))
            item.append(copying: reply)
        }
    }

    /// Where in its reply a chunk begins. Behind 4 GiB the numbers begin again, with 1: only the first chunk has 0.
    package static func position(_ offset: Int) -> UInt32 {
        offset == 0 ? 0 : UInt32((offset - 1) % Int(UInt32.max)) + 1
    }

    package static func append(
        unblock ending: WaitEnding, _ flow: FlowKey, to bytes: inout [UInt8]
    ) {
        append(.unblock, flow, to: &bytes)
        bytes.append(ending.rawValue)
    }

    package static func append(
        waiting request: [UInt8], as blockedClient: UInt64, _ number: ForwardNumber,
        _ flow: FlowKey, to bytes: inout [UInt8]
    ) {
        append(.waits, flow, to: &bytes)
        append(number, to: &bytes)
        bytes.append(littleEndian: blockedClient)
        bytes.append(sized: request)
    }

    package static func append(
        refusalFrom number: ForwardNumber, isDetour: Bool = false, of flow: FlowKey,
        to bytes: inout [UInt8]
    ) {
        append(isDetour ? .detour : .refusal, flow, to: &bytes)
        append(number, to: &bytes)
    }

    package static func append(
        sharding: [UInt8], of key: Span<UInt8>, in database: DatabaseID, _ flow: FlowKey,
        to bytes: inout [UInt8]
    ) {
        append(database.isSharded ? .sharded : .numberedStream, flow, to: &bytes)
        if !database.isSharded { bytes.append(database.rawValue) }
        bytes.append(littleEndian: UInt32(key.count))
        bytes.append(copying: key)
        bytes.append(sized: sharding)
    }

    package static func append(
        part: Range<Int>, of request: Span<UInt8>, _ flow: FlowKey, to bytes: inout [UInt8]
    ) {
        append(.part, flow, to: &bytes)
        bytes.append(littleEndian: UInt32(RequestInParts.partHeaderByteCount + part.count))
        RequestInParts.append(part, of: request, to: &bytes)
    }

    /// `kind` is `interests` or `news`.
    package static func append(_ kind: Kind, _ chunk: FeedChunk, to bytes: inout [UInt8]) {
        let nobody = ConnectionID(index: 0, generation: 0)
        append(kind, FlowKey(connection: nobody, group: chunk.group), to: &bytes)
        bytes.append(littleEndian: chunk.attempt)
        bytes.append(littleEndian: chunk.offset)
        bytes.append(sized: chunk.bytes)
    }

    package static func appendKeepalive(isNewLink: Bool, to bytes: inout [UInt8]) {
        let nobody = ConnectionID(index: 0, generation: 0)
        append(.keepalive, FlowKey(connection: nobody, group: .metadata), to: &bytes)
        bytes.append(isNewLink ? 1 : 0)
    }

    package static func append(hold isHeld: Bool, to bytes: inout [UInt8]) {
        let nobody = ConnectionID(index: 0, generation: 0)
        append(.hold, FlowKey(connection: nobody, group: .metadata), to: &bytes)
        bytes.append(isHeld ? 1 : 0)
    }

    package static func append(_ vote: ReadVote, to bytes: inout [UInt8]) {
        let nobody = ConnectionID(index: 0, generation: 0)
        bytes.append(addingCapacity: voteByteCount) { item in
            append(.vote, FlowKey(connection: nobody, group: vote.group), to: &item)
            item.append(littleEndian: vote.replica.rawValue)
            item.append(littleEndian: vote.term.rawValue)
        }
    }

    static let voteByteCount = 29

    /// `kind` is `rollCall` or `present`.
    package static func append(
        _ kind: Kind, round: UInt64, of group: GroupID, to bytes: inout [UInt8]
    ) {
        let nobody = ConnectionID(index: 0, generation: 0)
        append(kind, FlowKey(connection: nobody, group: group), to: &bytes)
        bytes.append(littleEndian: round)
    }

    package static func append(credit count: Int, _ flow: FlowKey, to bytes: inout [UInt8]) {
        append(.credit, flow, to: &bytes)
        bytes.append(littleEndian: UInt32(clamping: count))
    }

    package static func append(busy flow: FlowKey, to bytes: inout [UInt8]) {
        append(.busy, flow, to: &bytes)
    }

    /// `kind` is `settle`, `verdict`, `receipt`, `position`, `batch` or `batchReply`.
    package static func append(
        _ kind: Kind, body: Span<UInt8>, _ flow: FlowKey, to bytes: inout [UInt8]
    ) {
        append(kind, flow, to: &bytes)
        bytes.append(littleEndian: UInt32(body.count))
        bytes.append(copying: body)
    }

    /// Hands on a part as it has come.
    package static func append(
        part: Span<UInt8>, _ flow: FlowKey, to bytes: inout [UInt8]
    ) {
        append(.part, flow, to: &bytes)
        bytes.append(littleEndian: UInt32(part.count))
        bytes.append(copying: part)
    }

    private static func append(_ kind: Kind, _ flow: FlowKey, to bytes: inout [UInt8]) {
        bytes.append(addingCapacity: 13) { append(kind, flow, to: &$0) }
    }

    @inline(__always)
    static func append(
        _ kind: Kind, _ flow: FlowKey, to item: inout OutputSpan<UInt8>
    ) {
        item.append(kind.rawValue)
        item.append(
            littleEndian: UInt64(flow.connection.index) | UInt64(flow.connection.generation)
                << 32)
        item.append(littleEndian: flow.group.rawValue)
    }

    private static func append(_ number: ForwardNumber, to bytes: inout [UInt8]) {
        bytes.append(addingCapacity: 8) { append(number, to: &$0) }
    }

    @inline(__always)
    static func append(_ number: ForwardNumber, to item: inout OutputSpan<UInt8>) {
        item.append(littleEndian: UInt64(number.attempt) | UInt64(number.number) << 32)
    }
}

/// Reads a frame's items in place.
package struct ForwardReader {
    package let loop: Int
    package let incarnation: UInt64
    private var reader: ByteReader
    private let frame: [UInt8]

    package enum Item {
        case request(
            FlowKey, ForwardNumber, KeyLocation, RESPVersion, ForwardOccasion, touchesKeys: Bool,
            AttemptTracking?, bytes: Range<Int>)
        case closed(ConnectionID)
        case reply(FlowKey, ForwardNumber, before: UInt32, after: Int, bytes: Range<Int>)
        case refusal(FlowKey, from: ForwardNumber)
        case detour(FlowKey, from: ForwardNumber)
        case waits(FlowKey, ForwardNumber, blockedClient: UInt64, request: Range<Int>)
        case unblock(FlowKey, ending: UInt8)
        case sharded(FlowKey, DatabaseID, key: Range<Int>, sharding: Range<Int>)
        case part(FlowKey, bytes: Range<Int>)
        case interests(ChunkPlace)
        case news(ChunkPlace)
        case keepalive(isNewLink: Bool)
        case hold(Bool)
        case vote(ReadVote)
        case rollCall(GroupID, round: UInt64)
        case present(GroupID, round: UInt64)
        case busy(GroupID)
        case credit(FlowKey, count: Int)
        case settle(FlowKey, bytes: Range<Int>)
        case verdict(FlowKey, bytes: Range<Int>)
        case receipt(FlowKey, bytes: Range<Int>)
        case batch(FlowKey, bytes: Range<Int>)
        case batchReply(FlowKey, bytes: Range<Int>)
        case position(GroupID, bytes: Range<Int>)
    }

    /// A ``FeedChunk`` within its frame. An item that held it would be slower to read, whatever its kind.
    package struct ChunkPlace {
        package let group: GroupID
        fileprivate let attempt: UInt32
        fileprivate let offset: UInt64
        fileprivate let bytes: Range<Int>

        package func chunk(in frame: [UInt8]) -> FeedChunk {
            FeedChunk(group: group, attempt: attempt, offset: offset, bytes: Array(frame[bytes]))
        }
    }

    package init(_ bytes: [UInt8]) throws(DecodingFailure) {
        (reader, frame) = (ByteReader(bytes), bytes)
        loop = Int(try reader.read(UInt16.self, "loop"))
        incarnation = try reader.read(UInt64.self, "incarnation")
    }

    /// Where the next item begins.
    package var offset: Int { reader.offset }

    /// Goes on behind items that the caller has read itself.
    package mutating func skip(to offset: Int) throws(DecodingFailure) {
        _ = try reader.skip(offset - reader.offset, "items")
    }

    /// The next item; `nil` at the end.
    package mutating func next() throws(DecodingFailure) -> Item? {
        guard !reader.isAtEnd else { return nil }
        let start = reader.offset
        guard let kind = ForwardFrame.Kind(rawValue: try reader.read(UInt8.self, "item")) else {
            throw DecodingFailure(what: "kind of an item", offset: start)
        }
        if kind == .continuation { return try readContinuation(at: start) }
        let flow = FlowKey(
            connection: ConnectionID(
                index: try reader.read(UInt32.self, "connection"),
                generation: try reader.read(UInt32.self, "connection")),
            group: GroupID(try reader.read(UInt32.self, "group")))
        switch kind {
        case .continuation: preconditionFailure("a continuation has no channel")
        case .closed: return .closed(flow.connection)
        case .busy: return .busy(flow.group)
        case .credit:
            return .credit(flow, count: Int(try reader.read(UInt32.self, "count of jobs")))
        case .keepalive: return .keepalive(isNewLink: try reader.read(UInt8.self, "new link") != 0)
        case .hold: return .hold(try reader.read(UInt8.self, "hold") != 0)
        case .vote:
            return .vote(
                ReadVote(
                    group: flow.group, replica: ReplicaID(try reader.read(UInt64.self, "replica")),
                    term: try reader.readTerm("term")))
        case .rollCall: return .rollCall(flow.group, round: try reader.read(UInt64.self, "round"))
        case .present: return .present(flow.group, round: try reader.read(UInt64.self, "round"))
        case .settle: return .settle(flow, bytes: try readBytes())
        case .verdict: return .verdict(flow, bytes: try readBytes())
        case .receipt: return .receipt(flow, bytes: try readBytes())
        case .batch: return .batch(flow, bytes: try readBytes())
        case .batchReply: return .batchReply(flow, bytes: try readBytes())
        case .position: return .position(flow.group, bytes: try readBytes())
        case .request, .subrequest, .again, .replica, .shadow:
            let occasion: ForwardOccasion =
                switch kind {
                case .subrequest: .subrequest
                case .replica: .replica
                case .shadow: .shadow
                case .again: .again(try reader.read(UInt64.self, "number of a waiter"))
                default: .first
                }
            let number = try readNumber()
            let target = try readTarget()
            let byte = try reader.read(UInt8.self, "RESP version")
            guard
                let version = RESPVersion(
                    rawValue: byte & ~(ForwardFrame.noTouchBit | ForwardFrame.trackingBit))
            else {
                throw DecodingFailure(what: "RESP version", offset: reader.offset - 1)
            }
            var tracking: AttemptTracking?
            if byte & ForwardFrame.trackingBit != 0 {
                tracking = AttemptTracking(
                    unanswered: try reader.read(UInt16.self, "unanswered"),
                    pin: number.number == 0 ? try AttemptPin(reading: &reader) : nil)
            }
            return .request(
                flow, number, target, version, occasion,
                touchesKeys: byte & ForwardFrame.noTouchBit == 0, tracking, bytes: try readBytes())
        case .reply:
            let number = try readNumber()
            let before = try reader.read(UInt32.self, "bytes before")
            let after = Int(try reader.read(UInt32.self, "bytes after"))
            return .reply(flow, number, before: before, after: after, bytes: try readBytes())
        case .refusal: return .refusal(flow, from: try readNumber())
        case .detour: return .detour(flow, from: try readNumber())
        case .waits:
            return .waits(
                flow, try readNumber(),
                blockedClient: try reader.read(UInt64.self, "number of a waiter"),
                request: try readBytes())
        case .unblock: return .unblock(flow, ending: try reader.read(UInt8.self, "ending"))
        case .sharded:
            return .sharded(flow, .sharded, key: try readBytes(), sharding: try readBytes())
        case .numberedStream:
            guard let database = DatabaseID(rawValue: try reader.read(UInt8.self, "database")),
                !database.isSharded
            else { throw DecodingFailure(what: "database", offset: reader.offset - 1) }
            return .sharded(flow, database, key: try readBytes(), sharding: try readBytes())
        case .part: return .part(flow, bytes: try readBytes())
        case .interests, .news:
            let chunk = ChunkPlace(
                group: flow.group, attempt: try reader.read(UInt32.self, "attempt"),
                offset: try reader.read(UInt64.self, "offset"),
                bytes: try readBytes())
            return kind == .interests ? .interests(chunk) : .news(chunk)
        }
    }

    private mutating func readContinuation(at start: Int) throws(DecodingFailure) -> Item {
        if let item = ForwardFrame.OrdinaryRequest(at: start, of: frame.span) {
            try skip(to: item.bytes.upperBound)
            return .request(
                item.flow, item.number, item.location, item.version,
                item.isSubrequest ? .subrequest : .first, touchesKeys: item.touchesKeys,
                item.unanswered.map { AttemptTracking(unanswered: $0) }, bytes: item.bytes)
        }
        guard let item = ForwardFrame.WholeReply(at: start, of: frame.span) else {
            throw DecodingFailure(what: "continuation of a run", offset: start)
        }
        try skip(to: item.bytes.upperBound)
        return .reply(item.flow, item.number, before: 0, after: 0, bytes: item.bytes)
    }

    private mutating func readNumber() throws(DecodingFailure) -> ForwardNumber {
        ForwardNumber(
            attempt: try reader.read(UInt32.self, "attempt"),
            number: try reader.read(UInt32.self, "number"))
    }

    private mutating func readTarget() throws(DecodingFailure) -> KeyLocation {
        let start = reader.offset
        let database = DatabaseID(rawValue: try reader.read(UInt8.self, "database"))
        let slot = SlotID(try reader.read(UInt16.self, "slot"))
        guard let database, slot.rawValue < SlotID.count else {
            throw DecodingFailure(what: "database and slot", offset: start)
        }
        return KeyLocation(slot: slot, database: database)
    }

    private mutating func readBytes() throws(DecodingFailure) -> Range<Int> {
        let byteCount = try reader.read(UInt32.self, "byte count")
        return try reader.skip(Int(byteCount), "bytes")
    }
}

/// Why a request is forwarded.
package enum ForwardOccasion: Equatable, Sendable {
    case first
    /// It is one of those that a client's request was split into.
    case subrequest
    /// It waited under this number with a leader that was lost: see ``Requester/formerWait``.
    case again(UInt64)
    /// It concerns this node's replica, whether it leads or not.
    case replica
    /// It is a copy of an unanswered read, to be logged ahead of a write.
    case shadow
}

/// What a request of a pinned attempt carries in addition.
package struct AttemptTracking: Equatable, Sendable {
    /// At most so many earlier requests of the flow are unanswered.
    package var unanswered: UInt16
    /// In request 0, and only there.
    package var pin: AttemptPin?

    package init(unanswered: UInt16, pin: AttemptPin? = nil) {
        self.unanswered = unanswered
        self.pin = pin
    }
}

/// What a loop sends to the leader of a shard for one of its standalone clients.
package enum ForwardItem {
    case request(
        of: FlowKey, ForwardNumber, at: KeyLocation, version: RESPVersion, ForwardOccasion,
        touchesKeys: Bool, AttemptTracking?)
    /// A ``SettleQuery`` takes the place of the request.
    case settle(FlowKey)
    /// The connection is gone.
    case closed(ConnectionID)
    /// `CLIENT UNBLOCK`, or a cancellation.
    case unblock(FlowKey, WaitEnding)
    /// The client has taken jobs from other shards.
    case credit(FlowKey, count: Int)

    /// The flow that it belongs to; that of a connection which is gone has no group.
    package var flow: FlowKey {
        switch self {
        case .request(let flow, _, _, _, _, _, _), .unblock(let flow, _),
            .settle(let flow), .credit(let flow, _):
            flow
        case .closed(let connection): FlowKey(connection: connection, group: .metadata)
        }
    }

    package var connection: ConnectionID { flow.connection }

    /// Adds the item to a frame, with the bytes of its request.
    package func append(_ request: Span<UInt8>, to bytes: inout [UInt8]) {
        switch self {
        case .request(
            let flow, let number, let location, let version, let occasion, let touchesKeys,
            let tracking):
            ForwardFrame.append(
                request: request, at: location, version: version, of: flow, number,
                occasion, touchesKeys: touchesKeys, tracking: tracking, to: &bytes)
        case .settle(let flow): ForwardFrame.append(.settle, body: request, flow, to: &bytes)
        case .closed(let connection): ForwardFrame.append(closed: connection, to: &bytes)
        case .credit(let flow, let count): ForwardFrame.append(credit: count, flow, to: &bytes)
        case .unblock(let flow, let ending):
            ForwardFrame.append(unblock: ending, flow, to: &bytes)
        }
    }
}
