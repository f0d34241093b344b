/// Who holds a lock: the bytes of a key's value, which are read and changed as they are, since thousands may hold one.
///
/// ```
/// Int64 when the first holder's time ends
/// · each holder, in the order of the tokens: Int64 end of its time, UInt64 token, UInt32 limit,
///   UInt16 length of its owner's name, the name
/// ```
///
/// Numbers have their lowest byte first.
package struct LockValue: Equatable, Sendable {
    package struct Holder: Equatable, Sendable {
        package var token: UInt64
        /// When it ends to hold the lock, in milliseconds since the epoch.
        package var end: Int64
        /// How many holders, itself included, it can live with.
        package var limit: UInt32
        /// Where it is in the lock's bytes.
        fileprivate var place: Range<Int>
        fileprivate var owner: Range<Int> { place.lowerBound + holderByteCount..<place.upperBound }
    }

    /// What follows from all holders together.
    package struct Summary {
        package fileprivate(set) var count = 0
        package fileprivate(set) var smallestLimit = UInt32.max
        /// The one of the owner that was asked for.
        package fileprivate(set) var own: Holder?
    }

    package private(set) var bytes: [UInt8] = []

    /// A lock that nobody holds.
    package init() {
        // With room for a holder.
        bytes.reserveCapacity(80)
        bytes.append(littleEndian: Keyspace.noDeadline)
    }

    /// - Parameter value: A key's value.
    package init(_ value: Span<UInt8>) { bytes = [UInt8](copying: value) }

    /// Whether a command could have made `value`.
    static func isValid(_ value: Span<UInt8>) -> Bool {
        var (offset, token, earliest) = (headerByteCount, UInt64(0), Keyspace.noDeadline)
        while offset < value.count {
            guard offset + holderByteCount <= value.count,
                case let holder = holder(in: value, at: offset),
                holder.place.upperBound <= value.count, holder.token > token,
                holder.token <= UInt64(Int64.max), holder.end != Keyspace.noDeadline
            else { return false }
            (offset, token, earliest) = (
                holder.place.upperBound, holder.token, min(earliest, holder.end)
            )
        }
        return offset > headerByteCount && earliestEnd(of: value) == earliest
    }

    // MARK: Look

    package var isEmpty: Bool { bytes.count == headerByteCount }

    package static func earliestEnd(of value: Span<UInt8>) -> Int64 {
        value.littleEndianInteger(at: 0)
    }

    /// When the last holder's time ends: the deadline of the key.
    package var end: Int64 {
        var end = Int64.min
        forEachHolder { end = max(end, $0.end) }
        return isEmpty ? Keyspace.noDeadline : end
    }

    /// Calls `body` with each holder, in the order of their tokens.
    package func forEachHolder(_ body: (Holder) -> Void) {
        var offset = headerByteCount
        while offset < bytes.count {
            let holder = Self.holder(in: bytes.span, at: offset)
            body(holder)
            offset = holder.place.upperBound
        }
    }

    /// That of the last holder; 0 without any.
    static func greatestToken(in value: Span<UInt8>) -> UInt64 {
        var greatest: UInt64 = 0
        LockValue(value).forEachHolder { greatest = $0.token }
        return greatest
    }

    private static func holder(in value: Span<UInt8>, at offset: Int) -> Holder {
        let rest = UInt64(bitPattern: value.littleEndianInteger(at: offset + holderByteCount - 8))
        return Holder(
            token: UInt64(bitPattern: value.littleEndianInteger(at: offset + 8)),
            end: value.littleEndianInteger(at: offset),
            limit: UInt32(truncatingIfNeeded: rest >> 16),
            place: offset..<offset + holderByteCount + Int(rest >> 48))
    }

    package func summary(for owner: Span<UInt8>) -> Summary {
        var summary = Summary()
        forEachHolder { holder in
            summary.count += 1
            summary.smallestLimit = min(summary.smallestLimit, holder.limit)
            if holder.owner.count == owner.count,
                bytes.span.extracting(holder.owner).isSame(as: owner)
            {
                summary.own = holder
            }
        }
        return summary
    }

    /// Whether `value` is a lock that has one holder, this one, whose time hasn't ended.
    package static func isHeld(by owner: Span<UInt8>, alone value: Span<UInt8>, now: Int64) -> Bool
    {
        let holder = holder(in: value, at: headerByteCount)
        return holder.place.upperBound == value.count && holder.end > now
            && value.extracting(holder.owner).isSame(as: owner)
    }

    package func owner(of holder: Holder) -> [UInt8] { Array(bytes[holder.owner]) }

    /// How many bytes the lock takes with one more holder.
    package func byteCount(with owner: Span<UInt8>) -> Int {
        bytes.count + holderByteCount + owner.count
    }

    // MARK: Change

    /// Adds a holder, whose token is greater than all others'.
    package mutating func add(_ owner: Span<UInt8>, token: UInt64, end: Int64, limit: UInt32) {
        bytes.reserveCapacity(byteCount(with: owner))
        bytes.append(littleEndian: end)
        bytes.append(littleEndian: token)
        bytes.append(littleEndian: limit)
        bytes.append(littleEndian: UInt16(owner.count))
        bytes.append(copying: owner)
        setEarliestEnd(min(Self.earliestEnd(of: bytes.span), end))
    }

    package mutating func setEnd(_ end: Int64, of holder: Holder) {
        write(end, at: holder.place.lowerBound)
        findEarliestEnd()
    }

    func mappingEnds(_ transform: (Int64) -> Int64) -> LockValue {
        var result = self
        forEachHolder { result.write(transform($0.end), at: $0.place.lowerBound) }
        result.findEarliestEnd()
        return result
    }

    package mutating func remove(_ holder: Holder) {
        bytes.removeSubrange(holder.place)
        findEarliestEnd()
    }

    /// Removes the holders whose time has ended.
    package mutating func removeEnded(now: Int64) {
        guard Self.earliestEnd(of: bytes.span) <= now else { return }
        var kept = LockValue()
        forEachHolder { holder in
            if holder.end > now { kept.bytes.append(copying: bytes.span.extracting(holder.place)) }
        }
        self = kept
        findEarliestEnd()
    }

    private mutating func findEarliestEnd() {
        var earliest = Keyspace.noDeadline
        forEachHolder { earliest = min(earliest, $0.end) }
        setEarliestEnd(earliest)
    }

    private mutating func setEarliestEnd(_ end: Int64) { write(end, at: 0) }

    private mutating func write(_ number: Int64, at offset: Int) {
        for position in 0..<8 {
            bytes[offset + position] = UInt8(truncatingIfNeeded: number >> (8 * Int64(position)))
        }
    }
}

extension Keyspace {
    /// Removes the holders of a lock whose time ends first.
    ///
    /// - Returns: Whether there are no others; the lock is then still in its table.
    mutating func removeEarliestHolder(of entry: Entry) -> Bool {
        var lock = LockValue(entry.value)
        lock.removeEnded(now: LockValue.earliestEnd(of: entry.value))
        guard !lock.isEmpty else { return true }
        willChange(entry)
        entry.valueByteCount = lock.bytes.count
        entry.write(lock.bytes.span, at: 0)
        return false
    }
}

private let headerByteCount = 8
/// Without its owner's name.
private let holderByteCount = 22
