import Primitives

/// A step of a cluster-wide `CLIENT PAUSE` or `CLIENT UNPAUSE`, for every event loop of every node and proxy. See ``ClusterPause``.
package enum PauseNotice: Equatable, Sendable {
    /// Pause provisionally, and answer with a ``PauseReport``.
    case hold(id: UInt64, PauseKind)
    /// Replace the hold with a pause of this length. A repeated announcement has no hold, and a failed command no length.
    case begin(hold: UInt64, version: UInt64, PauseKind, milliseconds: Int)
    /// `CLIENT UNPAUSE`: end every pause, whatever its version.
    case unpause(version: UInt64)
    /// End a pause up to this version, for a peer that has missed `CLIENT UNPAUSE`.
    case cancelled(version: UInt64)

    /// The longest pause: one year.
    package static let millisecondLimit = 365 * 86_400_000

    package func encode(into bytes: inout [UInt8]) {
        switch self {
        case .hold(let id, let kind):
            bytes.append(1)
            bytes.append(littleEndian: id)
            bytes.append(kind.rawValue)
        case .begin(let hold, let version, let kind, let milliseconds):
            bytes.append(2)
            bytes.append(littleEndian: hold)
            bytes.append(littleEndian: version)
            bytes.append(kind.rawValue)
            bytes.append(littleEndian: UInt64(milliseconds))
        case .unpause(let version):
            bytes.append(3)
            bytes.append(littleEndian: version)
        case .cancelled(let version):
            bytes.append(4)
            bytes.append(littleEndian: version)
        }
    }

    package init(reading reader: inout ByteReader) throws(DecodingFailure) {
        switch try reader.read(UInt8.self, "pause step") {
        case 1:
            self = .hold(id: try reader.read(UInt64.self, "hold"), try Self.readKind(&reader))
        case 2:
            self = .begin(
                hold: try reader.read(UInt64.self, "hold"),
                version: UInt64(try reader.readQuantity("version")), try Self.readKind(&reader),
                milliseconds: min(try reader.readQuantity("length"), Self.millisecondLimit))
        case 3: self = .unpause(version: UInt64(try reader.readQuantity("version")))
        case 4: self = .cancelled(version: UInt64(try reader.readQuantity("version")))
        default: throw DecodingFailure(what: "pause step", offset: reader.offset - 1)
        }
    }

    private static func readKind(_ reader: inout ByteReader) throws(DecodingFailure) -> PauseKind {
        guard let kind = PauseKind(rawValue: try reader.read(UInt8.self, "pause mode")),
            kind != .unknownScript
        else { throw DecodingFailure(what: "pause mode", offset: reader.offset - 1) }
        return kind
    }
}

/// The answer to a ``PauseNotice``.
package struct PauseReport: Equatable, Sendable {
    /// The highest ``ClusterPause/version`` of those that have answered.
    package private(set) var version: UInt64
    /// The shards whose paused leaders have applied all the writes that they have accepted.
    package private(set) var drainedShards: [GroupID]

    package init(version: UInt64, drainedShards: [GroupID]) {
        self.version = version
        self.drainedShards = drainedShards
    }

    mutating func add(_ other: Self) {
        version = max(version, other.version)
        drainedShards += other.drainedShards
    }

    package func encode(into bytes: inout [UInt8]) {
        bytes.append(littleEndian: version)
        for group in drainedShards { bytes.append(littleEndian: group.rawValue) }
    }

    /// Reads to the end.
    package init(reading reader: inout ByteReader) throws(DecodingFailure) {
        version = UInt64(try reader.readQuantity("version"))
        drainedShards = []
        while !reader.isAtEnd {
            drainedShards.append(GroupID(try reader.read(UInt32.self, "shard")))
        }
    }
}
