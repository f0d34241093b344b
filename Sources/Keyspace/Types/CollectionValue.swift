import Primitives

/// Lists, sets and sorted sets as the keyspace handles any value; what commands do with them is in
/// `Keyspace+Collections.swift`.
enum CollectionValue {
    /// Continues `hash` by all elements in their order.
    static func hash(of entry: Entry, from hash: UInt64) -> UInt64 {
        var hash = hash
        let elements = Elements(entry)
        elements.forEachOrdered(at: elements.positions) { order, element in
            hash = Entry.hash(of: element, secret: mixed(hash ^ order))
        }
        if entry.hasMemberDeadlines {
            entry.collection.deadlines.value.forEachRow { key, row in
                hash = Entry.hash(of: row, secret: key.hash(from: hash))
            }
        }
        return hash
    }

    /// A spread collection with copies of the elements of `entry`.
    static func spreadCopy(
        of entry: Entry, named key: Span<UInt8>, secret: UInt64, era: UInt32
    ) -> Entry {
        let copy = Entry.allocate(
            key: key, entry.type, boxing: SpreadCollection(entry.type, secret: secret), era: era)
        let elements = Elements(entry)
        var position = 0
        elements.forEachOrdered(at: elements.positions) { order, element in
            copy.collection.insert(order, element, at: position)
            position += 1
        }
        if entry.hasMemberDeadlines {
            copy.collection.deadlines = Box(entry.collection.deadlines.value.copy())
        }
        return copy
    }

    // MARK: Write snapshots

    /// See ``SnapshotWalk/write(_:era:)``.
    static func write(_ entry: Entry, into output: inout [UInt8]) -> SnapshotWalk.LargeValue? {
        if !entry.isCompact, entry.isLargeSpread {
            entry.collection.elements.beginWalk()
            guard entry.hasMemberDeadlines else {
                return SnapshotWalk.LargeValue(entry: entry, trees: 0..<1)
            }
            entry.collection.deadlines.value.beginWalk()
            return SnapshotWalk.LargeValue(entry: entry, trees: 0..<2)
        }
        output.append(SnapshotRecord.collection)
        output.append(keyOf: entry)
        writeContents(of: entry, into: &output)
        return nil
    }

    /// Writes what follows the key in a single record.
    static func writeContents(of entry: Entry, into output: inout [UInt8]) {
        var writer = StreamElementWriter(&output)
        let elements = Elements(entry)
        elements.forEachOrdered(at: elements.positions) {
            writer.append(BlockTreeKey($0, 0), $1, into: &output)
        }
        if entry.hasMemberDeadlines {
            entry.collection.deadlines.value.forEachRow { writer.append($0, $1, into: &output) }
        }
        writer.end(&output)
    }

    /// See ``SnapshotWalk/writePart(of:era:)``.
    static func writePart(
        of value: inout SnapshotWalk.LargeValue, into output: inout [UInt8]
    ) -> Bool {
        var writer = ElementPartWriter(offset: value.offset)
        func append(_ key: BlockTreeKey, _ byteCount: Int, _ part: Span<UInt8>) {
            writer.append(key, byteCount: byteCount, part: part, into: &output)
        }
        let budget = SnapshotRecord.partByteCount
        let hasMore =
            value.trees.lowerBound == 0
            ? value.entry.collection.elements.continueWalk(byteBudget: budget, append)
            : value.entry.collection.deadlines.value.continueWalk(byteBudget: budget, append)
        value.offset = writer.end(&output)
        if !hasMore { value.trees.removeFirst() }
        return !value.trees.isEmpty
    }
}

// MARK: Read snapshots

/// The large collection whose parts come.
struct BegunCollection {
    /// How many elements and member deadlines it has so far.
    var count = 0
    /// The key of the element that comes in parts.
    var element: BlockTreeKey?
}

extension SnapshotDecoder {
    mutating func decodeCollection(
        _ reader: inout ByteReader, _ bytes: [UInt8]
    ) throws(DecodingFailure) {
        let start = reader.offset
        let read = try readKey(nil, &reader, bytes)
        let key = Key(
            type: read.type, name: Array(bytes[read.name]), deadline: read.deadline,
            version: keyspace.version)
        guard key.type.isCollection, try appendElements(&reader, bytes, to: key, from: 0) > 0 else {
            throw DecodingFailure(what: "collection", offset: start)
        }
    }

    /// Takes in the next elements of the large collection.
    mutating func decodeElements(
        of key: Key, _ reader: inout ByteReader, _ bytes: [UInt8]
    ) throws(DecodingFailure) {
        try endElement(of: key, at: reader.offset)
        begunCollection.count = try appendElements(
            &reader, bytes, to: key, from: begunCollection.count)
    }

    /// Begins an element of the large collection that follows in parts.
    mutating func beginElement(of key: Key, _ reader: inout ByteReader) throws(DecodingFailure) {
        try endElement(of: key, at: reader.offset)
        begunCollection.element = BlockTreeKey(
            try ShortNumber.read(&reader, "key of an element"),
            try ShortNumber.read(&reader, "key of an element"))
    }

    /// Checks that the large collection has an element.
    mutating func endCollection(of key: Key, at offset: Int) throws(DecodingFailure) {
        try endElement(of: key, at: offset)
        guard begunCollection.count > 0 else {
            throw DecodingFailure(what: "collection", offset: offset)
        }
        begunCollection = BegunCollection()
    }

    private mutating func endElement(of key: Key, at offset: Int) throws(DecodingFailure) {
        guard let order = begunCollection.element else { return }
        var place = keyspace.locate(key.name.span, now: .min)
        let element = takeParts()
        guard append(order, element.span, as: begunCollection.count, to: key, at: &place) else {
            throw DecodingFailure(what: "element", offset: offset)
        }
        begunCollection = BegunCollection(count: begunCollection.count + 1)
    }

    /// - Returns: How many elements the collection has afterwards.
    private mutating func appendElements(
        _ reader: inout ByteReader, _ bytes: [UInt8], to key: Key, from start: Int
    ) throws(DecodingFailure) -> Int {
        var place = keyspace.locate(key.name.span, now: .min)
        var elements = try StreamElementReader(&reader)
        var position = start
        while let (order, range) = try elements.next(&reader) {
            guard append(order, bytes.span.extracting(range), as: position, to: key, at: &place)
            else { throw DecodingFailure(what: "element", offset: range.lowerBound) }
            position += 1
        }
        return position
    }

    /// - Returns: Whether the collection can have this element behind its others.
    private mutating func append(
        _ order: BlockTreeKey, _ element: Span<UInt8>, as position: Int, to key: Key,
        at place: inout Place
    ) -> Bool {
        if order.low == MemberDeadlines.rowMark {
            return position > 0 && appendDeadline(element, order: order.high, at: &place)
        }
        guard order.low == 0, key.deadline > .min, place.type == (position == 0 ? nil : key.type),
            keyspace.elements(at: place).count == position,
            keyspace.elements(at: place).mayEnd(with: order.high, element, as: key.type)
        else { return false }
        keyspace.insert(order.high, element, at: position, key.type, of: key.name.span, at: &place)
        if place.deadline != key.deadline { keyspace.setDeadline(key.deadline, at: &place) }
        return true
    }

    /// - Returns: Whether the row belongs to a member that has no deadline yet.
    private mutating func appendDeadline(_ row: Span<UInt8>, order: UInt64, at place: inout Place)
        -> Bool
    {
        guard featureVersion >= FeatureVersion.memberDeadlines, place.type == .set,
            MemberDeadlines.isValid(row, order: order)
        else { return false }
        let member = MemberDeadlines.member(in: row)
        guard keyspace.elements(at: place).deadline(of: member) == Keyspace.noDeadline else {
            return false
        }
        keyspace.setMemberDeadline(MemberDeadlines.deadline(in: row), of: member, at: &place)
        return true
    }
}

extension Elements {
    fileprivate func mayEnd(with order: UInt64, _ element: Span<UInt8>, as type: ValueType) -> Bool
    {
        if type == .list { return order == 0 }
        if type == .set {
            guard order == ElementOrder.of(member: element) else { return false }
        } else {
            guard ElementOrder.isOfScore(order), score(of: element) == nil else { return false }
        }
        var isBehind = true
        forEachOrdered(at: positions.suffix(1)) { lastOrder, last in
            isBehind = lastOrder == order ? last.order(to: element) < 0 : lastOrder < order
        }
        return isBehind
    }
}
