import Primitives

/// The longest list or stream of an event loop or a node whose memory is filling up.
package struct Backlog: Equatable, Sendable {
    /// One shard's part of the quota of the queue's database.
    package struct Quota: Equatable, Sendable {
        package let usedByteCount: Int
        package let limitByteCount: Int

        package init(usedByteCount: Int, limitByteCount: Int) {
            self.usedByteCount = usedByteCount
            self.limitByteCount = limitByteCount
        }

        package var freeByteCount: Int { max(0, limitByteCount - usedByteCount) }

        /// Producers are refused just below the limit, where their next element doesn't fit.
        package var isFull: Bool { freeByteCount <= limitByteCount / 50 }
    }

    package static let keyByteLimit = 128
    /// Stands for the internal key of a partition.
    package static let partitionName = Array("(a partition of a sharded stream)".utf8)

    package let database: DatabaseID
    /// At most the first ``keyByteLimit`` bytes.
    package let key: [UInt8]
    /// The number of elements.
    package let length: Int
    /// The node's reserve above its memory limit.
    package let reserveByteCount: Int
    package let quota: Quota?
    /// When the node's limit or the quota will be reached; `nil` unless that is soon. Set by the control plane.
    package var secondsUntilFull: Int?

    package init(
        database: DatabaseID, key: [UInt8], length: Int, reserveByteCount: Int, quota: Quota? = nil
    ) {
        self.database = database
        self.key = Array(key.prefix(Self.keyByteLimit))
        self.length = length
        self.reserveByteCount = reserveByteCount
        self.quota = quota
    }

    /// The backlog to report: one that has filled its quota, or else the longer one.
    package static func worse(_ first: Self?, _ second: Self?) -> Self? {
        guard let first, let second else { return first ?? second }
        return second.rank > first.rank ? second : first
    }

    private var rank: (Int, Int) { (quota?.isFull == true ? 1 : 0, length) }

    // MARK: Text

    /// The database's number, or `sharded`.
    package var databaseLabel: String { database.number.map { "\($0)" } ?? "sharded" }

    /// The key as one line of text, for authenticated clients.
    package var name: String { text(upTo: nil) }

    /// The same for the admin and metrics ports, which must not reveal session IDs.
    package var maskedName: String { text(upTo: IdentifierPrefixes.end(in: key)) }

    private func text(upTo end: Int?) -> String {
        let isCut = end != nil || key.count == Self.keyByteLimit
        let bytes = key.prefix(end ?? key.count)
        var text = ""
        let decoded = String(validating: bytes, as: UTF8.self)
        let scalars: [Unicode.Scalar] =
            if let decoded { Array(decoded.unicodeScalars) } else {
                bytes.map { Unicode.Scalar($0) }
            }
        for scalar in scalars {
            if Self.isPrintable(scalar), scalar.isASCII || decoded != nil {
                text.unicodeScalars.append(scalar)
                continue
            }
            for byte in decoded == nil ? [UInt8(scalar.value)] : Array(scalar.utf8) {
                text += "\\x" + hexadecimal(UInt64(byte), digitCount: 2)
            }
        }
        return isCut ? text + "…" : text
    }

    /// Clients parse an `INFO` value with `=` as a list of fields, and split lines at Unicode's separators too.
    private static func isPrintable(_ scalar: Unicode.Scalar) -> Bool {
        switch scalar.properties.generalCategory {
        case .control, .format, .lineSeparator, .paragraphSeparator: false
        default: scalar != "="
        }
    }

    // MARK: Wire format

    func encode(into bytes: inout [UInt8]) {
        bytes.append(database.rawValue)
        bytes.append(sized: key)
        let numbers = [
            length, reserveByteCount, quota?.usedByteCount ?? 0, quota?.limitByteCount ?? 0,
        ]
        for number in numbers { bytes.append(littleEndian: UInt64(clamping: number)) }
        bytes.append(littleEndian: UInt32(clamping: secondsUntilFull ?? .max))
    }

    init(reading reader: inout ByteReader) throws(DecodingFailure) {
        let start = reader.offset
        guard let database = DatabaseID(rawValue: try reader.read(UInt8.self, "database")) else {
            throw DecodingFailure(what: "database", offset: start)
        }
        let key = try reader.readSized("queue")
        let length = try reader.readQuantity("queue length")
        let reserve = try reader.readQuantity("memory reserve")
        let used = try reader.readQuantity("used quota")
        let limit = try reader.readQuantity("quota")
        let seconds = try reader.read(UInt32.self, "time until full")
        self.init(
            database: database, key: key, length: length, reserveByteCount: reserve,
            quota: limit > 0 ? Quota(usedByteCount: used, limitByteCount: limit) : nil)
        secondsUntilFull = seconds == .max ? nil : Int(seconds)
    }
}
