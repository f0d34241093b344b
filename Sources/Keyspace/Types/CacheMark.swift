import Primitives

/// What a cached string has beside its value: from when on it is stale, and who computes the next value.
///
/// The key of a value that is computed for the first time has a mark too, on an empty string whose deadline has always
/// been over. So every command takes the key for a missing one, and whoever changes it takes the mark away
/// (``Keyspace/willChange(_:)``). The entry goes when the lease ends.
package struct CacheMark: Equatable, Sendable {
    static let byteCount = 24

    /// In milliseconds since the epoch, as ``leaseEnd``.
    package var staleTime: Int64
    /// What the value can be replaced with; 0 for nothing.
    package var token: UInt64
    /// Until when.
    package var leaseEnd: Int64

    package init(staleTime: Int64, token: UInt64 = 0, leaseEnd: Int64 = 0) {
        self.staleTime = staleTime
        self.token = token
        self.leaseEnd = leaseEnd
    }

    init(reading reader: inout ByteReader) throws(DecodingFailure) {
        staleTime = try reader.read(Int64.self, "time of a mark")
        token = try reader.read(UInt64.self, "token of a mark")
        let start = reader.offset
        leaseEnd = try reader.read(Int64.self, "end of a lease")
        guard leaseEnd != Keyspace.noDeadline else {
            throw DecodingFailure(what: "end of a lease", offset: start)
        }
    }

    func encode(into bytes: inout [UInt8]) {
        bytes.append(littleEndian: staleTime)
        bytes.append(littleEndian: token)
        bytes.append(littleEndian: leaseEnd)
    }

    func hash(from hash: UInt64) -> UInt64 {
        let hash = mixed(mixed(hash ^ UInt64(bitPattern: staleTime)) ^ token)
        return mixed(hash ^ UInt64(bitPattern: leaseEnd))
    }
}

extension Entry {
    var isMarked: Bool { field(at: 16) & Self.markBit != 0 }
    /// Whether the key is missing, and only there for its mark.
    var isLease: Bool { isMarked && deadline == .min }

    /// Of a string; the room behind its value must suffice.
    var mark: CacheMark? {
        get {
            guard isMarked else { return nil }
            return CacheMark(
                staleTime: Int64(bitPattern: markNumber(0)), token: markNumber(1),
                leaseEnd: Int64(bitPattern: markNumber(2)))
        }
        nonmutating set {
            guard let newValue else { return set(field(at: 16) & ~Self.markBit, at: 16) }
            precondition(
                type == .string && valueByteCount + CacheMark.byteCount <= valueCapacity,
                "a mark on a \(type) of \(valueByteCount) bytes with room for \(valueCapacity)")
            setMarkNumber(0, UInt64(bitPattern: newValue.staleTime))
            setMarkNumber(1, newValue.token)
            setMarkNumber(2, UInt64(bitPattern: newValue.leaseEnd))
            set(field(at: 16) | Self.markBit, at: 16)
        }
    }

    /// Brings back the removed mark of an entry whose block has not been written since.
    func restoreMark() { set(field(at: 16) | Self.markBit, at: 16) }

    private func markOffset(_ index: Int) -> Int {
        Self.headerByteCount + keyByteCount + valueCapacity - CacheMark.byteCount + index * 8
    }

    private func markNumber(_ index: Int) -> UInt64 {
        let offset = markOffset(index)
        return UInt64(field(at: offset)) | UInt64(field(at: offset + 4)) << 32
    }

    private func setMarkNumber(_ index: Int, _ number: UInt64) {
        let offset = markOffset(index)
        set(UInt32(truncatingIfNeeded: number), at: offset)
        set(UInt32(truncatingIfNeeded: number >> 32), at: offset + 4)
    }
}

extension Keyspace {
    /// The mark of a key, be it present or missing.
    package func mark(at place: borrowing Place) -> CacheMark? {
        check(place)
        return place.entry?.mark
    }

    /// Makes `key` a string with a mark, whatever it was.
    package mutating func setCached(
        _ value: Span<UInt8>, _ mark: CacheMark, of key: Span<UInt8>, at place: inout Place,
        deadline: Int64
    ) {
        check(place)
        let entry = makeString(key, value, capacity: value.count + CacheMark.byteCount)
        if let old = place.entry {
            if let undo { recordReplacement(of: old, byteCount: value.count, in: undo) }
            willChange(old)
            replace(old, with: entry, at: place)
        } else {
            link(entry, at: &place)
        }
        assign(deadline, to: entry)
        entry.mark = mark
        if entry.isLease { leaseCount += 1 }
        expiries.update(entry, hash: place.hash)
        refresh(&place, entry: entry)
    }

    /// Gives out a lease: whoever has the token may replace a stale value, or set the one of a missing key.
    ///
    /// - Parameters:
    ///   - token: A new one.
    ///   - end: When the lease ends, in milliseconds since the epoch.
    ///   - key: The key that `place` was looked up for.
    ///   - place: Where the key is or belongs; if it is present it has a mark.
    package mutating func lease(
        _ token: UInt64, until end: Int64, of key: Span<UInt8>, at place: inout Place
    ) {
        guard place.isPresent else {
            let mark = CacheMark(staleTime: .min, token: token, leaseEnd: end)
            return setCached(Span(), mark, of: key, at: &place, deadline: .min)
        }
        let entry = presentEntry(place)
        guard let old = entry.mark else { preconditionFailure("a lease of a value that is fresh") }
        undo?.value.touch(entry)
        willChange(entry)
        entry.mark = CacheMark(staleTime: old.staleTime, token: token, leaseEnd: end)
        refresh(&place, entry: entry)
    }

    /// Called before an entry with a mark changes or goes. Not inlined, since hardly any has one.
    @inline(never) mutating func removeMark(of entry: Entry) {
        if entry.isLease { leaseCount -= 1 }
        entry.mark = nil
    }
}
