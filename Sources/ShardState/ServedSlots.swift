import Primitives

/// The slots that a shard serves and since which epoch, as the shard itself knows it.
///
/// Every command of an entry is checked against it when it is applied, so that a slot which has left
/// is refused alike on every replica.
package struct ServedSlots: Equatable, Sendable {
    package struct Range: Equatable, Sendable {
        package var first: SlotID
        package var last: SlotID
        package var epoch: UInt64

        package init(first: SlotID, last: SlotID, epoch: UInt64) {
            self.first = first
            self.last = last
            self.epoch = epoch
        }

        package var slots: ClosedRange<UInt16> { first.rawValue...last.rawValue }
    }

    package private(set) var ranges: [Range] = []
    private var isServed = [UInt64](repeating: 0, count: SlotID.count / 64)

    package init() {}

    package init(ranges: [Range]) {
        self.ranges = ranges
        for range in ranges {
            for slot in range.first.rawValue...range.last.rawValue {
                isServed[Int(slot) / 64] |= 1 << (UInt64(slot) % 64)
            }
        }
    }

    package func serves(_ slot: SlotID) -> Bool {
        isServed[Int(slot.rawValue) / 64] >> (UInt64(slot.rawValue) % 64) & 1 == 1
    }

    /// Those before `slot`, and those from it on.
    package func halves(at slot: SlotID) -> (lower: ServedSlots, upper: ServedSlots) {
        let before = SlotID(slot.rawValue - 1)
        let lower = ranges.filter { $0.first < slot }.map {
            Range(first: $0.first, last: min($0.last, before), epoch: $0.epoch)
        }
        let upper = ranges.filter { $0.last >= slot }.map {
            Range(first: max($0.first, slot), last: $0.last, epoch: $0.epoch)
        }
        return (ServedSlots(ranges: lower), ServedSlots(ranges: upper))
    }

    package func encode(into bytes: inout [UInt8]) {
        bytes.append(littleEndian: UInt32(ranges.count))
        for range in ranges {
            bytes.append(littleEndian: range.first.rawValue)
            bytes.append(littleEndian: range.last.rawValue)
            bytes.append(littleEndian: range.epoch)
        }
    }

    package init(reading reader: inout ByteReader) throws(DecodingFailure) {
        var ranges: [Range] = []
        for _ in 0..<(try reader.read(UInt32.self, "slot range count")) {
            let start = reader.offset
            let first = try reader.read(UInt16.self, "first slot")
            let last = try reader.read(UInt16.self, "last slot")
            guard first <= last, last < SlotID.count else {
                throw DecodingFailure(what: "slot range", offset: start)
            }
            ranges.append(
                Range(
                    first: SlotID(first), last: SlotID(last),
                    epoch: try reader.read(UInt64.self, "slot epoch")))
        }
        self.init(ranges: ranges)
    }

    package func stateHash() -> UInt64 {
        var hash: UInt64 = 0
        for range in ranges {
            hash = SplitMix64.mix(
                hash ^ UInt64(range.first.rawValue) << 32 ^ UInt64(range.last.rawValue)
                    ^ range.epoch << 48)
        }
        return hash
    }
}
