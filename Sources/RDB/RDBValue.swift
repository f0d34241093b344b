import Commands
import Keyspace
import Primitives

/// A value that was read from RDB. Its size is known before anything is made of it in a keyspace.
///
/// It knows nothing of what is around it, be that the payload of `RESTORE` or a file.
package struct RDBValue {
    private enum Layout {
        case string
        /// The last string is the canonical text.
        case document
        case list
        case set
        case sortedSet
        case hash
        case stream(RDBStream)
    }

    private var layout = Layout.string
    private var strings: RDBStrings
    /// How many of the strings belong to one element; the member, or the field's name and value, come first.
    private var stride = 1
    private var scores: [Double] = []
    /// Of each field of a hash or member of a set, or empty.
    private var deadlines: [Int64] = []
    /// What it holds, if that must not be stored.
    package private(set) var unstorable: String?
    private static let distantField =
        "a field that expires later than \(ElementExpiration.limit) ms"

    /// `byteLimit` bounds the memory and the time that reading takes.
    package init(byteLimit: Int) { strings = RDBStrings(byteLimit: byteLimit) }

    /// Bytes that were read, after decompression; also where reading has failed.
    package var byteCount: Int { strings.byteCount }

    /// Whether the limit has ended the reading.
    package var isOverLimit: Bool { strings.refusedByteCount > 0 }

    /// The estimated memory of what has been read, once it is stored.
    package var memoryByteCount: Int {
        let type: ValueType = if case .stream = layout { .stream } else { effort.type }
        return ContentSize(type, elementCount: effort.count, byteCount: strings.contentByteCount)
            // A set's member with a deadline is stored three times.
            .memoryByteCount * (hasMemberDeadlines ? 3 : 1)
    }

    package var hasMemberDeadlines: Bool { effort.type == .set && !deadlines.isEmpty }

    /// Of its longest string.
    package var longestByteCount: Int {
        (0..<strings.count).reduce(0) { max($0, strings[$1].count) }
    }

    /// Whether it is a collection or a hash without elements, which no key can hold.
    package var isEmpty: Bool {
        if case .stream = layout { false } else { strings.count == 0 }
    }

    /// To store it takes as long as to add so many elements to a value of this type.
    package var effort: (count: Int, type: ValueType) {
        switch layout {
        case .string: (0, .string)
        case .document: (0, .json)
        case .list: (count, .list)
        case .set: (count, .set)
        case .sortedSet: (count, .sortedSet)
        case .hash: (count, .hash)
        case .stream(let stream): (stream.effort, .hash)
        }
    }

    private var count: Int { strings.count / stride }

    // MARK: Read

    /// Prepares for another value, and keeps the memory.
    mutating func reset() {
        (layout, stride, unstorable) = (.string, 1, nil)
        strings.removeAll()
        if !scores.isEmpty { scores.removeAll(keepingCapacity: true) }
        if !deadlines.isEmpty { deadlines = [] }
    }

    /// Like ``read(_:from:recountsStream:)``, but also accepts rare forms that Redis loads from files. `RESTORE` must keep refusing them: its
    /// effect is replicated, and has to be the same in every version.
    mutating func readForImport(
        type byte: UInt8, version: UInt16, _ templates: RDBHashTemplates,
        from reader: inout RDBReader
    )
        throws(CommandError)
    {
        // The release candidates of Redis 7.4 wrote these hashes, with absolute deadlines. Valkey's type 22 has another layout.
        if version >= 12, !RDBType.isValkeys(version: version) {
            if byte == 22 { return try readTimed(.hash, &reader, earliest: 1) }
            if byte == 23 { return try readPackedTimed(.hash, &reader) }
            if RDBHashTemplates.types ~= byte {
                (layout, stride) = (.hash, 2)
                return try templates.readHash(type: byte, from: &reader, into: &strings)
            }
        }
        try read(RDBType(byte, version: version), from: &reader, recountsStream: true)
    }

    /// Reads the value, once, and leaves `reader` behind it.
    package mutating func read(
        _ type: RDBType, from reader: inout RDBReader, recountsStream: Bool = false
    )
        throws(CommandError)
    {
        switch type {
        case .string: try reader.string(into: &strings)
        case .module:
            layout = .document
            unstorable = try RDBDocument.read(from: &reader, into: &strings)
        case .list: try read(.list, nil, &reader)
        case .listZiplist: try read(.list, .ziplist, &reader)
        case .listOfZiplists, .listOfListpacks: try readListNodes(type, &reader)
        case .set: try read(.set, nil, &reader)
        case .setIntset: try read(.set, .intset, &reader)
        case .setListpack: try read(.set, .listpack, &reader)
        case .sortedSet, .sortedSetWithTextScores: try readScored(type, &reader)
        case .sortedSetZiplist, .sortedSetListpack:
            try read(
                .sortedSet, type == .sortedSetZiplist ? .ziplist : .listpack, &reader, stride: 2)
            for index in 0..<count {
                scores.append(try strings[2 * index + 1].score(else: .badFormat))
            }
        case .hash: try read(.hash, nil, &reader, stride: 2)
        case .hashZipmap: try read(.hash, .zipmap, &reader, stride: 2)
        case .hashZiplist: try read(.hash, .ziplist, &reader, stride: 2)
        case .hashListpack: try read(.hash, .listpack, &reader, stride: 2)
        case .hashWithDeadlines, .setWithDeadlines:
            let earliest = try reader.signed(8)
            try readTimed(type == .setWithDeadlines ? .set : .hash, &reader, earliest: earliest)
        case .hashListpackWithDeadlines, .setListpackWithDeadlines:
            // The earliest deadline, which follows from the elements.
            _ = try reader.skip(8)
            try readPackedTimed(type == .setListpackWithDeadlines ? .set : .hash, &reader)
        case .valkeyHashWithDeadlines: try readValkeyTimedFields(&reader)
        case .stream, .streamWithCounts, .streamWithActiveTimes, .streamWithProducers,
            .streamWithReturnedEntries:
            layout = .stream(try RDBStream(type, &reader, &strings, recounts: recountsStream))
        }
    }

    /// Reads elements of a packed form, or without one their count and their strings.
    private mutating func read(
        _ layout: Layout, _ form: PackedForm?, _ reader: inout RDBReader, stride: Int = 1
    ) throws(CommandError) {
        (self.layout, self.stride) = (layout, stride)
        if let form {
            try reader.unpack(form, into: &strings)
        } else {
            for _ in 0..<(try reader.count()) * stride { try reader.string(into: &strings) }
        }
        guard strings.count.isMultiple(of: stride) else { throw .badFormat }
    }

    private mutating func readListNodes(_ type: RDBType, _ reader: inout RDBReader)
        throws(CommandError)
    {
        layout = .list
        for _ in 0..<(try reader.count()) {
            // Also an empty node takes time.
            try strings.charge(128)
            if type == .listOfZiplists {
                try reader.unpack(.ziplist, into: &strings)
            } else if try reader.length(in: 1...2) == 1 {
                try reader.string(into: &strings)
            } else {
                try reader.unpack(.listpack, into: &strings)
            }
        }
    }

    private mutating func readScored(_ type: RDBType, _ reader: inout RDBReader)
        throws(CommandError)
    {
        layout = .sortedSet
        for _ in 0..<(try reader.count()) {
            try reader.string(into: &strings)
            let score =
                try type == .sortedSet
                ? Double(bitPattern: reader.littleEndian(8)) : Self.textScore(&reader)
            guard !score.isNaN else { throw .badFormat }
            scores.append(score)
        }
    }

    private static func textScore(_ reader: inout RDBReader) throws(CommandError) -> Double {
        switch try reader.bigEndian(1) {
        case 0xFD: return .nan
        case 0xFE: return .infinity
        case 0xFF: return -.infinity
        case let byteCount:
            let text = try reader.skip(byteCount)
            return try reader.bytes.extracting(text).score(else: .badFormat)
        }
    }

    /// Before each field or member is its deadline, counted from the earliest one as 1; 0 for none.
    private mutating func readTimed(_ type: ValueType, _ reader: inout RDBReader, earliest: Int64)
        throws(CommandError)
    {
        (layout, stride) = type == .set ? (.set, 1) : (.hash, 2)
        for _ in 0..<(try reader.count()) {
            let distance = Int64(try reader.length(in: 0...Int.max))
            let (deadline, overflow) = earliest.addingReportingOverflow(distance - 1)
            guard !overflow else { throw .badFormat }
            try append(deadline: distance == 0 ? nil : deadline)
            for _ in 0..<stride { try reader.string(into: &strings) }
        }
    }

    /// Each field's value, or each member, is followed by its deadline; 0 for none.
    private mutating func readPackedTimed(_ type: ValueType, _ reader: inout RDBReader)
        throws(CommandError)
    {
        try read(type == .set ? .set : .hash, .listpack, &reader, stride: type == .set ? 2 : 3)
        for index in 0..<count {
            guard let deadline = strings[stride * (index + 1) - 1].decimalInteger() else {
                throw .badFormat
            }
            try append(deadline: deadline == 0 ? nil : deadline)
        }
    }

    private mutating func readValkeyTimedFields(_ reader: inout RDBReader) throws(CommandError) {
        (layout, stride) = (.hash, 2)
        for _ in 0..<(try reader.count()) {
            for _ in 0..<2 { try reader.string(into: &strings) }
            let deadline = try reader.signed(8)
            try append(deadline: deadline == -1 ? nil : deadline)
        }
    }

    private mutating func append(deadline: Int64?) throws(CommandError) {
        guard let deadline else { return deadlines.append(Keyspace.noDeadline) }
        guard deadline >= 0 else { throw .badFormat }
        if deadline > ElementExpiration.limit { unstorable = Self.distantField }
        deadlines.append(deadline)
    }

    // MARK: Store

    /// Encodes a value that is no stream and has no field deadlines. Returns `false` if it must be stored to be checked.
    func encode(as name: RDBStrings, deadline: Int64, into encoder: inout RecordEncoder) -> Bool {
        guard !isEmpty, !PartitionKey.isOne(name[0]) else { return false }
        return encoder.append(
            name[0], effort.type, deadline: deadline,
            strings: RecordEncoder.Strings(strings.bytes.span, ends: strings.ends.span),
            stride: stride, scores: scores.span)
    }

    /// Gives the value to a key, in the place of what it has. What has expired at the time of `place` is left out.
    ///
    /// - Throws: When it has an element twice; nothing has changed then.
    package func store(
        as key: Span<UInt8>, at place: inout Place, deadline: Int64, in keyspace: inout Keyspace
    ) throws(CommandError) {
        let (now, correction) = (place.now, keyspace.clockCorrection)
        try keyspace.replaceValue(of: key, at: &place, deadline: deadline) {
            aside, place throws(CommandError) in
            try build(key, at: &place, in: &aside, now: now, correction)
        }
    }

    private func build(
        _ key: Span<UInt8>, at place: inout Place, in keyspace: inout Keyspace, now: Int64,
        _ correction: ClockCorrection
    ) throws(CommandError) {
        let deadlines = correction == .none ? deadlines : deadlines.map(correction.positiveStamp)
        switch layout {
        case .string:
            keyspace.setString(strings[0], of: key, at: &place, deadline: Keyspace.noDeadline)
        case .document: keyspace.setDocument(strings[strings.count - 1], of: key, at: &place)
        case .list:
            for index in 0..<count {
                keyspace.insert(strings[index], at: index, ofList: key, at: &place)
            }
        case .set:
            for index in 0..<count {
                guard keyspace.add(strings[index * stride], toSet: key, at: &place) else {
                    throw .badFormat
                }
            }
            for index in deadlines.indices where deadlines[index] != Keyspace.noDeadline {
                let member = strings[index * stride]
                if deadlines[index] <= now {
                    keyspace.removeMember(member, at: &place)
                } else {
                    keyspace.setMemberDeadline(deadlines[index], of: member, at: &place)
                }
            }
        case .sortedSet:
            for index in 0..<count {
                let member = strings[index * stride]
                guard keyspace.elements(at: place).score(of: member) == nil else {
                    throw .badFormat
                }
                keyspace.setScore(scores[index], former: nil, of: member, in: key, at: &place)
            }
        case .hash:
            for index in 0..<count {
                let isNew = keyspace.setField(
                    strings[index * stride], to: strings[index * stride + 1],
                    deadline: deadlines.isEmpty ? Keyspace.noDeadline : deadlines[index], of: key,
                    at: &place)
                guard isNew else { throw .badFormat }
            }
            for index in deadlines.indices where deadlines[index] <= now {
                _ = keyspace.removeField(strings[index * stride], at: &place)
            }
        case .stream(let stream):
            keyspace.addStream(key, at: &place)
            let found = keyspace.findStream(at: place)
            try stream.fill(&keyspace[found], strings, now: now, correction)
        }
    }
}
