import Client
import Keyspace
import Primitives
import RESP

/// Encoded `BACKUP.WRITE` requests for one node, each with a whole key.
final class WritePipeline {
    private static let otherWordsByteCount = 18

    private let heads: [[UInt8]]
    private let offset = Array("0".utf8)
    private var tail: [UInt8] = []

    /// Requests that are ready to be sent.
    struct Batch {
        let bytes: [UInt8]
        fileprivate let requests: [(offset: Int, slot: SlotID)]
        /// The size of the requests' arguments, which the rate limit counts.
        let payloadByteCount: Int

        var count: Int { requests.count }

        func request(_ index: Int) -> (words: [[UInt8]], key: [UInt8], slot: SlotID) {
            var position = requests[index].offset
            let elements = (try? ReplyDecoder.decode(bytes.span, at: &position))?.elements ?? []
            var words: [[UInt8]] = []
            for case .bulk(let word) in elements { words.append(word) }
            return (words, words[2], requests[index].slot)
        }
    }

    let address: Address
    private var writer = ReplyWriter()
    private var requests: [(offset: Int, slot: SlotID)] = []
    private(set) var payloadByteCount = 0

    /// `options` follow the records of each request, and its terms follow them.
    init(to address: Address, options: [[UInt8]], hasTerms: Bool) {
        self.address = address
        heads = DatabaseID.all.map { database in
            var head: [UInt8] = []
            head.append(header: "*", Int64(5 + options.count + (hasTerms ? 3 : 0)))
            for word in Self.beginning(for: database) { head.append(bulk: word.span) }
            return head
        }
        for word in options { tail.append(bulk: word.span) }
    }

    /// The words before the key.
    static func beginning(for database: DatabaseID) -> [[UInt8]] {
        words("BACKUP.WRITE \(database.number.map(String.init) ?? "sharded")")
    }

    func append(
        _ record: Span<UInt8>, of key: Span<UInt8>, in database: DatabaseID, slot: SlotID,
        terms: RestoreTerms?
    ) {
        requests.append((writer.buffer.count, slot))
        writer.raw(heads[Int(database.rawValue)])
        writer.bulk(key)
        writer.bulk(offset)
        writer.bulk(record)
        writer.raw(tail)
        for word in terms?.arguments ?? [] { writer.bulk(word) }
        payloadByteCount += key.count + record.count + Self.otherWordsByteCount
    }

    func take() -> Batch {
        let batch = Batch(
            bytes: writer.bytes, requests: requests, payloadByteCount: payloadByteCount)
        writer.buffer.truncate(to: 0)
        requests.removeAll(keepingCapacity: true)
        payloadByteCount = 0
        return batch
    }
}

extension RestoreTerms {
    var arguments: [[UInt8]] { ["MODE", mode.rawValue, "\(receipt)"].map { Array($0.utf8) } }
}
