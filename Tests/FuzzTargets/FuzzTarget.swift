/// A decoder that gets hostile bytes through the same code as in a node, and what must hold for any bytes.
///
/// An input is a program for its target: its first bytes choose limits, cuts and whether checksums are
/// corrected, so that corruption gets past them. Every input has a meaning, and equal inputs give equal runs on
/// every machine.
public enum FuzzTarget: String, CaseIterable, Sendable {
    /// A client's requests: the parser, whole and in pieces.
    case request
    /// A client's bytes to a node of its own: sessions, commands, replies.
    case session
    /// A server's replies to the client library.
    case reply
    /// A request to the admin listener.
    case http
    /// The files of a WAL's directory at start-up.
    case journal
    /// The snapshot of a shard or of the metadata at start-up.
    case snapshot
    /// The entries of a shard's log, as they are applied.
    case entry
    /// The entries of the metadata group's log, as they are applied.
    case directory
    /// The contents of the identity file.
    case identity
    /// What follows the handshake on a peer link: frames, and the messages in them.
    case frame
    /// The handshake of a peer link.
    case handshake
    /// Gossip packets, and their encryption.
    case gossip
    /// Datagrams and frames to a node's control plane: gossip, bootstrapping, reports.
    case home
    /// Changes of a block tree, and walks through it.
    case blockTree
    /// The payload of `RESTORE`.
    case dump
    /// What a script gives to cjson, cmsgpack, struct and Lua's patterns, and its own text.
    case script
    /// The records of an encrypted link.
    case seal
    /// What a client sends to a server with TLS.
    case tls
    /// The rules of `ACL SETUSER`, and requests under them.
    case rules
    /// A JSON text and a path, and the changes at that path.
    case json
    /// An index's definition, a query with its options, and their evaluation.
    case search

    /// Runs one input.
    ///
    /// - Parameter bytes: The input.
    /// - Throws: What does not hold. A trap is a finding too.
    public func run(_ bytes: [UInt8]) throws(Finding) {
        var input = FuzzInput(bytes)
        switch self {
        case .request: try RequestFuzz.run(&input)
        case .session: try SessionFuzz.run(&input)
        case .reply: try ReplyFuzz.run(&input)
        case .http: try HTTPFuzz.run(&input)
        case .journal: try WALFuzz.run(&input)
        case .snapshot: try SnapshotFuzz.run(&input)
        case .entry: try EntryFuzz.run(&input)
        case .directory: try MetadataFuzz.run(&input)
        case .identity: try IdentityFuzz.run(&input)
        case .frame: try FrameFuzz.run(&input)
        case .handshake: try HandshakeFuzz.run(&input)
        case .gossip: try GossipFuzz.run(&input)
        case .home: try ControlPlaneFuzz.run(&input)
        case .blockTree: try BlockTreeFuzz.run(&input)
        case .dump: try DumpFuzz.run(&input)
        case .script: try ScriptFuzz.run(&input)
        case .seal: try LinkCipherFuzz.run(&input)
        case .tls: try TLSFuzz.run(&input)
        case .rules: try RulesFuzz.run(&input)
        case .json: try JSONFuzz.run(&input)
        case .search: try SearchFuzz.run(&input)
        }
    }

    /// Inputs made of real encodings, to begin from; the same at each call.
    public var seeds: [[UInt8]] {
        switch self {
        case .request: RequestFuzz.seeds
        case .session: SessionFuzz.seeds
        case .reply: ReplyFuzz.seeds
        case .http: HTTPFuzz.seeds
        case .journal: WALFuzz.seeds
        case .snapshot: SnapshotFuzz.seeds
        case .entry: EntryFuzz.seeds
        case .directory: MetadataFuzz.seeds
        case .identity: IdentityFuzz.seeds
        case .frame: FrameFuzz.seeds
        case .handshake: HandshakeFuzz.seeds
        case .gossip: GossipFuzz.seeds
        case .home: ControlPlaneFuzz.seeds
        case .blockTree: BlockTreeFuzz.seeds
        case .dump: DumpFuzz.seeds
        case .script: ScriptFuzz.seeds
        case .seal: LinkCipherFuzz.seeds
        case .tls: TLSFuzz.seeds
        case .rules: RulesFuzz.seeds
        case .json: JSONFuzz.seeds
        case .search: SearchFuzz.seeds
        }
    }
}

/// Something that must hold for every input, and did not for one.
public struct Finding: Error, CustomStringConvertible, Sendable {
    /// What did not hold, with the values.
    public let description: String

    init(_ description: String) { self.description = description }
}

/// Throws a ``Finding`` unless `condition` holds.
func expect(_ condition: Bool, _ what: @autoclosure () -> String) throws(Finding) {
    guard condition else { throw Finding(what()) }
}

/// Throws a ``Finding`` unless both are the same.
func expectEqual<Value: Equatable>(
    _ left: Value, _ right: Value, _ what: @autoclosure () -> String
) throws(Finding) {
    guard left == right else { throw Finding("\(what()): \(left) and \(right)") }
}
