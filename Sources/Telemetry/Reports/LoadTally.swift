import Primitives

/// Sums the load by user, address or key, in bounded memory.
package struct LoadTally: Equatable, Sendable {
    package struct Name: Comparable, Sendable {
        package let bytes: [UInt8]
        /// Only of a key.
        package let database: DatabaseID?

        package init(_ bytes: [UInt8], in database: DatabaseID? = nil) {
            self.bytes = bytes
            self.database = database
        }

        package static func < (left: Self, right: Self) -> Bool {
            guard left.database == right.database else {
                return left.databaseOrder < right.databaseOrder
            }
            return left.bytes.lexicographicallyPrecedes(right.bytes)
        }

        private var databaseOrder: Int { database.map { Int($0.rawValue) } ?? -1 }
    }

    package struct Entry: Equatable, Sendable {
        package let name: Name
        package var connectionCount: Int
        package var bufferByteCount: Int
        /// Per second in ``LoadSources``.
        package var requestCount: Int

        package init(
            _ name: Name, connectionCount: Int = 0, bufferByteCount: Int = 0, requestCount: Int = 0
        ) {
            self.name = name
            self.connectionCount = connectionCount
            self.bufferByteCount = bufferByteCount
            self.requestCount = requestCount
        }
    }

    /// A new name beyond this limit discards all but the top ``survivorCount`` of each measure.
    static let nameLimit = 512
    private static let survivorCount = 32

    /// Sorted by name.
    package private(set) var entries: [Entry] = []

    package init() {}

    package mutating func add(_ entry: Entry) {
        var index = position(of: entry.name)
        if index < entries.count, entries[index].name == entry.name {
            entries[index].connectionCount &+= entry.connectionCount
            entries[index].bufferByteCount &+= entry.bufferByteCount
            entries[index].requestCount &+= entry.requestCount
            return
        }
        if entries.count >= Self.nameLimit {
            keepTop(Self.survivorCount)
            index = position(of: entry.name)
        }
        entries.insert(entry, at: index)
    }

    /// Keeps the `count` entries with the most connections, those with the largest buffers, and those with the most requests.
    package mutating func keepTop(_ count: Int) {
        var isKept = [Bool](repeating: false, count: entries.count)
        let measures = [
            entries.map { $0.connectionCount }, entries.map { $0.bufferByteCount },
            entries.map { $0.requestCount },
        ]
        for values in measures {
            let ranking = values.indices.filter { values[$0] > 0 }
                .sorted { (values[$1], $0) < (values[$0], $1) }
            for index in ranking.prefix(count) { isKept[index] = true }
        }
        entries = zip(entries, isKept).filter { $0.1 }.map { $0.0 }
    }

    /// Replaces each entry's request count.
    mutating func mapRequestCounts(_ transform: (Int) -> Int) {
        for index in entries.indices {
            entries[index].requestCount = transform(entries[index].requestCount)
        }
    }

    private func position(of name: Name) -> Int {
        entries.partitionPoint { $0.name < name }
    }

    // MARK: Wire format

    private static let noDatabase = UInt8.max

    func encode(into bytes: inout [UInt8]) {
        bytes.append(littleEndian: UInt16(entries.count))
        for entry in entries {
            bytes.append(entry.name.database?.rawValue ?? Self.noDatabase)
            bytes.append(sized: entry.name.bytes)
            bytes.append(littleEndian: UInt32(clamping: entry.connectionCount))
            bytes.append(littleEndian: UInt64(clamping: entry.bufferByteCount))
            bytes.append(littleEndian: UInt32(clamping: entry.requestCount))
        }
    }

    init(reading reader: inout ByteReader) throws(DecodingFailure) {
        for _ in 0..<(try reader.read(UInt16.self, "load sources")) {
            let database = DatabaseID(rawValue: try reader.read(UInt8.self, "database"))
            add(
                Entry(
                    Name(try reader.readSized("name"), in: database),
                    connectionCount: Int(try reader.read(UInt32.self, "connections")),
                    bufferByteCount: try reader.readQuantity("buffer bytes"),
                    requestCount: Int(try reader.read(UInt32.self, "requests"))))
        }
    }
}
