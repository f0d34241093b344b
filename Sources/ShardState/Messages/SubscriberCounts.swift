import Commands
import Keyspace
import Primitives

/// The cluster's subscriber counts as a shard's log last stated them (``CountMirror``). Replicated state, so that scripts and
/// transactions get the same counts on every replica.
///
/// An update in the log or in a snapshot:
///
/// ```
/// UInt8 whether it replaces all counts · for each topic: UInt8 kind · UInt32 subscribers · UInt32 bytes of the name · name
/// ```
package struct SubscriberCounts {
    /// Topics past these limits count as unsubscribed: a name must fit into a log entry, and all of them into a snapshot block.
    static let nameByteLimit = 1 << 20
    private static let byteLimit = 64 << 20
    private static let headerByteCount = 9

    private var topics = Topics<Int>()
    private var byteCount = 0
    package private(set) var stateHash: UInt64 = 0

    package init() {}

    package var isEmpty: Bool { byteCount == 0 }

    /// What `PUBLISH` or `SPUBLISH` returns.
    func receivers(of channel: Span<UInt8>, _ kind: TopicKind, work: inout Int) -> Int {
        topics.receivers(of: channel, kind, work: &work)
    }

    package func counts(for census: Census, work: inout Int) -> [Census.Count] {
        if case .counts = census.form { return topics.counts(for: census) { $0 } }
        work += 16 * byteCount
        return topics.counts(for: census) { $0 }
    }

    package static func beginUpdate(replacingAll: Bool) -> [UInt8] { [replacingAll ? 1 : 0] }

    package static func append(
        _ count: Int, _ kind: TopicKind, _ name: [UInt8], to update: inout [UInt8]
    ) {
        update.append(kind.rawValue)
        update.append(littleEndian: UInt32(clamping: count))
        update.append(sized: name)
    }

    package func encode(into bytes: inout [UInt8]) {
        bytes += Self.beginUpdate(replacingAll: true)
        for kind in TopicKind.allCases {
            for item in topics[kind].items { Self.append(item.value, kind, item.name, to: &bytes) }
        }
    }

    /// Applies the update that fills the rest of `reader`.
    package mutating func update(reading reader: inout ByteReader) throws(DecodingFailure) {
        if try reader.read(UInt8.self, "scope of subscriber counts") != 0 { self = Self() }
        while !reader.isAtEnd {
            guard let kind = TopicKind(rawValue: try reader.read(UInt8.self, "topic kind")) else {
                throw DecodingFailure(what: "topic kind", offset: reader.offset)
            }
            let count = Int(try reader.read(UInt32.self, "subscriber count"))
            let name = try reader.readSized("topic")
            set(count, kind, name.span)
        }
    }

    private mutating func set(_ count: Int, _ kind: TopicKind, _ name: Span<UInt8>) {
        let size = Self.headerByteCount + name.count
        let hash = Keyspace.hash(of: name) &+ UInt64(kind.rawValue) << 32
        if let place = topics[kind].index(of: name) {
            stateHash ^= SplitMix64.mix(hash &+ UInt64(topics[kind, valueAt: place]))
            byteCount -= size
            topics.remove(kind, name)
        }
        guard count > 0, byteCount + size <= Self.byteLimit else { return }
        stateHash ^= SplitMix64.mix(hash &+ UInt64(count))
        byteCount += size
        _ = topics.insert(kind, name, count)
    }
}
