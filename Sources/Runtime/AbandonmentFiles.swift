import EventLoop
import Primitives

/// What a data directory records of forced recoveries. Older releases ignore both files.
///
/// `abandoned` marks a node that a survivor has refused, and holds the reason. `abandoned-peers` lists the nodes that this one has
/// abandoned, one ID per line.
struct AbandonmentFiles: Sendable {
    private let markerPath: String
    private let peersPath: String

    init(directory: String) {
        markerPath = directory + "/abandoned"
        peersPath = directory + "/abandoned-peers"
    }

    /// Why this node must not start; `nil` unless it was abandoned.
    func reason() throws(SystemError) -> String? { try text(at: markerPath) }

    func peers() throws(SystemError) -> [NodeID] {
        (try text(at: peersPath) ?? "").split(separator: "\n")
            .compactMap { NodeID(hexadecimal: String($0)) }
    }

    func record(reason: String) throws(SystemError) {
        try FileSystem.replace(markerPath, with: Array(reason.utf8))
    }

    func record(peers: [NodeID]) throws(SystemError) {
        try FileSystem.replace(peersPath, with: Array(peers.map { "\($0)\n" }.joined().utf8))
    }

    private func text(at path: String) throws(SystemError) -> String? {
        guard try FileSystem.exists(path) else { return nil }
        return String(decoding: try FileSystem.read(path), as: UTF8.self)
    }
}
