import Primitives

/// The state of a stream whose events are relayed from the shards' outboxes. It is part of the stream's head, and so moves with it.
///
/// Invariant: the stream has received each item of a source up to that source's mark, and none above it.
package struct CaptureInbox: Equatable, Sendable {
    /// See ``RelayedRule/id``. It is 0 between a restore and the choice of a new one.
    package let id: UInt64
    /// Raised by each change of the rule.
    package internal(set) var revision: UInt64 = 1
    /// Whether every shard has this revision.
    package internal(set) var isInstalled = false
    /// Whether events may have been missed, which the stream reports once the rule is installed.
    var hasGap: Bool
    /// By the first slot of each source shard, which a split leaves with the parent.
    var marks = SortedMap<SlotID, UInt64>()

    init(id: UInt64, hasGap: Bool) { (self.id, self.hasGap) = (id, hasGap) }

    /// The inbox of a restored stream, until its relay begins or ends in the same command.
    static func restored(wasRelayed: Bool) -> Self {
        var inbox = Self(id: 0, hasGap: true)
        if !wasRelayed { inbox.revision = 0 }
        return inbox
    }

    /// False only for a restored stream that received its events directly.
    package var wasRelayed: Bool { revision > 0 }

    package func mark(of source: SlotID) -> UInt64 { marks[source] ?? 0 }

    package static func == (left: Self, right: Self) -> Bool { left.encoded == right.encoded }
}

/// ```
/// UInt64 ID · UInt64 revision · UInt8 1 if installed, plus 2 for a gap · for each source: UInt16 slot · UInt64 mark
/// ```
extension CaptureInbox {
    init(decoding bytes: [UInt8]) throws(DecodingFailure) {
        var reader = ByteReader(bytes)
        id = try reader.read(UInt64.self, "ID of a capture stream")
        revision = try reader.read(UInt64.self, "revision of a capture rule")
        let flags = try reader.read(UInt8.self, "state of a capture rule")
        (isInstalled, hasGap) = (flags & 1 != 0, flags & 2 != 0)
        guard flags < 4, revision < 1 << 62 else {
            throw DecodingFailure(what: "state of a capture rule", offset: reader.offset)
        }
        while !reader.isAtEnd {
            let slot = try reader.read(UInt16.self, "source of events")
            guard slot < SlotID.count, marks.keys.last.map({ $0.rawValue < slot }) ?? true else {
                throw DecodingFailure(what: "source of events", offset: reader.offset)
            }
            marks[SlotID(slot)] = try reader.read(UInt64.self, "mark of a source")
        }
    }

    var encoded: [UInt8] {
        var bytes: [UInt8] = []
        bytes.append(littleEndian: id)
        bytes.append(littleEndian: revision)
        bytes.append((isInstalled ? 1 : 0) | (hasGap ? 2 : 0))
        for (source, mark) in marks {
            bytes.append(littleEndian: source.rawValue)
            bytes.append(littleEndian: mark)
        }
        return bytes
    }
}
