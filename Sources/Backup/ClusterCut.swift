import Client
import Primitives
import RESP
import Topology

/// Reads every shard so that database 0 has each key once, and all or nothing of a request across shards (docs/internals/backup.md).
///
/// Invariant: all snapshots of one pass have begun under the same ``LoanToken``. Until a shard reports rules, nothing is pinned.
final class ClusterCut {
    private static let passLimit = 5
    /// Only a hold that fails lasts so long.
    private static let holdMilliseconds = 1000
    private static let holdLimit = 20
    /// How long earlier scans of the shards may take.
    private static let patience = Duration.seconds(600)
    private static let renewalInterval = Duration.seconds(30)

    private let source: any ShardSource
    private let id = Int64.random(in: 1...Int64.max)
    private var token: LoanToken?
    /// The unread snapshots, by their shards' first slots.
    private var pins: [SlotID: ShardFacts] = [:]
    private var renewedAt = ContinuousClock.now
    /// Whether this pass can't be completed.
    private(set) var isBroken = false

    private init(_ source: any ShardSource) { self.source = source }

    /// Calls `body` for each shard. `restart` must discard all shards so far, and return whether that is still possible.
    static func read(
        _ source: any ShardSource, restart: () -> Bool,
        _ body: (ShardCopier) throws(BackupFailure) -> ShardFacts
    ) throws(BackupFailure) {
        let cut = ClusterCut(source)
        for pass in 0...passLimit {
            do throws(BackupFailure) {
                return try source.forEachShard { slot throws(BackupFailure) in
                    try body(ShardCopier(caller: source, slot: slot, cut: cut))
                }
            } catch {
                guard cut.isBroken, pass < passLimit, restart() else { throw error }
            }
            try cut.begin()
        }
    }

    func takePin(of slot: SlotID) -> ShardFacts? { pins.removeValue(forKey: slot) }

    /// Throws unless a snapshot of the shard that is not pinned, and has begun by now, agrees with the others.
    func checkUnpinned(_ shard: ShardFacts) throws(BackupFailure) {
        var agrees = shard.token?.rulesVersion == token?.rulesVersion
        if agrees, token != nil {
            agrees = try source.shardFactsKeepingRoute(of: SpreadRules.homeSlot).token == token
        }
        guard !agrees else { return }
        isBroken = true
        throw .unavailable(
            (token == nil
                ? "the first spread rule was added meanwhile"
                : "shard \(shard.group) lost its snapshot, and spread keys have changed shards since")
                + ". The output is incomplete: try again")
    }

    /// Any read renews a pin, and one past the end transfers nothing. A lost pin shows when its shard is read.
    func renewPins() {
        guard !pins.isEmpty, ContinuousClock.now - renewedAt > Self.renewalInterval else { return }
        _ = try? source.askAll(pins.map { (words("BACKUP.READ \($0) \($1.index) \(Int.max)"), $0) })
        renewedAt = .now
    }

    private func begin() throws(BackupFailure) {
        var cause = ""
        let deadline = ContinuousClock.now + Self.patience
        for attempt in 0..<Self.holdLimit where ContinuousClock.now < deadline {
            // The requests that a failed hold has delayed come first.
            ClusterCaller.sleep(.milliseconds(100 * attempt))
            let start = ContinuousClock.now
            do throws(BackupFailure) {
                var slots: [SlotID] = []
                try source.forEachShard { slot throws(BackupFailure) in
                    slots.append(slot)
                    return try source.shardFacts(of: slot)
                }
                while try source.askAll(requests("PREPARE", slots)).contains(.null) {
                    guard ContinuousClock.now < deadline else {
                        throw .unavailable("a shard's earlier snapshot does not end")
                    }
                    ClusterCaller.sleep(.milliseconds(20))
                }
                return try pin(slots)
            } catch {
                guard case .unavailable(let text) = error else { throw error }
                cause = text
                if attempt > 0, ContinuousClock.now - start > ShardCopier.patience { break }
            }
        }
        throw .unavailable("the shards' snapshots could not begin together: \(cause)")
    }

    private func pin(_ slots: [SlotID]) throws(BackupFailure) {
        let home = SpreadRules.homeSlot
        let release = words("BACKUP.SHARD \(home) HOLD \(id) 0")
        do throws(BackupFailure) {
            token = try poll("HOLD \(id) \(Self.holdMilliseconds)", [home])[home]?.token
            pins = try poll("PIN \(id) \(token?.rulesVersion ?? 0)", slots)
        } catch {
            _ = try? source.ask(release, slot: home)
            throw error
        }
        guard try ShardFacts(source.ask(release, slot: home), of: home).token == token,
            pins.values.allSatisfy({ $0.token?.rulesVersion == token?.rulesVersion })
        else { throw .unavailable("spread keys changed shards meanwhile") }
        guard pins.values.flatMap(\.slots).reduce(0, { $0 + $1.count }) == SlotID.count else {
            throw .unavailable("a shard split meanwhile")
        }
        (isBroken, renewedAt) = (false, .now)
    }

    /// Repeats a step until each shard has taken it.
    private func poll(_ step: String, _ slots: [SlotID]) throws(BackupFailure) -> [SlotID:
        ShardFacts]
    {
        let deadline = ContinuousClock.now + .milliseconds(Self.holdMilliseconds)
        var (done, open) = ([SlotID: ShardFacts](), slots)
        while true {
            for (slot, reply) in zip(open, try source.askAll(requests(step, open)))
            where reply != .null {
                done[slot] = try ShardFacts(reply, of: slot)
            }
            open.removeAll { done[$0] != nil }
            guard let slot = open.first else { return done }
            guard ContinuousClock.now < deadline else {
                throw .unavailable(
                    "the shard of slot \(slot) stays busy. Check martlet cluster status")
            }
            ClusterCaller.sleep(.milliseconds(1))
        }
    }

    private func requests(_ step: String, _ slots: [SlotID]) -> [ShardRequest] {
        slots.map { (words("BACKUP.SHARD \($0) \(step)"), $0) }
    }
}
