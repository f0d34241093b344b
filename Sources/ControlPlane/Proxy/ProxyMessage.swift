import Commands
import Gossip
import NodeProtocol
import Primitives
import Telemetry
import Topology

/// A proxy's control message to a node: the body of a ``FrameType/controlPlane`` frame on a proxy link.
enum ProxyRequest: Sendable {
    /// Asks for a ``ProxyUpdate/status(_:)``. The first one on a link also subscribes to changes.
    /// Releases before 0.4.0 neither send nor read the activity, and those below feature version 16 ignore the demand.
    case poll(sentAt: Instant, ProxyActivity?, ProxyDemand?)
    case fetchMetadata
    /// `CONFIG SET` or an ACL change, which the node proposes as its own.
    case change(ticket: UInt64, MetadataRequest)

    /// Wire format: append only.
    private enum Kind: UInt8 {
        case poll = 1
        case fetchMetadata = 2
        case setParameters = 3
        case setUser = 4
        case removeUsers = 5
    }

    var frame: PeerFrame {
        let (kind, number, words) = fields
        var bytes = [kind.rawValue]
        bytes.append(littleEndian: number)
        bytes.append(littleEndian: UInt32(words.count))
        for word in words { bytes.append(sized: word) }
        return PeerFrame(type: .controlPlane, body: bytes)
    }

    private var fields: (Kind, UInt64, [[UInt8]]) {
        switch self {
        case .poll(let sentAt, let activity, let demand):
            guard let activity else { return (.poll, sentAt.nanoseconds, []) }
            let words = [activity.encoded] + (demand.map { [$0.encoded] } ?? [])
            return (.poll, sentAt.nanoseconds, words)
        case .fetchMetadata: return (.fetchMetadata, 0, [])
        case .change(let ticket, .parameters(let values)):
            let texts: [String] = values.flatMap { [$0.name, $0.value] }
            return (.setParameters, ticket, texts.map { Array($0.utf8) })
        case .change(let ticket, .users(let change)):
            switch change.kind {
            case .set(let name, let rules): return (.setUser, ticket, [name.bytes] + rules)
            case .remove(let names): return (.removeUsers, ticket, names.map(\.bytes))
            }
        }
    }

    /// `password` is the receiving node's `security.password`.
    init(decoding bytes: [UInt8], password: PasswordDigest?) throws(DecodingFailure) {
        var reader = ByteReader(bytes)
        let kind = Kind(rawValue: try reader.read(UInt8.self, "proxy request"))
        let number = try reader.read(UInt64.self, "ticket")
        var words: [[UInt8]] = []
        for _ in 0..<(try reader.read(UInt32.self, "arguments")) {
            words.append(try reader.readSized("argument"))
        }
        switch kind {
        case .poll:
            let activity = words.isEmpty ? nil : try ProxyActivity(decoding: words[0])
            let demand = words.count < 2 ? nil : try ProxyDemand(decoding: words[1])
            self = .poll(sentAt: Instant.zero.advanced(nanoseconds: number), activity, demand)
        case .fetchMetadata: self = .fetchMetadata
        case .setParameters where words.count % 2 == 0:
            let texts = words.map { String(decoding: $0, as: UTF8.self) }
            let values = stride(from: 0, to: texts.count, by: 2).map {
                ParameterValue(texts[$0], texts[$0 + 1])
            }
            self = .change(ticket: number, .parameters(values))
        case .setUser where !words.isEmpty:
            let edit = UserRequest.Kind.set(UserName(words[0]), rules: Array(words.dropFirst()))
            self = .change(ticket: number, .users(UserRequest(kind: edit, setting: password)))
        case .removeUsers:
            let edit = UserRequest.Kind.remove(words.map { UserName($0) })
            self = .change(ticket: number, .users(UserRequest(kind: edit, setting: password)))
        case .setParameters, .setUser, nil: throw DecodingFailure(what: "proxy request", offset: 0)
        }
    }
}

/// A node's control message to a proxy.
enum ProxyUpdate: Sendable {
    struct Status: Sendable {
        /// Echoes the last poll, so that a delayed message cannot pass for a recent one.
        var polledAt: Instant
        /// Whether the node's metadata replica keeps up with a leader.
        var isCurrent: Bool
        var epoch: UInt64
        /// The leaders that have changed since the last status on this link.
        var leaders: [LeaderHint]
    }

    case status(Status)
    /// An encoded ``ClusterMetadata``.
    case metadata([UInt8])
    case changed(ticket: UInt64, epoch: UInt64, count: Int?)
    case refused(ticket: UInt64, String)
    /// Precedes the first status on a link.
    case settings(InheritedSettings)
    /// The proxy's `security.password` is not the node's.
    case passwordDiffers

    /// Wire format: append only.
    private enum Kind: UInt8 {
        case status = 1
        case metadata = 2
        case changed = 3
        case refused = 4
        case settings = 5
        case passwordDiffers = 6
    }

    var frame: PeerFrame {
        var bytes: [UInt8] = []
        switch self {
        case .status(let status):
            bytes.append(Kind.status.rawValue)
            bytes.append(littleEndian: status.polledAt.nanoseconds)
            bytes.append(status.isCurrent ? 1 : 0)
            bytes.append(littleEndian: status.epoch)
            bytes.append(littleEndian: UInt32(status.leaders.count))
            for leader in status.leaders { leader.encode(into: &bytes) }
        case .metadata(let state):
            bytes.append(Kind.metadata.rawValue)
            bytes.append(sized: state)
        case .changed(let ticket, let epoch, let count):
            bytes.append(Kind.changed.rawValue)
            bytes.append(littleEndian: ticket)
            bytes.append(littleEndian: epoch)
            bytes.append(littleEndian: Int64(count ?? -1))
        case .refused(let ticket, let text):
            bytes.append(Kind.refused.rawValue)
            bytes.append(littleEndian: ticket)
            bytes.append(sized: text)
        case .settings(let settings):
            bytes.append(Kind.settings.rawValue)
            settings.encode(into: &bytes)
        case .passwordDiffers: bytes.append(Kind.passwordDiffers.rawValue)
        }
        return PeerFrame(type: .controlPlane, body: bytes)
    }

    init(decoding bytes: [UInt8]) throws(DecodingFailure) {
        var reader = ByteReader(bytes)
        switch Kind(rawValue: try reader.read(UInt8.self, "proxy update")) {
        case .status:
            var status = Status(
                polledAt: Instant.zero.advanced(nanoseconds: try reader.read(UInt64.self, "time")),
                isCurrent: try reader.read(UInt8.self, "freshness") != 0,
                epoch: try reader.read(UInt64.self, "epoch"), leaders: [])
            for _ in 0..<(try reader.read(UInt32.self, "leaders")) {
                status.leaders.append(try LeaderHint(reading: &reader))
            }
            self = .status(status)
        case .metadata: self = .metadata(try reader.readSized("metadata"))
        case .changed:
            let ticket = try reader.read(UInt64.self, "ticket")
            let epoch = try reader.read(UInt64.self, "epoch")
            let count = try reader.read(Int64.self, "count")
            self = .changed(ticket: ticket, epoch: epoch, count: count < 0 ? nil : Int(count))
        case .refused:
            let ticket = try reader.read(UInt64.self, "ticket")
            self = .refused(ticket: ticket, try reader.readText("error"))
        case .settings: self = .settings(try InheritedSettings(reading: &reader))
        case .passwordDiffers: self = .passwordDiffers
        case nil: throw DecodingFailure(what: "proxy update", offset: 0)
        }
    }
}
