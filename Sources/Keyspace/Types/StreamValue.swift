import Primitives

/// Streams as the keyspace handles any value; what commands do with them is in `Keyspace+Streams.swift`.
enum StreamValue {
    /// Continues `hash` by all that the stream has.
    static func hash(of stream: borrowing Stream, from hash: UInt64) -> UInt64 {
        var hash = Entry.hash(of: StreamHead(of: stream).bytes.span, secret: hash)
        stream.forEachElement { key, payload in
            hash = mixed(Entry.hash(of: payload, secret: key.hash(from: hash)))
        }
        return hash
    }

    /// A stream of another name with copies of all that the one of `entry` has.
    static func copy(_ entry: Entry, named key: Span<UInt8>, era: UInt32) -> Entry {
        let copy = Entry.allocateStream(key: key, era: era)
        do throws(DecodingFailure) {
            var filling = try StreamFilling(StreamHead(of: entry.stream).bytes, &copy.stream)
            entry.stream.forEachElement { key, payload in
                let isPossible = filling.add(key, payload, to: &copy.stream)
                precondition(isPossible, "an element \(key) that a stream can't have")
            }
        } catch {
            preconditionFailure("a stream that can't be copied: \(error)")
        }
        // Renamed back, it would repeat revisions that the shards have seen.
        if copy.stream.inbox != nil { copy.stream.parts.value.inbox = nil }
        return copy
    }

    // MARK: Write snapshots

    /// See ``SnapshotWalk/write(_:era:)``.
    static func write(
        _ entry: Entry, into output: inout [UInt8]
    ) -> SnapshotWalk.LargeValue? {
        let head = StreamHead(of: entry.stream).bytes
        guard !entry.isLargeSpread else {
            return SnapshotWalk.LargeValue(
                entry: entry, head: head, trees: 0..<entry.stream.beginWalk())
        }
        output.append(SnapshotRecord.stream)
        output.append(keyOf: entry)
        writeContents(of: entry, head: head, into: &output)
        return nil
    }

    /// Writes what follows the key in a single record.
    static func writeContents(of entry: Entry, head: [UInt8], into output: inout [UInt8]) {
        output.append(counted: head.span)
        var elements = StreamElementWriter(&output)
        entry.stream.forEachElement { elements.append($0, $1, into: &output) }
        elements.end(&output)
    }

    /// See ``SnapshotWalk/writePart(of:era:)``.
    static func writePart(
        of value: inout SnapshotWalk.LargeValue, into output: inout [UInt8]
    ) -> Bool {
        if value.head.isEmpty {
            writeElements(of: &value, into: &output)
            if !value.trees.isEmpty { return true }
            value.entry.stream.endWalk()
            return false
        }
        let end = min(value.offset + SnapshotRecord.partByteCount, value.head.count)
        output.append(SnapshotRecord.bytes)
        output.append(counted: value.head.span.extracting(value.offset..<end))
        value.offset = end
        if end == value.head.count {
            value.head = []
            value.offset = 0
        }
        return true
    }

    /// Writes the next elements of the tree in hand.
    private static func writeElements(
        of value: inout SnapshotWalk.LargeValue, into output: inout [UInt8]
    ) {
        var writer = ElementPartWriter(offset: value.offset)
        let hasMore = value.entry.stream.continueWalk(
            of: value.trees.lowerBound, byteBudget: SnapshotRecord.partByteCount
        ) { writer.append($0, byteCount: $1, part: $2, into: &output) }
        value.offset = writer.end(&output)
        if !hasMore { value.trees.removeFirst() }
    }
}

extension BlockTreeKey {
    func hash(from hash: UInt64) -> UInt64 { mixed(mixed(hash ^ high) ^ low) }
}

/// Writes elements into a record; see ``SnapshotRecord``.
struct StreamElementWriter {
    private let start: Int
    private var count: UInt32 = 0
    private var previous: UInt64 = 0

    init(_ output: inout [UInt8]) {
        start = output.count
        output.append(littleEndian: UInt32(0))
    }

    mutating func append(
        _ key: BlockTreeKey, _ payload: Span<UInt8>, into output: inout [UInt8]
    ) {
        // The first key of the next tree may be smaller.
        output.append(short: key.high &- previous)
        output.append(short: key.low)
        output.append(shortCounted: payload)
        previous = key.high
        count += 1
    }

    func end(_ output: inout [UInt8]) { output.store(littleEndian: count, at: start) }
}

/// Reads the elements of a record.
struct StreamElementReader {
    private var missing: UInt32
    private var previous: UInt64 = 0

    init(_ reader: inout ByteReader) throws(DecodingFailure) {
        missing = try reader.read(UInt32.self, "count of elements")
    }

    /// The next key, and where the element is; `nil` behind the last one.
    mutating func next(
        _ reader: inout ByteReader
    ) throws(DecodingFailure) -> (key: BlockTreeKey, payload: Range<Int>)? {
        guard missing > 0 else { return nil }
        missing -= 1
        previous &+= try ShortNumber.read(&reader, "key of an element")
        let key = BlockTreeKey(previous, try ShortNumber.read(&reader, "key of an element"))
        return (key, try ShortNumber.readRange(&reader, "element"))
    }
}

// MARK: Read snapshots

/// The large stream whose parts come, once its head has.
struct BegunStream {
    var filling: StreamFilling
    /// The key of the element that comes in parts.
    var element: BlockTreeKey?
}

extension SnapshotDecoder {
    mutating func decodeStream(
        _ reader: inout ByteReader, _ bytes: [UInt8]
    ) throws(DecodingFailure) {
        let start = reader.offset
        let key = try readKey(.stream, &reader, bytes)
        let head = try range(&reader, "head of a stream")
        let (place, began) = try makeStream(
            bytes.span.extracting(key.name), deadline: key.deadline, Array(bytes[head]))
        var filling = began
        try decodeElements(&reader, bytes, &filling, at: place)
        guard filling.isComplete else {
            throw DecodingFailure(what: "elements of a stream", offset: start)
        }
    }

    private mutating func makeStream(
        _ key: Span<UInt8>, deadline: Int64, _ head: [UInt8]
    ) throws(DecodingFailure) -> (StreamPlace, StreamFilling) {
        var place = keyspace.locate(key, now: .min)
        keyspace.addStream(key, at: &place)
        if deadline != Keyspace.noDeadline { keyspace.setDeadline(deadline, at: &place) }
        let stream = keyspace.findStream(at: place)
        let filling = try StreamFilling(
            head, &keyspace[stream], isFromClient: isFromClient, featureVersion: featureVersion)
        guard featureVersion >= FeatureVersion.streamOptions || !keyspace[stream].hasOptions else {
            throw DecodingFailure(what: "head of a stream", offset: 0)
        }
        keyspace.indexCapture(of: stream.entry, by: 1)
        guard featureVersion < FeatureVersion.spreadRules else { return (stream, filling) }
        for group in 0..<keyspace[stream].groupCount where keyspace[stream][group: group].isQueue {
            guard !keyspace[stream][group: group].queue.value.deliveries.hasPhase else {
                throw Self.movedRateFailure(at: 0)
            }
        }
        return (stream, filling)
    }

    private mutating func decodeElements(
        _ reader: inout ByteReader, _ bytes: [UInt8], _ filling: inout StreamFilling,
        at place: StreamPlace
    ) throws(DecodingFailure) {
        var elements = try StreamElementReader(&reader)
        while let (key, payload) = try elements.next(&reader) {
            guard
                filling.add(key, bytes.span.extracting(payload), to: &keyspace[place])
            else { throw DecodingFailure(what: "element", offset: payload.lowerBound) }
        }
    }

    /// Takes in the next elements of the large stream.
    mutating func decodeElements(
        _ reader: inout ByteReader, _ bytes: [UInt8], at offset: Int
    ) throws(DecodingFailure) {
        var (place, begun) = try currentStream(at: offset)
        try decodeElements(&reader, bytes, &begun.filling, at: place)
        begunStream = begun
    }

    /// Begins an element of the large stream that follows in parts.
    mutating func beginElement(
        _ reader: inout ByteReader, at offset: Int
    ) throws(DecodingFailure) {
        var (_, begun) = try currentStream(at: offset)
        begun.element = BlockTreeKey(
            try ShortNumber.read(&reader, "key of an element"),
            try ShortNumber.read(&reader, "key of an element"))
        begunStream = begun
    }

    /// The large stream whose parts come, with its head and the element in it that was begun.
    private mutating func currentStream(
        at offset: Int
    ) throws(DecodingFailure) -> (StreamPlace, BegunStream) {
        guard let key = currentLarge, key.type == .stream else {
            throw DecodingFailure(what: "elements of no stream", offset: offset)
        }
        guard var begun = begunStream else {
            guard !keyspace.locate(key.name.span, now: .min).isPresent else {
                throw DecodingFailure(what: "second key", offset: offset)
            }
            let (place, filling) = try makeStream(
                key.name.span, deadline: key.deadline, takeParts())
            let begun = BegunStream(filling: filling)
            begunStream = begun
            return (place, begun)
        }
        let place = keyspace.findStream(at: keyspace.locate(key.name.span, now: .min))
        if let element = begun.element {
            let payload = takeParts()
            guard begun.filling.add(element, payload.span, to: &keyspace[place]) else {
                throw DecodingFailure(what: "element", offset: offset)
            }
            begun.element = nil
        }
        return (place, begun)
    }

    /// Checks that the large stream has all its elements.
    mutating func endStream(at offset: Int) throws(DecodingFailure) {
        let (_, begun) = try currentStream(at: offset)
        guard begun.filling.isComplete else {
            throw DecodingFailure(what: "elements of a stream", offset: offset)
        }
        begunStream = nil
    }
}
