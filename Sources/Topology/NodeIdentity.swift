package import Primitives

/// Who the node of a data directory is, and what it has promised: the identity file.
///
/// In the file, integers little-endian: `MARTLET!`, version (`UInt16`), node (`UInt64`), cluster name
/// (sized), phase (`UInt8`) and what belongs to it, the node's starts, a count (`UInt32`) of other nodes with
/// the last known start of each, CRC-32C of all before (`UInt32`). Version 1 ends with the phase.
package struct NodeIdentity: Equatable, Sendable {
    /// How far the node has come towards being a member of a cluster. It only ever goes forward.
    package enum Phase: Equatable, Sendable {
        case fresh
        /// The node takes part in bootstrapping this set and no other.
        case promised(BootstrapSet)
        case member(Membership)
    }

    package let node: NodeID
    /// The cluster's, as configured when the node left ``Phase/fresh``.
    package private(set) var clusterName: String
    package var phase: Phase
    /// Of this node's process.
    package var starts = StartHistory()
    /// The last start of each other node that was let in.
    package var peers = SortedMap<NodeID, ProcessStart>()

    package init(node: NodeID, clusterName: String, phase: Phase = .fresh) {
        precondition(node.rawValue != 0, "a node's id is never 0")
        self.node = node
        self.clusterName = clusterName
        self.phase = phase
    }

    /// Whether other nodes may rely on this one's votes.
    package var mayHavePeers: Bool {
        switch phase {
        case .fresh: !peers.isEmpty
        case .promised: true
        case .member(let membership):
            !peers.isEmpty || membership.initialMembers.map(\.node) != [node]
        }
    }

    private static let magic = [UInt8]("MARTLET!".utf8)
    private static let version: UInt16 = 2

    /// The numbers are in the file: append only.
    private enum PhaseKind: UInt8 {
        case fresh = 1
        case promised = 2
        case member = 3
    }

    /// The contents of the identity file.
    package func encode() -> [UInt8] {
        var bytes = Self.magic
        bytes.append(littleEndian: Self.version)
        bytes.append(littleEndian: node.rawValue)
        bytes.append(sized: clusterName)
        switch phase {
        case .fresh: bytes.append(PhaseKind.fresh.rawValue)
        case .promised(let set):
            bytes.append(PhaseKind.promised.rawValue)
            set.encode(into: &bytes)
        case .member(let membership):
            bytes.append(PhaseKind.member.rawValue)
            bytes.append(littleEndian: membership.clusterID.rawValue)
            bytes.append(littleEndian: membership.replica.rawValue)
            membership.bootstrapConfiguration.encode(into: &bytes)
        }
        starts.encode(into: &bytes)
        bytes.append(littleEndian: UInt32(peers.count))
        for (peer, start) in peers {
            bytes.append(littleEndian: peer.rawValue)
            start.encode(into: &bytes)
        }
        bytes.append(littleEndian: crc32c(bytes.span))
        return bytes
    }

    /// - Parameters:
    ///   - bytes: The contents of the identity file.
    ///   - clusterName: The name in the configuration; the file must hold the same. `nil` accepts any.
    /// - Throws: Why the directory can't be used with this configuration.
    package init(decoding bytes: [UInt8], clusterName: String?) throws(IdentityError) {
        let headByteCount = Self.magic.count + 2
        guard bytes.count >= headByteCount + 4, bytes.starts(with: Self.magic) else {
            throw .corrupt("it does not begin as an identity file does")
        }
        let version = UInt16(bytes[headByteCount - 2]) | UInt16(bytes[headByteCount - 1]) << 8
        guard version <= Self.version else {
            throw .newerVersion(found: version, supported: Self.version)
        }
        let end = bytes.count - 4
        guard crc32c(bytes.span.extracting(0..<end)).littleEndianBytes == Array(bytes[end...])
        else {
            throw .corrupt("its checksum does not match")
        }
        var reader = ByteReader(bytes, in: headByteCount..<end)
        var identity: NodeIdentity
        do throws(DecodingFailure) {
            identity = try NodeIdentity(reading: &reader, version: version)
        } catch {
            throw .corrupt("it has no valid \(error.what) at byte \(error.offset)")
        }
        if let clusterName, identity.phase == .fresh { identity.clusterName = clusterName }
        if let clusterName, identity.clusterName != clusterName {
            throw .otherCluster(found: identity.clusterName, configured: clusterName)
        }
        self = identity
    }

    private init(reading reader: inout ByteReader, version: UInt16) throws(DecodingFailure) {
        node = NodeID(try reader.read(UInt64.self, "node"))
        guard node.rawValue != 0 else { throw DecodingFailure(what: "node", offset: reader.offset) }
        clusterName = try reader.readText("cluster name")
        let kind = PhaseKind(rawValue: try reader.read(UInt8.self, "phase"))
        switch kind {
        case .fresh: phase = .fresh
        case .promised:
            phase = .promised(try BootstrapSet(name: clusterName, reading: &reader))
        case .member:
            let clusterID = ClusterID(try reader.read(UInt64.self, "cluster"))
            let replica = ReplicaID(try reader.read(UInt64.self, "replica"))
            let initialMembers = try Configuration(reading: &reader).voters
            phase = .member(
                Membership(clusterID: clusterID, replica: replica, initialMembers: initialMembers))
        case nil: throw DecodingFailure(what: "phase", offset: reader.offset)
        }
        if version > 1 {
            starts = try StartHistory(reading: &reader)
            for _ in 0..<(try reader.read(UInt32.self, "number of other nodes")) {
                let peer = NodeID(try reader.read(UInt64.self, "other node"))
                peers[peer] = try ProcessStart(reading: &reader)
            }
        }
        try reader.expectEnd("end")
    }
}

extension UInt32 {
    fileprivate var littleEndianBytes: [UInt8] {
        var bytes: [UInt8] = []
        bytes.append(littleEndian: self)
        return bytes
    }
}

/// Why a data directory can't be used.
package enum IdentityError: Error, Equatable, Sendable, CustomStringConvertible {
    /// The identity file is corrupt, and how.
    case corrupt(String)
    /// The identity file was written by a later Martlet.
    case newerVersion(found: UInt16, supported: UInt16)
    case otherCluster(found: String, configured: String)

    package var description: String {
        switch self {
        case .corrupt(let what):
            "the identity file is corrupt: \(what). Remove the data directory to start as a new, empty node"
        case .newerVersion(let found, let supported):
            "the identity file has format \(found), and this martlet knows formats up to "
                + "\(supported): it was written by a later version"
        case .otherCluster(let found, let configured):
            "the data directory belongs to a cluster named \"\(found)\", and the configured name is "
                + "\"\(configured)\". Restore the name, or empty the data directory if this node has never joined "
                + "a cluster"
        }
    }
}

/// A node's place in its cluster.
package struct Membership: Equatable, Sendable {
    package var clusterID: ClusterID
    /// The node's replica of group 0.
    package var replica: ReplicaID
    /// The first voters of group 0; sorted by replica.
    package var initialMembers: [Member]

    package init(clusterID: ClusterID, replica: ReplicaID, initialMembers: [Member]) {
        self.clusterID = clusterID
        self.replica = replica
        self.initialMembers = initialMembers.sorted()
    }

    /// The membership that group 0's log begins with, on every node. One that joined later is not in it.
    package var bootstrapConfiguration: Configuration { Configuration(voters: initialMembers) }
}
