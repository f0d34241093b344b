import Primitives

/// The one heartbeat that an event loop sends another node's event loop for all shards that sleep between them.
package struct SharedHeartbeat: Equatable, Sendable {
    /// The numbers go over the wire: append only.
    package enum Kind: UInt8, Sendable {
        case alive = 0
        /// The sender has woken the shards, because the receiver's digest differs from its own.
        case mismatch = 1
        /// The sender has woken the shards, because the receiver's heartbeats have stopped.
        case silence = 2
    }

    package var kind: Kind
    package var fromLoop: UInt8
    package var toLoop: UInt8
    /// A sum over the sleeping shards that the sender leads and the receiver follows.
    package var digest: UInt32 = 0
    /// The sender's election timeout, which determines how often it needs heartbeats.
    package var electionMilliseconds: UInt16 = 0
    /// What the responses to Raft's heartbeats would report.
    package var memoryLeft = 0
    /// What the shards' memory notices would report, in KiB; `nil` if the node's memory is unknown.
    package var scriptHeadroom: UInt32?

    package init(_ kind: Kind, fromLoop: UInt8, toLoop: UInt8) {
        (self.kind, self.fromLoop, self.toLoop) = (kind, fromLoop, toLoop)
    }

    package var frame: PeerFrame {
        var bytes = [kind.rawValue, fromLoop, toLoop]
        bytes.append(littleEndian: digest)
        bytes.append(littleEndian: electionMilliseconds)
        bytes.append(littleEndian: UInt64(max(0, memoryLeft)))
        bytes.append(littleEndian: scriptHeadroom ?? .max)
        return PeerFrame(type: .sharedHeartbeat, body: bytes)
    }

    /// Ignores trailing bytes, which a later release may add.
    package init(decoding bytes: [UInt8]) throws(DecodingFailure) {
        var reader = ByteReader(bytes)
        guard let kind = Kind(rawValue: try reader.read(UInt8.self, "kind of heartbeat")) else {
            throw DecodingFailure(what: "kind of heartbeat", offset: 0)
        }
        self.kind = kind
        fromLoop = try reader.read(UInt8.self, "sending loop")
        toLoop = try reader.read(UInt8.self, "receiving loop")
        digest = try reader.read(UInt32.self, "digest")
        electionMilliseconds = try reader.read(UInt16.self, "election timeout")
        memoryLeft = Int(clamping: try reader.read(UInt64.self, "memory left"))
        let headroom = try reader.read(UInt32.self, "script headroom")
        scriptHeadroom = headroom == .max ? nil : headroom
    }
}
