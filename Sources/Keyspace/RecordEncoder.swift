import Primitives

/// The snapshot records of small keys, one record per key.
package struct RecordBatch: Equatable, Sendable {
    /// The ranges refer to ``bytes``.
    package struct Key: Equatable, Sendable {
        package let type: ValueType
        package let deadline: Int64
        package let name: Range<Int>
        package let record: Range<Int>
    }

    package let bytes: [UInt8]
    package let keys: [Key]
}

/// Encodes strings, hashes and collections as ``SnapshotRecord``s without building them in a keyspace.
package struct RecordEncoder: ~Copyable {
    /// Consecutive strings in one block of memory.
    package struct Strings: ~Escapable {
        private let bytes: Span<UInt8>
        private let ends: Span<Int>

        @_lifetime(copy bytes, copy ends)
        package init(_ bytes: Span<UInt8>, ends: Span<Int>) {
            self.bytes = bytes
            self.ends = ends
        }

        fileprivate var count: Int { ends.count }

        fileprivate subscript(index: Int) -> Span<UInt8> {
            @_lifetime(copy self)
            get { bytes.extracting((index == 0 ? 0 : ends[index - 1])..<ends[index]) }
        }
    }

    private let omitsValues: Bool
    private var output = ByteBuffer()
    private var keys: [RecordBatch.Key] = []
    /// Scratch space: a collection's elements, and an open-addressing set of hashes.
    private var elements: [(order: UInt64, index: Int)] = []
    private var hashes: [UInt64] = []

    /// With `omitsValues`, values are only checked, and each record ends after its key.
    package init(omitsValues: Bool) { self.omitsValues = omitsValues }

    package var byteCount: Int { output.count }

    /// Appends a key.
    ///
    /// - Parameters:
    ///   - name: The key.
    ///   - type: A string, a hash or a collection.
    ///   - deadline: The key's, or ``Keyspace/noDeadline``.
    ///   - strings: The value, the members, or the fields' names and values in turn; not empty.
    ///   - stride: The distance from one member or field to the next.
    ///   - scores: Those of a sorted set's members.
    /// - Returns: `false`, and nothing is appended, if a member or field may occur twice.
    package mutating func append(
        _ name: Span<UInt8>, _ type: ValueType, deadline: Int64, strings: Strings, stride: Int,
        scores: Span<Double>
    ) -> Bool {
        guard type == .string || type == .list || areDistinct(strings, stride: stride) else {
            return false
        }
        let start = output.count
        let record: SnapshotRecord = type == .string ? .string : type == .hash ? .hash : .collection
        let hasDeadline = deadline != Keyspace.noDeadline
        output.append(record.rawValue)
        output.append(type.rawValue | (hasDeadline ? SnapshotRecord.deadlineBit : 0))
        append(counted: name)
        let nameRange = output.count - name.count..<output.count
        if hasDeadline { output.append(8, of: UInt64(bitPattern: deadline)) }
        if !omitsValues { appendValue(of: type, strings, stride: stride, scores: scores) }
        keys.append(
            RecordBatch.Key(
                type: type, deadline: deadline, name: nameRange, record: start..<output.count))
        return true
    }

    package mutating func removeLast() { output.truncate(to: keys.removeLast().record.lowerBound) }

    /// Hands out the keys that were appended since the last call.
    package mutating func take() -> RecordBatch {
        let batch = RecordBatch(bytes: [UInt8](copying: output.span), keys: keys)
        output.truncate(to: 0)
        keys = []
        keys.reserveCapacity(batch.keys.count)
        return batch
    }

    private mutating func appendValue(
        of type: ValueType, _ strings: Strings, stride: Int, scores: Span<Double>
    ) {
        if type != .string { output.append(4, of: UInt64(strings.count / stride)) }
        guard type.isCollection else {
            for index in 0..<strings.count { append(counted: strings[index]) }
            return
        }
        guard type != .list else {
            for index in 0..<strings.count { append(element: strings[index], distance: 0) }
            return
        }
        elements.removeAll(keepingCapacity: true)
        for index in 0..<strings.count / stride {
            let order =
                type == .set
                ? ElementOrder.of(member: strings[index]) : ElementOrder.of(score: scores[index])
            elements.append((order, index * stride))
        }
        elements.sort {
            $0.order == $1.order
                ? strings[$0.index].order(to: strings[$1.index]) < 0 : $0.order < $1.order
        }
        var previous: UInt64 = 0
        for (order, index) in elements {
            append(element: strings[index], distance: order - previous)
            previous = order
        }
    }

    private mutating func append(element: Span<UInt8>, distance: UInt64) {
        var head = ShortNumbers()
        head.append(distance)
        head.append(0)
        head.append(UInt64(element.count))
        output.append(copying: head.span)
        output.append(copying: element)
    }

    private mutating func append(counted bytes: Span<UInt8>) {
        output.append(ShortBytes(UInt64(bytes.count), count: 4), bytes)
    }

    private mutating func areDistinct(_ strings: Strings, stride: Int) -> Bool {
        let count = strings.count / stride
        let mask = 2 << (Int.bitWidth - count.leadingZeroBitCount) - 1
        hashes.removeAll(keepingCapacity: true)
        hashes.append(contentsOf: repeatElement(0, count: mask + 1))
        for index in 0..<count {
            let hash = Keyspace.hash(of: strings[index * stride]) | 1 << 63
            var slot = Int(truncatingIfNeeded: hash) & mask
            while hashes[slot] != 0 {
                if hashes[slot] == hash { return false }
                slot = (slot + 1) & mask
            }
            hashes[slot] = hash
        }
        return true
    }
}
