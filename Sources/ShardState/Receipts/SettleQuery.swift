import Primitives

/// Binds an attempt to one term of its shard. No leader executes its requests in another.
package struct AttemptPin: Equatable, Sendable {
    /// Unique in the cluster, and increasing for each event loop. Never 0.
    package var attempt: UInt64
    package var term: Term

    package init(attempt: UInt64, term: Term) {
        self.attempt = attempt
        self.term = term
    }
}

/// Asks a shard's leader to end an attempt and to report which of its requests took effect.
///
/// Encoding: `UInt64` attempt · `UInt64` term · `UInt32` number of the first unanswered request.
package struct SettleQuery: Equatable, Sendable {
    package var pin: AttemptPin
    var firstNumber: UInt32

    package init(pin: AttemptPin, firstNumber: UInt32) {
        self.pin = pin
        self.firstNumber = firstNumber
    }
}

extension SettleQuery {
    package init(decoding bytes: [UInt8], in range: Range<Int>) throws(DecodingFailure) {
        var reader = ByteReader(bytes, in: range)
        pin = try AttemptPin(reading: &reader)
        firstNumber = try reader.read(UInt32.self, "first number")
    }

    package func encode() -> [UInt8] {
        var bytes: [UInt8] = []
        bytes.append(littleEndian: pin.attempt)
        bytes.append(littleEndian: pin.term.rawValue)
        bytes.append(littleEndian: firstNumber)
        return bytes
    }
}

extension AttemptPin {
    package init(reading reader: inout ByteReader) throws(DecodingFailure) {
        attempt = try reader.read(UInt64.self, "attempt")
        term = Term(try reader.read(UInt64.self, "term"))
    }
}

/// The answer to a ``SettleQuery``.
///
/// Encoding: `UInt64` attempt · `UInt64` floor, then for each receipt `UInt32` number · `UInt8` 0 (followed by `UInt32` length ·
/// reply), 1 (executed), 2 (dropped) or 3 (sent ahead). With 4 instead of 0, the bytes are one of its ``topics``.
package struct Verdict: Sendable {
    package var attempt: UInt64
    /// See ``ReceiptLog/floor``.
    package var floor: LogIndex
    package var receipts = SortedMap<UInt32, Receipt>()
    /// Where each request has published: a ``TopicKind``, then the channel.
    package var topics = SortedMap<UInt32, [[UInt8]]>()

    /// Takes out the replies that don't fit into `byteLimit` together, to be sent ahead.
    package mutating func takeReplies(beyond byteLimit: Int) -> [(number: UInt32, bytes: [UInt8])] {
        var taken: [(number: UInt32, bytes: [UInt8])] = []
        var room = byteLimit
        for case (let number, .reply(let bytes)) in receipts {
            if bytes.count <= room { room -= bytes.count } else { taken.append((number, bytes)) }
        }
        for reply in taken { receipts[reply.number] = .sentAhead }
        return taken
    }
}

extension Verdict {
    package init(decoding bytes: [UInt8], in range: Range<Int>) throws(DecodingFailure) {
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
            case 3: receipts[number] = .sentAhead
            case 4:
                let length = try reader.read(UInt32.self, "length of a topic")
                topics[number, default: []].append(
                    Array(bytes[try reader.skip(Int(length), "topic")]))
            default: throw DecodingFailure(what: "kind of a receipt", offset: reader.offset - 1)
            }
        }
    }

    package func encode() -> [UInt8] {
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
            case .sentAhead: bytes.append(3)
            }
        }
        for (number, published) in topics {
            for topic in published {
                bytes.append(littleEndian: number)
                bytes.append(4)
                bytes.append(sized: topic)
            }
        }
        return bytes
    }
}

/// A part of a reply that is sent ahead of its ``Verdict``.
///
/// Encoding: `UInt64` attempt · `UInt32` number · `UInt32` offset · `UInt32` length of the whole reply · the part.
package struct ReceiptPart: Sendable {
    package var attempt: UInt64
    package var number: UInt32
    package var offset: Int
    package var replyByteCount: Int
    package var bytes: ArraySlice<UInt8>

    package init(
        attempt: UInt64, number: UInt32, offset: Int, replyByteCount: Int, bytes: ArraySlice<UInt8>
    ) {
        self.attempt = attempt
        self.number = number
        self.offset = offset
        self.replyByteCount = replyByteCount
        self.bytes = bytes
    }
}

extension ReceiptPart {
    package init(decoding frame: [UInt8], in range: Range<Int>) throws(DecodingFailure) {
        var reader = ByteReader(frame, in: range)
        attempt = try reader.read(UInt64.self, "attempt")
        number = try reader.read(UInt32.self, "number of a receipt")
        offset = Int(try reader.read(UInt32.self, "offset"))
        replyByteCount = Int(try reader.read(UInt32.self, "length of a reply"))
        bytes = frame[reader.offset..<range.upperBound]
    }

    package func encode() -> [UInt8] {
        var encoded: [UInt8] = []
        encoded.append(littleEndian: attempt)
        encoded.append(littleEndian: number)
        encoded.append(littleEndian: UInt32(offset))
        encoded.append(littleEndian: UInt32(replyByteCount))
        encoded += bytes
        return encoded
    }
}
