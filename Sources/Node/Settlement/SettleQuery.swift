package import Primitives

/// Binds an attempt to one term of its shard. No leader executes its requests in another.
package struct AttemptPin: Equatable, Sendable {
    /// Unique in the cluster, and increasing for each event loop. Never 0.
    package var attempt: UInt64
    package var term: Term
}

/// Asks a shard's leader to end an attempt and to report which of its requests took effect.
///
/// Encoding: `UInt64` attempt · `UInt64` term · `UInt32` number of the first unanswered request.
struct SettleQuery: Equatable, Sendable {
    var pin: AttemptPin
    var firstNumber: UInt32
}

extension SettleQuery {
    init(decoding bytes: [UInt8], in range: Range<Int>) throws(DecodingFailure) {
        var reader = ByteReader(bytes, in: range)
        pin = try AttemptPin(reading: &reader)
        firstNumber = try reader.read(UInt32.self, "first number")
    }

    func encode() -> [UInt8] {
        var bytes: [UInt8] = []
        bytes.append(littleEndian: pin.attempt)
        bytes.append(littleEndian: pin.term.rawValue)
        bytes.append(littleEndian: firstNumber)
        return bytes
    }
}

extension AttemptPin {
    init(reading reader: inout ByteReader) throws(DecodingFailure) {
        attempt = try reader.read(UInt64.self, "attempt")
        term = Term(try reader.read(UInt64.self, "term"))
    }
}

/// The answer to a ``SettleQuery``.
///
/// Encoding: `UInt64` attempt · `UInt64` floor, then for each receipt `UInt32` number · `UInt8` 0 (followed by `UInt32` length ·
/// reply), 1 (executed) or 2 (dropped).
struct Verdict: Sendable {
    var attempt: UInt64
    /// See ``ReceiptLog/floor``.
    var floor: LogIndex
    var receipts = SortedMap<UInt32, Receipt>()
}

extension Verdict {
    init(decoding bytes: [UInt8], in range: Range<Int>) throws(DecodingFailure) {
        var reader = ByteReader(bytes, in: range)
        attempt = try reader.read(UInt64.self, "attempt")
        floor = LogIndex(try reader.read(UInt64.self, "floor"))
        while !reader.isAtEnd {
            let number = try reader.read(UInt32.self, "number of a receipt")
            switch try reader.read(UInt8.self, "kind of a receipt") {
            case 0:
                let length = try reader.read(UInt32.self, "length of a reply")
                receipts[number] = .reply(Array(bytes[try reader.skip(Int(length), "reply")]))
            case 1: receipts[number] = .executed
            case 2: receipts[number] = .dropped
            default: throw DecodingFailure(what: "kind of a receipt", offset: reader.offset - 1)
            }
        }
    }

    func encode() -> [UInt8] {
        var bytes: [UInt8] = []
        bytes.append(littleEndian: attempt)
        bytes.append(littleEndian: floor.rawValue)
        for (number, receipt) in receipts {
            bytes.append(littleEndian: number)
            switch receipt {
            case .reply(let reply):
                bytes.append(0)
                bytes.append(sized: reply)
            case .executed: bytes.append(1)
            case .dropped: bytes.append(2)
            }
        }
        return bytes
    }
}
