import Primitives
import RESP

/// One transaction's share of a `prepare` or `peek`, whose payload is a sequence of these:
///
/// ```
/// UInt32 number · UInt8 RESP version · UInt32 size of the words
/// each word: UInt8 kind · UInt16 slot · UInt32 size · a watched key as in TransactionRequest, or a command
/// ```
struct ShippedTransaction {
    enum WordKind: UInt8 {
        case watched = 0
        case command = 1
        /// A command that the statistics don't count, such as a further share of a ``SplitCommand``.
        case share = 2
    }

    typealias Command = (slot: SlotID, bytes: Range<Int>, isCounted: Bool)

    let number: UInt32
    let version: RESPVersion
    /// Ranges of the payload.
    private(set) var watched: [Range<Int>] = []
    private(set) var commands: [Command] = []

    static func append(
        _ word: Span<UInt8>, as kind: WordKind, at slot: SlotID, to words: inout [UInt8]
    ) {
        words.append(addingCapacity: 7 + word.count) {
            $0.append(kind.rawValue)
            $0.append(littleEndian: slot.rawValue)
            $0.append(littleEndian: UInt32(word.count))
            $0.append(copying: word)
        }
    }

    static func encode(
        number: UInt32, version: RESPVersion, words: [UInt8], into bytes: inout [UInt8]
    ) {
        bytes.append(littleEndian: number)
        bytes.append(version.rawValue)
        bytes.append(sized: words)
    }

    static func all(in payload: [UInt8]) throws(DecodingFailure) -> [Self] {
        var (reader, all) = (ByteReader(payload), [Self]())
        while !reader.isAtEnd {
            let number = try reader.read(UInt32.self, "number of a transaction")
            guard let version = RESPVersion(rawValue: try reader.read(UInt8.self, "version")) else {
                throw DecodingFailure(what: "version", offset: reader.offset)
            }
            var transaction = Self(number: number, version: version)
            var words = ByteReader(payload, in: try skipSized(&reader))
            while !words.isAtEnd {
                let kind = WordKind(rawValue: try words.read(UInt8.self, "kind of a word"))
                let slot = SlotID(try words.read(UInt16.self, "slot"))
                switch kind {
                case .watched?: transaction.watched.append(try skipSized(&words))
                case .command?, .share?:
                    transaction.commands.append((slot, try skipSized(&words), kind == .command))
                case nil: throw DecodingFailure(what: "kind of a word", offset: words.offset)
                }
            }
            all.append(transaction)
        }
        return all
    }

    private static func skipSized(_ reader: inout ByteReader) throws(DecodingFailure) -> Range<Int>
    {
        try reader.skip(Int(try reader.read(UInt32.self, "size")), "words")
    }
}
