import Client
import Keyspace
import Primitives
import RESP
import Topology

/// Refuses a restore that would run out of memory midway.
///
/// It counts only what is going to be written, so a restore that passes can still fail: clients write too, and copies of kept
/// keys are not counted. Under an eviction policy it checks only a restore with such copies, and counts them all, because they
/// would displace newer keys.
struct MemoryCheck {
    private struct Node {
        let address: Address
        let limit: Int
        /// What stays in memory beside the backup's keys.
        let usedByteCount: Int
        var slots: [ClosedRange<Int>]
    }

    /// No type takes more memory than this for a byte of its records, and for a key.
    private static let mostExpansion = 40
    private static let mostKeyByteCount = 512

    private let caller: ClusterCaller
    private let backup: BackupSummary
    private let options: Restorer.Options
    private let selection: KeySelection
    /// Whether some of the backup's keys may exist, and stay as they are.
    private let keepsKeys: Bool
    /// The backup's rules, if the restore sets them.
    private var newRules: SpreadRules?
    private var nodes: [Node] = []
    private var wouldEvict = false

    /// `nil` if the cluster may evict keys instead.
    init?(
        _ caller: ClusterCaller, _ backup: BackupSummary,
        _ options: Restorer.Options, _ selection: KeySelection, hasKeys: Bool
    ) throws(BackupFailure) {
        (self.caller, self.backup, self.options, self.selection) = (
            caller, backup, options, selection
        )
        keepsKeys = hasKeys && options.existing == .keep
        wouldEvict = try evicts()
        guard !wouldEvict || keepsKeys && options.keptKeys.copies else { return nil }
        if !options.isKeysOnly, !hasKeys, !caller.spreadRules.isActive {
            newRules = try? SpreadRules().changing(
                to: SpreadRules(among: backup.header.parameters).goal)
        }
        try findNodes()
    }

    func run(
        _ input: BackupInput, shifting deadlineShift: DeadlineShift?, _ receipts: ReceiptBook?,
        now: Int64
    )
        throws(BackupFailure)
    {
        let most =
            backup.shards.reduce(0) { $0 + $1.byteCount } * Self.mostExpansion
            + backup.keyCount * Self.mostKeyByteCount
        guard nodes.contains(where: { $0.usedByteCount + most > $0.limit }) else { return }
        var worst = try shortage(input, deadlineShift, now: now) { _, _ in true }
        if worst != nil, options.existing == .keep, !wouldEvict {
            // Only now, because it takes a snapshot of every shard.
            guard let held = try? HeldKeys(caller, visit: { _, _ in }, report: { _ in }),
                let restored = try? receipts?.restoredQueues(
                    in: input, selection, options, caller, onlyMoved: false) ?? []
            else { return }
            worst = try shortage(input, deadlineShift, now: now) { piece, database in
                // A sharded stream's partitions are omitted if its name is taken.
                guard KeySelection.stream(of: piece) == nil,
                    !restored.contains(BackupSummary.Key(database: database, name: piece.key))
                else { return false }
                return options.keptKeys.mode(for: piece).merges
                    || !held.contains(Keyspace.fingerprint(ofName: piece.key, in: database))
            }
        }
        guard let (node, needed) = worst else { return }
        let total = node.usedByteCount + needed
        let needs = keepsKeys && !wouldEvict ? "missing data needs" : "backup needs"
        throw .unavailable(
            "nothing was restored: the \(needs) \(Self.text(needed)) on "
                + "\(node.address), \(keepsKeys ? "which uses \(Self.text(node.usedByteCount)) and has" : "which has") a "
                + "memory limit of \(Self.text(node.limit)). Raise it with CONFIG SET maxmemory "
                + "\((total + total / 8) >> 20 + 1)mb if the nodes have the RAM, or select fewer keys with --db or --match. "
                + (wouldEvict
                    ? "--skip-memory-check may evict newer keys to make room for the copies"
                    : "--skip-memory-check writes keys until memory is full"))
    }

    private static func text(_ byteCount: Int) -> String {
        let tenths = (byteCount * 10 + 1 << 19) >> 20
        return "\(tenths / 10).\(tenths % 10) MB"
    }

    /// The node that lacks the most memory, and the bytes that it would get.
    private func shortage(
        _ input: BackupInput, _ deadlineShift: DeadlineShift?, now: Int64,
        isWritten: (SnapshotPieces.Piece, DatabaseID) -> Bool
    ) throws(BackupFailure) -> (node: Node, needed: Int)? {
        let meter = MemoryMeter(try compactLimits(), now: now)
        var bySlot = [Int](repeating: 0, count: SlotID.count)
        _ = try BackupContents.read(input, shifting: deadlineShift) {
            piece, source throws(BackupFailure) in
            let database = options.target(of: source)
            guard piece.type != .lock, piece.type != .index, selection.contains(piece, in: source),
                !backup.tooLarge.contains(BackupSummary.Key(database: source, name: piece.key)),
                isWritten(piece, database)
            else { return }
            bySlot[Int(slot(of: piece.key, in: database).rawValue)] += try meter.take(
                piece, in: source)
        }
        // A long queue opens a reserve, of which a restore may use half. The rest allows for error.
        let hasQueues =
            keepsKeys || backup.rows.contains { ["list", "stream", "zset"].contains($0.type) }
        let needs = nodes.map { node in
            (node: node, needed: node.slots.reduce(0) { $0 + bySlot[$1].reduce(0, +) })
        }
        func excess(_ node: Node, _ needed: Int) -> Int {
            node.usedByteCount + needed - node.limit - node.limit / 100
                - (hasQueues ? node.limit / 32 : 0)
        }
        return needs.filter { $0.needed > 0 && excess($0.node, $0.needed) > 0 }
            .max { excess($0.node, $0.needed) < excess($1.node, $1.needed) }
    }

    private func slot(of key: [UInt8], in database: DatabaseID) -> SlotID {
        guard database == SpreadRules.database, newRules?.prefix(matching: key.span) != nil else {
            return caller.slot(of: key.span, in: database)
        }
        return SlotID(key: key.span)
    }

    // MARK: The cluster's side

    /// Finds the nodes that have a limit, and the slots of their replicas.
    private mutating func findNodes() throws(BackupFailure) {
        var slots: [Address: [ClosedRange<Int>]] = [:]
        for range in try caller.ask(words("CLUSTER SLOTS"), slot: SlotID(0)).elements ?? [] {
            guard let parts = range.elements, parts.count > 2, let first = parts[0].number,
                let last = parts[1].number, 0 <= first, first <= last, last < SlotID.count
            else { continue }
            for replica in parts.dropFirst(2) {
                guard let fields = replica.elements, fields.count > 1, let host = fields[0].text,
                    let port = fields[1].number.flatMap(UInt16.init(exactly:))
                else { continue }
                slots[Address(host: host, port: port), default: []].append(Int(first)...Int(last))
            }
        }
        for (address, ranges) in slots {
            let lines = caller.ask(words("INFO memory"), at: address)?.text?.split(
                separator: "\r\n")
            func field(_ name: String) -> Int {
                lines?.first { $0.hasPrefix(name) }.flatMap { Int($0.dropFirst(name.count)) } ?? 0
            }
            guard field("maxmemory:") > 0 else { continue }
            // `--replace` may free any of it, and so may a recent flush.
            let isLasting = keepsKeys && field("lazyfree_pending_objects:") == 0
            nodes.append(
                Node(
                    address: address, limit: field("maxmemory:"),
                    usedByteCount: isLasting ? field("used_memory:") : 0, slots: ranges))
        }
    }

    /// The value that the restore gives a parameter.
    private func restored(_ name: String) -> String? {
        options.isKeysOnly ? nil : backup.header.parameters.value(named: name)
    }

    /// The rules that the backup replaces are suspended meanwhile (``EvictionSuspension``).
    private func evicts() throws(BackupFailure) -> Bool {
        let policy =
            restored("maxmemory-policy") != nil
            ? "noeviction" : try caller.parameter("maxmemory-policy")
        let rules =
            restored("maxmemory-databases") != nil
            ? "" : try caller.parameter("maxmemory-databases")
        guard policy == "noeviction", let rules else { return true }
        return (try? EvictionRules(except: rules))?.evicts ?? true
    }

    private func compactLimits() throws(BackupFailure) -> CompactLimits {
        /// Too high a limit only lowers the result.
        func number(_ name: String) throws(BackupFailure) -> Int {
            let text = if let value = restored(name) { value } else { try caller.parameter(name) }
            return text.flatMap { Int($0) } ?? .max
        }
        var limits = CompactLimits(
            fieldCount: try number("hash-max-listpack-entries"),
            itemByteCount: try number("hash-max-listpack-value"))
        limits.listSize = try number("list-max-listpack-size")
        limits.integerCount = try number("set-max-intset-entries")
        limits.set = CompactLimits.Members(
            count: try number("set-max-listpack-entries"),
            byteCount: try number("set-max-listpack-value"))
        limits.sortedSet = CompactLimits.Members(
            count: try number("zset-max-listpack-entries"),
            byteCount: try number("zset-max-listpack-value"))
        return limits
    }
}
