import Keyspace
import Primitives

/// Writes a value as the payload of `DUMP`: its ``RDBType``, the value, a `UInt16` version and a checksum of all before.
///
/// It writes the plainest form of each type, which is the same however a replica keeps the value.
package struct RDBWriter {
    package private(set) var bytes: [UInt8] = [0]
    package var type = RDBType.string
    package let byteLimit: Int
    /// A string was left out because of the limit.
    private var isTooLarge = false

    package init(byteLimit: Int) { self.byteLimit = byteLimit }

    /// Empties ``bytes``, including the type byte, and keeps their storage.
    package mutating func removeAll() { bytes.removeAll(keepingCapacity: true) }

    /// Overwrites a placeholder with ``type``.
    package mutating func storeType(at offset: Int) { bytes[offset] = type.rawValue }

    /// Makes ``bytes`` complete.
    package mutating func end() throws(CommandError) {
        guard !isTooLarge else { throw .valueTooLarge(byteLimit: byteLimit) }
        storeType(at: 0)
        bytes.appendFooter(version: type.version)
    }

    /// Encodes a list, set or sorted set.
    package mutating func collection(
        at place: borrowing Place, in keyspace: borrowing Keyspace, keepsMemberTTLs: Bool = true
    ) {
        let correction = keyspace.clockCorrection
        let earliest = correction.wallTime(of: keyspace.earliestMemberDeadline(at: place))
        type = place.type == .list ? .list : place.type == .set ? .set : .sortedSet
        if keepsMemberTTLs, earliest != Keyspace.noDeadline {
            type = .setWithDeadlines
            time(earliest)
        }
        let elements = keyspace.elements(at: place)
        count(elements.count)
        elements.forEach(at: elements.positions) { element, score in
            if type == .setWithDeadlines {
                let deadline = correction.wallTime(of: elements.storedDeadline(of: element))
                length(deadline == Keyspace.noDeadline ? 0 : UInt64(deadline - earliest) + 1)
            }
            string(element)
            if type == .sortedSet { bytes.append(littleEndian: score.bitPattern) }
            return !isTooLarge
        }
    }

    /// `timedType` encodes a hash with field TTLs; `.hash` drops them.
    package mutating func hash(
        at place: borrowing Place, in keyspace: borrowing Keyspace,
        timedType: RDBType = .hashWithDeadlines
    ) {
        let correction = keyspace.clockCorrection
        let earliest = correction.wallTime(of: keyspace.earliestFieldDeadline(at: place))
        type = earliest == Keyspace.noDeadline ? .hash : timedType
        if type == .hashWithDeadlines { time(earliest) }
        count(keyspace.fieldCount(at: place))
        keyspace.forEachField(at: place) { name, value in
            if isTooLarge { return }
            if type == .hashWithDeadlines {
                let deadline = correction.wallTime(
                    of: keyspace.fieldDeadline(name, at: place) ?? Keyspace.noDeadline)
                length(deadline == Keyspace.noDeadline ? 0 : UInt64(deadline - earliest) + 1)
            }
            string(name)
            string(value)
            if type == .valkeyHashWithDeadlines {
                let deadline = correction.wallTime(
                    of: keyspace.fieldDeadline(name, at: place) ?? Keyspace.noDeadline)
                time(deadline == Keyspace.noDeadline ? -1 : deadline)
            }
        }
    }

    // MARK: What ``RDBReader`` reads

    package mutating func length(_ number: UInt64) {
        if number < 1 << 6 {
            bytes.append(UInt8(number))
        } else if number < 1 << 14 {
            bytes.append(littleEndian: UInt16(0x4000 | number).byteSwapped)
        } else if let narrow = UInt32(exactly: number) {
            bytes.append(0x80)
            bytes.append(littleEndian: narrow.byteSwapped)
        } else {
            bytes.append(0x81)
            bytes.append(littleEndian: number.byteSwapped)
        }
    }

    package mutating func byte(_ byte: UInt8) { bytes.append(byte) }

    package mutating func count(_ count: Int) { length(UInt64(count)) }

    package mutating func time(_ milliseconds: Int64) { bytes.append(littleEndian: milliseconds) }

    package mutating func id(_ id: StreamID) {
        length(id.milliseconds)
        length(id.sequence)
    }

    package mutating func rawID(_ id: StreamID) {
        bytes.append(littleEndian: id.milliseconds.byteSwapped)
        bytes.append(littleEndian: id.sequence.byteSwapped)
    }

    package mutating func string(_ string: Span<UInt8>) {
        if let number = string.decimalInteger().flatMap(Int32.init(exactly:)) {
            return integer(number)
        }
        guard string.count <= byteLimit - bytes.count else { return isTooLarge = true }
        // With room for its length and for the end, so that a long one is copied only once.
        if string.count > bytes.capacity { bytes.reserveCapacity(bytes.count + string.count + 32) }
        count(string.count)
        bytes.append(copying: string)
    }

    private mutating func integer(_ number: Int32) {
        if let narrow = Int8(exactly: number) {
            bytes.append(0xC0)
            bytes.append(littleEndian: narrow)
        } else if let narrow = Int16(exactly: number) {
            bytes.append(0xC1)
            bytes.append(littleEndian: narrow)
        } else {
            bytes.append(0xC2)
            bytes.append(littleEndian: number)
        }
    }
}

extension [UInt8] {
    /// Ends a payload with its version and the checksum of all before.
    mutating func appendFooter(version: UInt16) {
        append(littleEndian: version)
        let checksum = crc64(span)
        append(littleEndian: checksum)
    }
}
