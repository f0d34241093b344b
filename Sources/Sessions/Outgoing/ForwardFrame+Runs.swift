import NodeProtocol
import Primitives
import RESP
import ShardState

/// Consecutive requests of one client's pipeline for one shard: only reads, or only writes.
package struct RequestRun: ~Copyable {
    private let addressOnly = OwnedAddressOnly()
    package let database: DatabaseID
    package let isWrite: Bool
    private var items = InlineArray<16, (slot: SlotID, byteCount: UInt32)>(
        repeating: (SlotID(0), 0))
    package private(set) var count = 0
    package private(set) var byteCount = 0
    private(set) var hasOneSlot = true

    @inline(__always)
    package init(database: DatabaseID, isWrite: Bool) {
        self.database = database
        self.isWrite = isWrite
    }

    @inline(__always)
    package mutating func append(slot: SlotID, byteCount: Int) {
        items[count] = (slot, UInt32(truncatingIfNeeded: byteCount))
        if slot != items[0].slot { hasOneSlot = false }
        count &+= 1
        self.byteCount &+= byteCount
    }

    package mutating func removeAll() { (count, byteCount, hasOneSlot) = (0, 0, true) }

    package subscript(index: Int) -> (slot: SlotID, byteCount: Int) {
        @inline(__always) get { (items[index].slot, Int(items[index].byteCount)) }
    }
}

/// Fixed-offset coding of the two items that make up most of a frame. ``ForwardReader`` reads the same bytes, and reports their errors.
extension ForwardFrame {
    /// A `request` or `subrequest` item that doesn't begin an attempt.
    package struct OrdinaryRequest {
        package let flow: FlowKey
        package private(set) var number: ForwardNumber
        package let location: KeyLocation
        package let version: RESPVersion
        package let isSubrequest: Bool
        package let touchesKeys: Bool
        /// See ``AttemptTracking``.
        package var unanswered: UInt16? {
            unansweredAtHead.map { UInt16(clamping: Int($0) &+ Int(position)) }
        }
        private let unansweredAtHead: UInt16?
        /// Where the frame has the request.
        package private(set) var bytes: Range<Int>
        /// The offset of the item that has its header, and its position behind that one.
        package let head: Int
        package private(set) var position: UInt8 = 0

        package init?(at offset: Int, of frame: Span<UInt8>) {
            let continuation = RunContinuation(at: offset, of: frame)
            self.init(head: continuation?.head ?? offset, of: frame)
            if let continuation { move(to: continuation) }
        }

        /// Becomes the next item if that continues its run.
        @inline(always)
        package mutating func advance(in frame: Span<UInt8>) -> Bool {
            guard let next = RunContinuation(at: bytes.upperBound, of: frame), next.head == head
            else { return false }
            move(to: next)
            return true
        }

        @inline(always)
        private mutating func move(to next: RunContinuation) {
            number.number &+= UInt32(next.position) &- UInt32(position)
            (position, bytes) = (next.position, next.bytes)
        }

        @inline(always)
        private init?(head offset: Int, of frame: Span<UInt8>) {
            head = offset
            guard let header = Header(at: offset, of: frame),
                header.kind == Kind.request.rawValue || header.kind == Kind.subrequest.rawValue,
                header.number.number > 0,
                let database = DatabaseID(rawValue: header.load(at: 21)),
                case let slot = SlotID(header.load(at: 22) as UInt16), slot.rawValue < SlotID.count,
                case let flags = header.load(at: 24) as UInt8,
                let version = RESPVersion(rawValue: flags & ~(noTouchBit | trackingBit)),
                let bytes = header.payload(sizedAt: flags & trackingBit == 0 ? 25 : 27)
            else { return nil }
            (flow, number, self.version, self.bytes) = (
                header.flow, header.number, version, bytes
            )
            location = KeyLocation(slot: slot, database: database)
            isSubrequest = header.kind == Kind.subrequest.rawValue
            touchesKeys = flags & noTouchBit == 0
            unansweredAtHead = flags & trackingBit == 0 ? nil : header.load(at: 25) as UInt16
        }
    }

    /// A `reply` item that is not a chunk of a longer reply.
    package struct WholeReply {
        package let flow: FlowKey
        package private(set) var number: ForwardNumber
        /// Where the frame has the reply.
        package private(set) var bytes: Range<Int>
        /// The offset of the item that has its header, and its position behind that one.
        package let head: Int
        package private(set) var position: UInt8 = 0

        package init?(at offset: Int, of frame: Span<UInt8>) {
            let continuation = RunContinuation(at: offset, of: frame)
            self.init(head: continuation?.head ?? offset, of: frame)
            if let continuation { move(to: continuation) }
        }

        /// Becomes the next item if that continues its run.
        @inline(always)
        package mutating func advance(in frame: Span<UInt8>) -> Bool {
            guard let next = RunContinuation(at: bytes.upperBound, of: frame), next.head == head
            else { return false }
            move(to: next)
            return true
        }

        @inline(always)
        private mutating func move(to next: RunContinuation) {
            number.number &+= UInt32(next.position) &- UInt32(position)
            (position, bytes) = (next.position, next.bytes)
        }

        @inline(always)
        private init?(head offset: Int, of frame: Span<UInt8>) {
            head = offset
            guard let header = Header(at: offset, of: frame), header.kind == Kind.reply.rawValue,
                header.load(at: 21) as UInt64 == 0, let bytes = header.payload(sizedAt: 29)
            else { return nil }
            (flow, number, self.bytes) = (header.flow, header.number, bytes)
        }
    }

    /// An item that takes its header from the head of its run.
    struct RunContinuation {
        let position: UInt8
        let head: Int
        let bytes: Range<Int>

        @inline(always)
        init?(at offset: Int, of frame: Span<UInt8>) {
            guard frame.count &- offset > 8 else { return nil }
            let word = frame.littleEndian(UInt64.self, at: offset)
            guard UInt8(truncatingIfNeeded: word) == Kind.continuation.rawValue else { return nil }
            position = UInt8(truncatingIfNeeded: word >> 8)
            head = offset &- Int(word >> 16 & 0xFFFF)
            let (start, end) = (offset &+ 8, offset &+ 8 &+ Int(word >> 32))
            guard head >= headerByteCount, start < end, end <= frame.count else { return nil }
            bytes = start..<end
        }

        /// `nil` if the head is too far back.
        @inline(always)
        static func header(position: Int, distance: Int, byteCount: Int) -> UInt64? {
            guard position <= 0xFF, distance <= 0xFFFF else { return nil }
            return UInt64(truncatingIfNeeded: byteCount << 32 | distance << 16 | position << 8)
                | UInt64(Kind.continuation.rawValue)
        }
    }

    /// The first bytes of an item. Their count is constant, so loads need no further bounds checks.
    private struct Header: ~Escapable {
        private let bytes: Span<UInt8>
        private let offset: Int
        private let frameByteCount: Int

        @_lifetime(copy frame) @inline(__always)
        init?(at offset: Int, of frame: Span<UInt8>) {
            guard frame.count - offset >= replyHeaderByteCount else { return nil }
            bytes = frame.extracting(offset..<offset + replyHeaderByteCount)
            self.offset = offset
            frameByteCount = frame.count
        }

        var kind: UInt8 { @inline(__always) get { load(at: 0) } }

        var flow: FlowKey {
            @inline(__always) get {
                FlowKey(
                    connection: ConnectionID(index: load(at: 1), generation: load(at: 5)),
                    group: GroupID(load(at: 9) as UInt32))
            }
        }

        var number: ForwardNumber {
            @inline(__always) get { ForwardNumber(attempt: load(at: 13), number: load(at: 17)) }
        }

        @inline(__always)
        func load<Value: FixedWidthInteger & BitwiseCopyable>(at position: Int) -> Value {
            bytes.littleEndian(Value.self, at: position)
        }

        /// `nil` if it is empty or truncated.
        @inline(__always)
        func payload(sizedAt position: Int) -> Range<Int>? {
            let start = offset &+ position &+ 4
            let end = start &+ Int(load(at: position) as UInt32)
            return start < end && end <= frameByteCount ? start..<end : nil
        }
    }

    /// Encodes the headers of consecutive replies of one flow, whose bytes are written in place.
    package struct ReplyRunEncoder {
        private var head: Int?
        private var position = 0

        @inline(always)
        package init() {}

        @inline(always)
        package mutating func beginReply(to request: OrdinaryRequest, in items: inout ByteBuffer) {
            position &+= 1
            if request.position > 0, let head,
                let header = RunContinuation.header(
                    position: position, distance: items.count &- head, byteCount: 0)
            {
                return items.append(8, of: header)
            }
            (head, position) = (items.count, 0)
            let (flow, number) = (request.flow, request.number)
            items.append(5, of: UInt64(Kind.reply.rawValue) | UInt64(flow.connection.index) << 8)
            items.append(
                8, of: UInt64(flow.connection.generation) | UInt64(flow.group.rawValue) << 32)
            items.append(8, of: UInt64(number.attempt) | UInt64(number.number) << 32)
            items.append(8, of: 0)
            items.append(4, of: 0)
        }

        /// `start` is the offset of the reply's first byte.
        @inline(always)
        package func endReply(at start: Int, in items: inout ByteBuffer) {
            let byteCount = items.count &- start
            guard byteCount > 0xFF else {
                return items[start &- 4] = UInt8(truncatingIfNeeded: byteCount)
            }
            items.store(littleEndian: UInt32(truncatingIfNeeded: byteCount), at: start &- 4)
        }
    }

    /// Appends an item for each request of a run. `first` describes the first one, which must not begin an attempt.
    static func append(
        _ run: borrowing RequestRun, _ requests: Span<UInt8>, first: ForwardItem,
        isCompact: Bool = false, to bytes: inout [UInt8]
    ) {
        guard
            case .request(
                let flow, var number, _, let version, .first, let touchesKeys, let tracking) =
                first, number.number > 0
        else { preconditionFailure("a run can't begin with \(first)") }
        let flags = flags(version, touchesKeys: touchesKeys, isTracked: tracking != nil)
        let common = UInt32(run.database.rawValue) | UInt32(flags) << 24
        // Too generous a bound would reallocate a frame that has room.
        let headCount = isCompact && run.hasOneSlot && run.byteCount < 0x8000 ? 1 : run.count
        let capacity = headCount * requestHeaderByteCount + run.count * 8 + run.byteCount
        bytes.append(addingCapacity: capacity) { items in
            var (offset, head, headIndex) = (0, 0, 0)
            for index in 0..<run.count {
                let (slot, byteCount) = run[index]
                if isCompact, index > 0, slot == run[headIndex].slot,
                    let header = RunContinuation.header(
                        position: index &- headIndex, distance: items.count &- head,
                        byteCount: byteCount)
                {
                    items.append(littleEndian: header)
                } else {
                    (head, headIndex) = (items.count, index)
                    append(.request, flow, to: &items)
                    append(number, to: &items)
                    items.append(littleEndian: common | UInt32(slot.rawValue) << 8)
                    if let tracking {
                        items.append(
                            littleEndian: UInt16(clamping: Int(tracking.unanswered) &+ index))
                    }
                    items.append(littleEndian: UInt32(truncatingIfNeeded: byteCount))
                }
                items.append(copying: requests.extracting(offset..<offset &+ byteCount))
                offset &+= byteCount
                number.number &+= 1
            }
        }
    }
}
