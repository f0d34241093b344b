import DequeModule

/// Requests and replies to one node that are too long for a frame. They leave in parts, only as fast as the link takes
/// them, so that short ones go in between.
struct LongItems: Sendable {
    enum Item: Sendable {
        case request(ForwardItem)
        case reply(ForwardNumber, to: FlowAddress)
        /// A reply that precedes its verdict.
        case receipt(attempt: UInt64, number: UInt32, to: FlowAddress)
        /// It is not split, so it has its bytes here.
        case verdict([UInt8], to: FlowAddress)

        private var settled: FlowAddress? {
            switch self {
            case .receipt(_, _, let address), .verdict(_, let address): address
            case .request, .reply: nil
            }
        }

        /// Whether the two must arrive in their order: what one connection asks, the replies to one flow, or its settlement.
        func isInLine(with other: Self) -> Bool {
            switch (self, other) {
            case (.request(let one), .request(let other)): one.connection == other.connection
            case (.reply(_, let one), .reply(_, let other)): one.isSameFlow(as: other)
            default: settled.flatMap { other.settled?.isSameFlow(as: $0) } ?? false
            }
        }
    }

    private struct Waiting: Sendable {
        let item: Item
        let bytes: [UInt8]
        var sentByteCount = 0
    }

    /// A part of an item, and what else is to be said of it.
    struct Part {
        let item: Item
        let bytes: [UInt8]
        let range: Range<Int>
    }

    /// Each in its order; none is empty. The line that is next comes first.
    private var lines: Deque<Deque<Waiting>> = []
    /// Whether the link has still to take what was sent last.
    var isLinkBusy = false

    var isEmpty: Bool { lines.isEmpty }

    /// The bytes of replies that are waiting, without the flow that has most: one huge reply must not hold up the others.
    var replyBacklog: Int {
        var (sum, largest) = (0, 0)
        for line in lines {
            guard case .reply = line[0].item else { continue }
            let byteCount = line.reduce(0) { $0 + $1.bytes.count }
            (sum, largest) = (sum + byteCount, max(largest, byteCount))
        }
        return sum - largest
    }

    /// Whether an item would have to wait for others that are still to be sent.
    func hasLine(for item: Item) -> Bool { line(for: item) != nil }

    private func line(for item: Item) -> Int? {
        lines.firstIndex { $0[0].item.isInLine(with: item) }
    }

    /// The flow's client is gone.
    mutating func dropReplies(to address: FlowAddress) {
        let reply = Item.reply(ForwardNumber(sequence: 0), to: address)
        lines.removeAll { $0[0].item.isInLine(with: reply) }
    }

    mutating func add(_ item: Item, _ bytes: [UInt8]) {
        let waiting = Waiting(item: item, bytes: bytes)
        if let line = line(for: item) {
            lines[line].append(waiting)
        } else {
            lines.append([waiting])
        }
    }

    /// The next part. The lines take turns.
    mutating func next(byteCount: Int) -> Part? {
        guard var line = lines.popFirst(), var first = line.popFirst() else { return nil }
        let end = min(first.sentByteCount + byteCount, first.bytes.count)
        let part = Part(item: first.item, bytes: first.bytes, range: first.sentByteCount..<end)
        first.sentByteCount = end
        if end < first.bytes.count { line.prepend(first) }
        if !line.isEmpty { lines.append(line) }
        return part
    }
}
