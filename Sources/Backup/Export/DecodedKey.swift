import Keyspace
import Primitives

/// One key of a snapshot, in a scratch keyspace of its own.
final class DecodedKey {
    private static let hashSecret = UInt64.random(in: 0...UInt64.max)

    let name: [UInt8]
    private var decoder = SnapshotDecoder(hashSecret: DecodedKey.hashSecret, isWhole: true)

    init(name: [UInt8]) { self.name = name }

    var keyspace: Keyspace {
        _read { yield decoder.keyspace }
        _modify { yield &decoder.keyspace }
    }

    /// Decodes the key's next records.
    func append(_ records: [UInt8]) throws(BackupFailure) {
        do throws(DecodingFailure) {
            try decoder.decode(records, in: records.indices)
        } catch {
            throw .corrupt("no readable \(error.what) in key \(quoted(key: name))")
        }
    }

    func locate(now: Int64) -> Place {
        let name = name
        return decoder.keyspace.locate(name.span, now: now)
    }

    /// The value of a key that holds a stream.
    var stream: Stream {
        _read {
            let place = decoder.keyspace.findStream(at: locate(now: .min))
            yield decoder.keyspace[place]
        }
        _modify {
            let place = decoder.keyspace.findStream(at: locate(now: .min))
            yield &decoder.keyspace[place]
        }
    }
}
