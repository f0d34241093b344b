/// What was sampled of the keys with one prefix.
struct PrefixTally {
    /// Distinct keys are counted up to this number.
    static let manyKeys = 32

    var keyCount = 0.0
    var byteCount = 0.0
    /// Of keys so large that a partial scan says nothing about others like them. Not part of the two above.
    var outlierCount = 0.0
    var outlierByteCount = 0.0
    var requestCount = 0.0
    /// The part of `requestCount` that belongs to `atomicUses`. A transaction counts as one request for each command.
    var atomicRequestCount = 0.0
    var atomicCost = AtomicCost()
    /// Whether some key matches no spread rule.
    var hasHomeKeys = false
    var hasCollections = false
    var blockingCommands: Set<String> = []
    /// What has used one of its keys atomically with a key of another slot or prefix, or without declaring it.
    var atomicUses: Set<String> = []
    /// Hashes of the names that were stored or requested, and of the latter alone.
    var names: Set<Int> = []
    var requestedNames: Set<Int> = []
    /// Two of the hash slots of those names, if they differ.
    var slots: Set<UInt16> = []

    var isConstrained: Bool { !blockingCommands.isEmpty || !atomicUses.isEmpty }

    mutating func add(_ other: PrefixTally) {
        keyCount += other.keyCount
        byteCount += other.byteCount
        outlierCount += other.outlierCount
        outlierByteCount += other.outlierByteCount
        requestCount += other.requestCount
        atomicRequestCount += other.atomicRequestCount
        atomicCost.add(other.atomicCost)
        for slot in other.slots where slots.count < 2 { slots.insert(slot) }
        hasHomeKeys = hasHomeKeys || other.hasHomeKeys
        hasCollections = hasCollections || other.hasCollections
        blockingCommands.formUnion(other.blockingCommands)
        atomicUses.formUnion(other.atomicUses)
        for name in other.names where names.count < Self.manyKeys { names.insert(name) }
        for name in other.requestedNames where requestedNames.count < Self.manyKeys {
            requestedNames.insert(name)
        }
    }

    /// The largest of its shares of keys, memory and requests.
    func share(of total: PrefixTally) -> Double {
        max(
            (keyCount + outlierCount) / max(1, total.keyCount + total.outlierCount),
            (byteCount + outlierByteCount) / max(1, total.byteCount + total.outlierByteCount),
            requestCount / max(1, total.requestCount))
    }
}

/// Sums samples by their longest prefix, and chooses the prefixes to show.
///
/// Invariants: it has at most ``nodeLimit`` nodes, and no sample is lost. A prefix that is pruned or not shown counts toward
/// the next shorter one.
struct PrefixTree {
    /// Empty for the keys without a prefix.
    typealias Path = [KeyPrefix]

    static let nodeLimit = 8192
    private static let shownLimit = 100
    /// More siblings than this are taken for names of users or objects, and only the significant ones are shown.
    private static let siblingLimit = (top: 48, nested: 12)
    private static let significantShare = 0.05

    private var tallies: [Path: PrefixTally] = [:]

    var nodeCount: Int { tallies.count }

    mutating func add(_ tally: PrefixTally, at path: Path) {
        tallies[path, default: PrefixTally()].add(tally)
        guard tallies.count > Self.nodeLimit else { return }
        tallies = folded(into: Set(Self.ranked(subtrees).prefix(Self.nodeLimit / 2)))
        assert(tallies.count <= Self.nodeLimit, "\(tallies.count) nodes after pruning")
    }

    /// Adds the stored keys of a partial scan, each of which stands for `scale`.
    mutating func add(_ other: PrefixTree, scale: Double) {
        for (path, var tally) in other.tallies {
            tally.keyCount *= scale
            tally.byteCount *= scale
            add(tally, at: path)
        }
    }

    /// The prefixes to show. Each sample counts in exactly one.
    var rows: [Path: PrefixTally] {
        let subtrees = subtrees
        let total = subtrees[[]] ?? PrefixTally()
        var siblings: [Path: [KeyPrefix.Kind: Int]] = [:]
        for (path, tally) in subtrees where Self.isSafeToShow(path, tally) {
            siblings[path.dropLast(), default: [:]][path[path.count - 1].kind, default: 0] += 1
        }
        var shown: Set<Path> = [[]]
        for path in Self.ranked(subtrees) where shown.count < Self.shownLimit {
            let parent: Path = path.dropLast()
            guard let last = path.last, let tally = subtrees[path], shown.contains(parent),
                Self.isSafeToShow(path, tally)
            else { continue }
            let siblingCount = siblings[parent]?[last.kind] ?? 0
            // Those are IDs.
            if last.kind == .version, siblingCount > 2 { continue }
            // Small parts of a prefix stay with it, since together they may be worth spreading.
            let isDistinct =
                parent.isEmpty
                ? siblingCount <= Self.siblingLimit.top
                : siblingCount <= Self.siblingLimit.nested
                    && (!tally.blockingCommands.isEmpty || last.isOfJobLibrary)
            if isDistinct || last.kind == .library
                || tally.share(of: total) >= Self.significantShare
            {
                shown.insert(path)
            }
        }
        return folded(into: shown)
    }

    /// An identifier can look like a word, but few keys share it.
    private static func isSafeToShow(_ path: Path, _ tally: PrefixTally) -> Bool {
        guard let last = path.last else { return false }
        switch last.kind {
        case .library, .binary, .version: return true
        case .namespace:
            return tally.names.count >= 4 || path.count == 1 && last.text.count <= 10
                || last.text.hasSuffix("queues:")
        case .word: return tally.names.count >= 4
        case .code: return tally.names.count >= PrefixTally.manyKeys
        case .key:
            return last.isOfJobLibrary || tally.hasCollections || !tally.blockingCommands.isEmpty
        }
    }

    private var subtrees: [Path: PrefixTally] {
        var sums: [Path: PrefixTally] = [:]
        for (path, tally) in tallies {
            for length in 0...path.count {
                sums[Array(path[..<length]), default: PrefixTally()].add(tally)
            }
        }
        return sums
    }

    /// The most important first, and parents before their children.
    private static func ranked(_ subtrees: [Path: PrefixTally]) -> [Path] {
        let total = subtrees[[]] ?? PrefixTally()
        return subtrees.map { path, tally in
            let share = tally.share(of: total) + (tally.isConstrained ? significantShare / 2 : 0)
            // The length outweighs rounding errors in the sums.
            return (
                rank: Double(path.count) * 1e-9 - share, text: path.last?.text ?? "", path: path
            )
        }.sorted { ($0.rank, $0.text) < ($1.rank, $1.text) }.map(\.path)
    }

    private func folded(into kept: Set<Path>) -> [Path: PrefixTally] {
        var sums: [Path: PrefixTally] = [:]
        for (path, tally) in tallies {
            sums[path.longestPrefix(in: kept), default: PrefixTally()].add(tally)
        }
        return sums
    }
}

extension [KeyPrefix] {
    func longestPrefix(in paths: Set<Self>) -> Self {
        var path = self
        while !path.isEmpty, !paths.contains(path) { path.removeLast() }
        return path
    }

    /// Its name in a report.
    var label: String {
        guard let last else { return "(other)" }
        return last.kind == .binary ? "(binary)" : last.kind == .key ? last.text : last.text + "*"
    }
}
