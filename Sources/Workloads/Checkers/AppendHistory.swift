import Primitives

/// Judges one key whose value is a list of unique write IDs, so that each read reveals the order of the writes.
///
/// The key may vanish at any time, unless it ``mustStay``. The first ID of a value identifies one lifetime of the key.
struct AppendHistory {
    /// When and where a step was requested.
    struct Call {
        var connection: Int
        /// Rises with each step that is sent.
        var sequence: Int
        var sent: UInt64
        var answered = HistoryEntry.openEnd

        func isPipelined(before other: Call) -> Bool {
            connection == other.connection && sequence < other.sequence
        }

        /// Whether it has certainly taken effect first.
        func precedes(_ other: Call) -> Bool {
            answered < other.sent || answered != HistoryEntry.openEnd && isPipelined(before: other)
        }
    }

    struct Write {
        var call: Call
        /// `nil` for a deletion.
        var id: Int?
        var events: [String] = []
        /// Whether it is in a transaction with other keys and without a script.
        var mayBeShipped = false
    }

    struct Read {
        enum Freshness: Equatable {
            case linearizable
            /// It may miss other connections' writes of so many nanoseconds.
            case bounded(UInt64)
            /// A tracking client of `node` had no invalidation yet at ``Call/sent``.
            case cached(node: Int)
        }

        var call: Call
        /// Empty for a missing key.
        var ids: [Int]
        var freshness = Freshness.linearizable
    }

    let mustStay: Bool
    /// Those that were not refused.
    var writes: [Write] = []
    var reads: [Read] = []

    /// The IDs in a value: numbers that end with a comma, and then any padding.
    static func ids(in value: some StringProtocol) -> [Int] {
        value.prefix { $0 != "x" }.split(separator: ",").map { Int($0) ?? -1 }
    }

    func write(_ id: Int) -> Write? { writes.first { $0.id == id } }

    /// The first read that is wrong.
    func fault(bound: DeliveryBound) -> String? {
        var predecessors = SortedMap<Int, [Int]>()
        for read in reads {
            guard let fault = orderFault(in: read, &predecessors) ?? omission(in: read, bound)
            else { continue }
            return
                "was \(read.ids) for a \(read.freshness) read sent at \(timeText(read.call.sent)), but \(fault)"
        }
        return nil
    }

    private func orderFault(in read: Read, _ predecessors: inout SortedMap<Int, [Int]>) -> String? {
        var previous: Call?
        for (position, id) in read.ids.enumerated() {
            guard let call = write(id)?.call else { return "\(id) was refused or never sent" }
            if call.sent > read.call.answered || read.call.isPipelined(before: call) {
                return "\(id) is a later write"
            }
            if let previous, call.precedes(previous) { return "\(id) preceded its predecessor" }
            let before = Array(read.ids[..<position].suffix(1))
            if let other = predecessors[id], other != before {
                return "\(id) also follows \(other)"
            }
            (predecessors[id], previous) = (before, call)
        }
        return nil
    }

    /// A lifetime that began before another call, and that a later read still sees, must include what that call did or saw.
    private func omission(in read: Read, _ bound: DeliveryBound) -> String? {
        let first = read.ids.first
        let proofs =
            first.map { id in
                writes.filter { $0.id == id }.map(\.call)
                    + reads.filter { $0.ids.first == id }.map(\.call)
            } ?? []
        func isInLifetime(_ call: Call) -> Bool { proofs.contains { $0.precedes(call) } }
        func isDue(_ call: Call, isWrite: Bool) -> Bool {
            switch read.freshness {
            case .linearizable: call.precedes(read.call)
            case .bounded(let age):
                call.precedes(read.call)
                    && (call.answered + age < read.call.sent
                        || isWrite && call.isPipelined(before: read.call))
            case .cached(let node): bound.deadline(after: call.answered, on: node) < read.call.sent
            }
        }
        for write in writes where isDue(write.call, isWrite: true) {
            guard write.id.map(read.ids.contains) != true, mustStay || isInLifetime(write.call)
            else { continue }
            return "\(write.id.map { "write \($0)" } ?? "a deletion") was acknowledged at "
                + timeText(write.call.answered)
        }
        for other in reads
        where other.freshness == .linearizable && isDue(other.call, isWrite: false) {
            let isKept = read.ids.starts(with: other.ids) && (mustStay || !other.ids.isEmpty)
            guard !isKept, mustStay || isInLifetime(other.call) else { continue }
            return "\(other.ids) at \(timeText(other.call.answered))"
        }
        return nil
    }
}
