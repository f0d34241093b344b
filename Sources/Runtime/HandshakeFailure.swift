package import ControlPlane
package import Primitives

/// Why a link between two nodes is refused.
package enum HandshakeFailure: Error, Equatable, Sendable {
    /// What came is no handshake of Martlet's.
    case malformed(String)
    case noCommonProtocol(ours: ClosedRange<UInt16>, theirs: ClosedRange<UInt16>)
    case noCommonFeatureVersion(ours: ClosedRange<UInt16>, theirs: ClosedRange<UInt16>)
    case otherCluster(ours: ClusterID, theirs: ClusterID)
    case otherNode(expected: NodeID, found: NodeID)
    case otherArchitecture(ours: Architecture, theirs: Architecture)
    /// The address leads back to this node, or the other end is a copy of it.
    case ourselves
    /// Its proof doesn't fit our secret.
    case wrongSecret
    /// The node doesn't let the other one in.
    case unwelcome(LinkRefusal)
    /// The other node, which has proven that it knows the secret, doesn't let this one in.
    case turnedAway(LinkRefusal)
    /// The other end ended it and gave this reason, which is not proven.
    case refused(UInt8)
    case proxy(ProxyRefusal)

    /// The ``code``s for incompatible releases.
    static let versionCodes: [UInt8] = [2, 3]

    /// Told to the other end. The numbers go over the wire: append only.
    var code: UInt8 {
        switch self {
        case .malformed: 1
        case .noCommonProtocol: 2
        case .noCommonFeatureVersion: 3
        case .otherCluster: 4
        case .otherNode: 5
        case .ourselves: 6
        case .wrongSecret: 7
        case .refused, .turnedAway: 8
        case .otherArchitecture: 21
        case .unwelcome(let reason): reason.rawValue
        case .proxy(let reason): reason.rawValue
        }
    }
}

extension HandshakeFailure: CustomStringConvertible {
    package var description: String {
        switch self {
        case .malformed(let what):
            "it sent no valid handshake (\(what))"
        case .noCommonProtocol(let ours, let theirs):
            "it speaks protocol versions \(text(theirs)), this node \(text(ours))"
        case .noCommonFeatureVersion(let ours, let theirs):
            if theirs.upperBound < ours.lowerBound {
                "its release is too old: it supports feature version \(theirs.upperBound), and the cluster has "
                    + "reached \(ours.lowerBound)"
            } else {
                "this node's release is too old: it supports feature version \(ours.upperBound), and the cluster "
                    + "has reached \(theirs.lowerBound)"
            }
        case .otherCluster(let ours, let theirs):
            "it belongs to cluster \(theirs), this node to \(ours)"
        case .otherNode(let expected, let found):
            "node \(found) answers there, not node \(expected)"
        case .otherArchitecture(let ours, let theirs):
            "it runs on \(theirs), this node on \(ours): all nodes need the same CPU architecture"
        case .ourselves:
            "it has this node's own id"
        case .wrongSecret:
            "its cluster secret differs"
        case .unwelcome(let reason):
            switch reason {
            case .oldCopy: "its data directory is stale"
            case .otherProcess: "an earlier process of that node is still connected"
            case .contradiction: "its Raft log conflicts with this node's"
            case .mutual: "it refuses this node"
            case .abandoned: "a forced recovery has abandoned it"
            }
        case .turnedAway(let reason):
            switch reason {
            case .oldCopy: "it refused: one of the two data directories is stale"
            case .otherProcess: "it refused: an earlier process of this node is still connected"
            case .contradiction: "it refused: the two nodes' Raft logs conflict"
            case .mutual: "it refused: this node refuses it"
            case .abandoned: "it refused: its forced recovery has abandoned this node"
            }
        case .proxy(let reason): reason.text
        case .refused(let code):
            "it refused: \(Self.refusal(code))"
        }
    }

    static func refusal(_ code: UInt8) -> String {
        switch code {
        case 1: "it could not read this node's handshake"
        case 2: "no common protocol version"
        case 3: "one of the two releases is too old for the other"
        case 4: "it belongs to another cluster"
        case 5: "it was looking for another node"
        case 6: "it has the same node id"
        case 7: "its cluster secret differs"
        case 21: "its CPU architecture differs from this node's"
        default: ProxyRefusal(rawValue: code)?.text ?? "reason \(code)"
        }
    }

    private func text(_ range: ClosedRange<UInt16>) -> String {
        "\(range.lowerBound)–\(range.upperBound)"
    }
}
