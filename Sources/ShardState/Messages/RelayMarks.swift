import Primitives

/// A message on its way from a shard's ``MessageOutbox`` to its channel's owner.
///
/// ```
/// UInt32 source shard · UInt64 term · UInt64 number · the message
/// ```
package struct RelayedMessage {
    package let source: GroupID
    let term: Term
    let number: UInt64
    package let message: LoggedMessage

    package init(_ index: Int, of batch: MessageOutbox.Batch, from source: GroupID) {
        (self.source, term) = (source, batch.term)
        (number, message) = (batch.firstNumber + UInt64(index), batch.messages[index])
    }

    init(reading reader: inout ByteReader) throws(DecodingFailure) {
        source = GroupID(try reader.read(UInt32.self, "source of a message"))
        term = Term(try reader.read(UInt64.self, "term of a message"))
        number = try reader.read(UInt64.self, "number of a message")
        message = try LoggedMessage(reading: &reader)
    }

    package func encode(into bytes: inout [UInt8]) {
        bytes.append(littleEndian: source.rawValue)
        bytes.append(littleEndian: term.rawValue)
        bytes.append(littleEndian: number)
        message.encode(into: &bytes)
    }
}

/// The last ``RelayedMessage`` that a shard has published from each other shard. Replicated state, which a split copies.
///
/// Invariant: all of a source's messages for this shard's slots are published up to its mark. It holds because each relay request
/// starts at the sender's first unacknowledged message, and is applied entirely or not at all.
struct RelayMarks {
    private var marks = SortedMap<GroupID, (term: Term, number: UInt64)>()

    var stateHash: UInt64 {
        marks.reduce(0) { SplitMix64.mix($0 &+ UInt64($1.0.rawValue)) ^ $1.1.number }
    }

    /// Returns `false` for a repeated message. A source that has lost data continues with a later term or a later time.
    mutating func admit(_ message: RelayedMessage) -> Bool {
        if let mark = marks[message.source], message.term <= mark.term,
            message.number <= mark.number
        {
            return false
        }
        marks[message.source] = (message.term, message.number)
        return true
    }
}

/// ```
/// UInt32 marks · for each: UInt32 source shard · UInt64 term · UInt64 number
/// ```
extension RelayMarks {
    init(reading reader: inout ByteReader) throws(DecodingFailure) {
        for _ in 0..<(try reader.read(UInt32.self, "relay mark count")) {
            let source = GroupID(try reader.read(UInt32.self, "source of a relay mark"))
            let term = Term(try reader.read(UInt64.self, "term of a relay mark"))
            marks[source] = (term, try reader.read(UInt64.self, "number of a relay mark"))
        }
    }

    func encode(into bytes: inout [UInt8]) {
        bytes.append(littleEndian: UInt32(marks.count))
        for (source, mark) in marks {
            bytes.append(littleEndian: source.rawValue)
            bytes.append(littleEndian: mark.term.rawValue)
            bytes.append(littleEndian: mark.number)
        }
    }
}
