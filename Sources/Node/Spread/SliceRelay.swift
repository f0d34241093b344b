import Keyspace
import Primitives
import ShardState

/// Carries one loan's large values from shard to shard, a slice at a time (docs/internals/spread.md). ``KeyBorrower`` performs the steps.
///
/// Invariants: at most one step is unanswered, and a parcel leaves only after all of its sliced values are staged.
struct SliceRelay {
    typealias Shipment = (keys: [[UInt8]], parcel: KeyParcel)

    enum Step {
        case read([UInt8], from: ValueSlice.Position, number: Int)
        case stage([UInt8], ValueSlice)
    }

    /// A step that takes longer waits for a failed shard.
    private static let busyMilliseconds = 500

    private var shipments: [Shipment] = []
    /// The item of the first shipment that is on its way.
    private var itemIndex = 0
    private var position = ValueSlice.Position.start
    private var stagedCount = 0
    /// Read, and not yet staged.
    private var slice: ValueSlice?
    private var sentAt: Instant?

    var isEmpty: Bool { shipments.isEmpty }
    var hasStep: Bool { !shipments.isEmpty && sentAt == nil }
    /// The keys whose values need slices.
    var largeKeys: [[UInt8]] {
        shipments.flatMap { zip($0.keys, $0.parcel.items).filter(\.1.isSliced).map(\.0) }
    }

    func isBusy(now: Instant) -> Bool {
        sentAt.map { now.milliseconds(since: $0) < Self.busyMilliseconds } ?? false
    }

    /// Keeps the parcel's sliced values, with their families.
    ///
    /// - Returns: The rest, which need not wait for them; `nil` if there is none.
    mutating func add(_ parcel: KeyParcel, of keys: [[UInt8]]) -> Shipment? {
        assert(keys.count == parcel.items.count, "a parcel lacks keys")
        guard parcel.items.contains(where: \.isSliced) else { return (keys, parcel) }
        var empty = parcel
        empty.items = []
        var (rest, start): (Shipment, Int) = (([], empty), 0)
        for end in 1...keys.count
        where end == keys.count || KeyFamily.maySeparate(keys[end - 1], keys[end]) {
            let (family, items) = (keys[start..<end], parcel.items[start..<end])
            start = end
            if items.contains(where: \.isSliced) {
                shipments.append((Array(family), empty))
                shipments[shipments.count - 1].parcel.items = Array(items)
            } else {
                rest.keys += family
                rest.parcel.items += items
            }
        }
        return rest.keys.isEmpty ? nil : rest
    }

    mutating func nextStep(now: Instant) -> Step {
        precondition(hasStep, "a relay has no step")
        sentAt = now
        while !shipments[0].parcel.items[itemIndex].isSliced { itemIndex += 1 }
        let key = shipments[0].keys[itemIndex]
        return slice.map { .stage(key, $0) } ?? .read(key, from: position, number: stagedCount)
    }

    enum Outcome {
        case underWay
        case staged(Shipment)
        /// The keys must be read again.
        case failed([[UInt8]])
    }

    /// Takes the reply to the last step, or `nil` for an error.
    mutating func receive(_ reply: [UInt8]?) -> Outcome {
        precondition(sentAt != nil, "a reply to no step")
        sentAt = nil
        guard let reply else { return .failed(removeFirst().keys) }
        guard let staged = slice.take() else {
            slice = try? ValueSlice(decoding: reply)
            return slice == nil ? .failed(removeFirst().keys) : .underWay
        }
        // A reply other than the empty one says that the shard has the value already.
        if reply.isEmpty, let next = staged.next {
            (position, stagedCount) = (next, stagedCount + 1)
            return .underWay
        }
        (position, stagedCount, itemIndex) = (.start, 0, itemIndex + 1)
        return shipments[0].parcel.items[itemIndex...].contains(where: \.isSliced)
            ? .underWay : .staged(removeFirst())
    }

    private mutating func removeFirst() -> Shipment {
        (itemIndex, position, stagedCount, slice) = (0, .start, 0, nil)
        return shipments.removeFirst()
    }
}
