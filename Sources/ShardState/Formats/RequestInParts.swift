import Keyspace
import Primitives

/// A request that is too long for one entry of the log, or for one frame to another node, as far as its parts have come.
///
/// That of a log belongs to the replicated state: the entry that has it run holds none of its bytes.
package struct RequestInParts: Sendable {
    /// Before a part's bytes: `UInt32` byte count of the whole request · `UInt32` where in it the part begins.
    package static let partHeaderByteCount = 8

    private var bytes: [UInt8] = []
    private(set) var wholeByteCount = 0

    package var isEmpty: Bool { bytes.isEmpty }
    package var byteCount: Int { bytes.count }
    /// The same, unless it is a loan step, whose values count where they come from.
    package var dataByteCount: Int { KeyLoanRequest.carriesValues(bytes.span) ? 0 : bytes.count }

    /// Appends a part of a request as ``take(_:)`` wants it.
    package static func append(_ part: Range<Int>, of request: Span<UInt8>, to bytes: inout [UInt8])
    {
        bytes.append(littleEndian: header(of: part, in: request))
        bytes.append(copying: request.extracting(part))
    }

    /// What comes before the bytes of a part.
    package static func header(of part: Range<Int>, in request: Span<UInt8>) -> UInt64 {
        UInt64(UInt32(request.count)) | UInt64(UInt32(part.lowerBound)) << 32
    }

    /// Takes the next part. The first part of another request replaces what is here, and one of no request removes it.
    package mutating func take(_ part: Span<UInt8>) {
        guard part.count >= Self.partHeaderByteCount else { return }
        let whole = Int(part.littleEndianWord(at: 0))
        let start = Int(part.littleEndianWord(at: 4))
        if start == 0 {
            self = RequestInParts()
            wholeByteCount = whole
            bytes.reserveCapacity(whole)
        }
        guard whole == wholeByteCount, start == bytes.count else { return }
        bytes.append(copying: part.extracting(Self.partHeaderByteCount...))
    }

    /// Hands out the request, and forgets it; nothing if a part of it is missing.
    package mutating func takeWhole() -> [UInt8] {
        var whole: [UInt8] = []
        if bytes.count == wholeByteCount { swap(&whole, &bytes) }
        self = RequestInParts()
        return whole
    }

    /// Whether it is very large, and has at least ten words.
    var isBulkInsert: Bool {
        wholeByteCount > NodeLimits.standardWriteByteCount && bytes.count > 2
            && bytes[2] != UInt8(ascii: "\r")
    }

    package var stateHash: UInt64 {
        isEmpty
            ? 0
            : SplitMix64.mix(UInt64(crc32c(bytes.span)) << 32 | UInt64(UInt32(wholeByteCount)))
    }

    package func encode(into output: inout [UInt8]) {
        output.append(littleEndian: UInt32(wholeByteCount))
        output.append(sized: bytes)
    }

    package init() {}

    package init(reading reader: inout ByteReader) throws(DecodingFailure) {
        wholeByteCount = Int(try reader.read(UInt32.self, "length of a request in parts"))
        bytes = try reader.readSized("request in parts")
    }
}

extension StateMachine {
    /// Takes the next part of a request, and gets memory for what it will store.
    package func takePart(_ part: Span<UInt8>) {
        requestInParts.take(part)
        // In a bulk insert, no value needs so large a block.
        if requestInParts.isEmpty || requestInParts.isBulkInsert {
            spare = SpareBlock()
        } else {
            spare.prepare(
                byteCount: requestInParts.wholeByteCount + spareForEntry,
                upTo: requestInParts.byteCount)
        }
    }

    /// Has `body` run the request that has come in parts, on a database that uses the memory for it.
    package func runRequestInParts(on database: DatabaseID, _ body: ([UInt8]) -> Void) {
        let whole = requestInParts.takeWhole()
        exchangeSpare(with: database)
        body(whole)
        exchangeSpare(with: database)
        spare = SpareBlock()
    }

    private func exchangeSpare(with database: DatabaseID) {
        if let number = database.number {
            swap(&numberedDatabases[number].keyspace.spare, &spare)
        } else {
            swap(&keyspace.spare, &spare)
        }
    }
}

/// A value's block may need so much more than the request has bytes.
private let spareForEntry = 64
