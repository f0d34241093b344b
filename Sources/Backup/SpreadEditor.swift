import Client
import Primitives
import RESP
import Topology

/// Starts, cancels and follows changes of a cluster's ``SpreadRules``. The cluster moves the keys itself, so a caller may end at any time.
package struct SpreadEditor {
    package enum Action {
        case list
        case change(adding: [String], removing: [String])
        case cancel
    }

    /// What a shard answers to `SPREAD.CHECK`.
    package struct Status {
        fileprivate let rules: SpreadRules
        fileprivate let lastSlot: Int
        /// By the home shard's present leader.
        package let movedCount: Int
        package let obstacle: String?
        /// That leader's term; `nil` from a node of 0.4.0.
        package let term: Int64?
        /// The prefixes that search indexes cover.
        fileprivate var indexed: [(index: [UInt8], prefix: [UInt8])] = []

        package var prefixes: [String] { rules.goal }
        package var isCancelled: Bool { rules.isCancelled }
        /// `nil` unless keys are moving.
        package var percentDone: Int? { rules.isChanging ? rules.percentDone : nil }
    }

    private static let patience = Duration.seconds(60)

    private let caller: ClusterCaller
    private var rules: SpreadRules { caller.spreadRules }

    init(_ caller: ClusterCaller) { self.caller = caller }

    /// With `report`, a change or cancellation is awaited.
    ///
    /// - Returns: `nil` if the whole database is sharded.
    package static func run(
        _ access: ClusterAccess, _ action: Action, isOfJobLibrary: (String) -> Bool,
        warn: (String) -> Void,
        report: ((Status) -> Void)?
    )
        throws(BackupFailure) -> Status?
    {
        let caller = try ClusterCaller(access)
        defer { caller.close() }
        guard DatabaseZero.kind(in: try caller.clusterFacts().parameters) != .sharded else {
            return nil
        }
        let editor = SpreadEditor(caller)
        if case .list = action { return try editor.status() }
        try editor.catchUp()
        let goal = try editor.goal(of: action)
        let added = goal.filter { !editor.rules.goal.contains($0) }
        if try editor.mayExceedQuota(with: goal) {
            throw .refused(
                "database 0 has an evicting quota in maxmemory-databases, so keys that exceed their new shard's part of it "
                    + "could be evicted. Raise or remove the quota first")
        }
        if case .change = action, !added.isEmpty,
            let warnings = try RuleWarnings(for: added, caller)
        {
            if let refusal = warnings.refusal { throw refusal }
            warnings.texts(isOfJobLibrary: isOfJobLibrary).forEach(warn)
        }
        return try editor.follow(try editor.begin(action), report: report)
    }

    func change(adding: [String]) throws(BackupFailure) {
        _ = try follow(try begin(.change(adding: adding, removing: [])), report: { _ in })
        let version = try status().rules.version
        try wait { () throws(BackupFailure) in
            _ = try caller.clusterFacts()
            return rules.version >= version
        }
    }

    /// Starts a change that spreads no indexed key, and waits until the home shard has applied it.
    private func begin(_ action: Action) throws(BackupFailure) -> SpreadRules {
        let added = try Self.change(
            SpreadRules(), to: try goal(of: action).filter { !rules.goal.contains($0) })
        let former = rules.goal
        if let conflict = try conflict(with: added) { throw conflict }
        let started = try start(action)
        try wait { () throws(BackupFailure) in try status().rules.version >= started.version }
        // From now on the home shard refuses such an index, but one may have been created since the first check.
        guard let conflict = try conflict(with: added) else { return started }
        _ = try start(
            .change(adding: former, removing: started.goal.filter { !former.contains($0) }))
        throw conflict
    }

    /// Whether a move could overfill a shard's part of an evicting quota. The cluster itself guards the first rule, and
    /// removing the last one gives the home shard the whole quota.
    private func mayExceedQuota(with goal: [String]) throws(BackupFailure) -> Bool {
        guard rules.isActive, !rules.isChanging, !goal.isEmpty, goal != rules.goal,
            let quota = try caller.parameter("maxmemory-databases").flatMap(
                DatabaseZero.evictingQuota)
        else { return false }
        var (fewestSlots, keyCount) = (SlotID.count, 0)
        try caller.forEachShard { slot throws(BackupFailure) in
            let shard = try caller.shardFacts(of: slot)
            fewestSlots = min(fewestSlots, shard.slots.reduce(0) { $0 + $1.count })
            keyCount += shard.keyCount
            return shard
        }
        // A hash tag can send all keys to one shard. Eviction begins up to a sixteenth below the limit.
        let room = quota / 2 * fewestSlots / SlotID.count / 16 * 15
        let sizes = try caller.infoNumbers("used_memory_dataset", in: "memory").values
        return keyCount > 0 && (sizes.isEmpty || sizes.reduce(0, +) > room)
    }

    private func conflict(with added: SpreadRules) throws(BackupFailure) -> BackupFailure? {
        for (index, prefix) in try status().indexed {
            guard let rule = added.prefix(overlapping: prefix.span) else { continue }
            return .refused(
                "the rule '\(rule)' would spread keys of the search index \(quoted(key: index)), which needs them on one shard. "
                    + "Choose another prefix, or drop the index with FT.DROPINDEX")
        }
        return nil
    }

    /// Stores the first version that has the request as its goal. It competes with the versions of a running move.
    private func start(_ action: Action) throws(BackupFailure) -> SpreadRules {
        let goal = try goal(of: action)
        let before = rules
        try wait { () throws(BackupFailure) in
            guard rules.goal != goal else { return true }
            guard rules.goal == before.goal else { throw Self.overtaken }
            guard !rules.isChanging || rules.reversed().goal == goal else {
                throw .refused(
                    "another move is \(rules.percentDone) % done: wait for it, or run martlet spread --cancel"
                )
            }
            try store(rules.isChanging ? rules.reversed() : try Self.change(rules, to: goal))
            return rules.goal == goal
        }
        return rules
    }

    private func goal(of action: Action) throws(BackupFailure) -> [String] {
        guard case .change(let adding, let removing) = action else {
            guard rules.isChanging else {
                throw .refused("no keys are moving, so there is nothing to cancel")
            }
            return rules.prefixes
        }
        if let unknown = removing.first(where: {
            !(rules.prefixes + rules.nextPrefixes).contains($0)
        }) {
            throw .refused(
                "there is no rule for \(quoted(key: Array(unknown.utf8))); martlet spread lists them"
            )
        }
        return try Self.change(
            SpreadRules(), to: rules.goal.filter { !removing.contains($0) } + adding
        ).goal
    }

    private static func change(_ rules: SpreadRules, to goal: [String]) throws(BackupFailure)
        -> SpreadRules
    {
        do { return try rules.changing(to: goal) } catch { throw .refused(error.text) }
    }

    private func follow(_ started: SpreadRules, report: ((Status) -> Void)?) throws(BackupFailure)
        -> Status
    {
        while true {
            let status = try status()
            guard status.rules.goal == started.goal else { throw Self.overtaken }
            guard let report, status.rules.isChanging else { return status }
            report(status)
            ClusterCaller.sleep(.milliseconds(50))
        }
    }

    /// Adopts the shards' rules if they are newer: the asked node may lag, or the metadata was recovered from an outdated replica.
    private func catchUp() throws(BackupFailure) {
        var (newest, slot) = (rules, 0)
        while slot < SlotID.count {
            let status = try status(of: SlotID(UInt16(slot)))
            if status.rules.version > newest.version { newest = status.rules }
            slot = max(slot, status.lastSlot) + 1
        }
        try wait { () throws(BackupFailure) in
            if rules.version < newest.version { try store(newest) }
            return rules.version >= newest.version
        }
    }

    /// Offers a version to the metadata, and reads what it has then.
    private func store(_ wanted: SpreadRules) throws(BackupFailure) {
        let reply = try caller.ask(
            words("SPREAD.SET") + [Array(wanted.text.utf8)], slot: SpreadRules.homeSlot)
        if case .error(let text) = reply, !text.hasPrefix("UNCERTAIN"),
            !text.contains(SpreadRules.conflict)
        {
            throw .refused(text)
        }
        _ = try caller.clusterFacts()
    }

    private func wait(until isDone: () throws(BackupFailure) -> Bool) throws(BackupFailure) {
        let deadline = ContinuousClock.now + Self.patience
        while try !isDone() {
            guard ContinuousClock.now < deadline else {
                throw .unavailable(
                    "the cluster has not taken the rules. Check martlet cluster status, and run the command again"
                )
            }
            ClusterCaller.sleep(.milliseconds(10))
        }
    }

    private func status(of slot: SlotID = SpreadRules.homeSlot) throws(BackupFailure) -> Status {
        let reply: Reply
        do { reply = try caller.ask(words("SPREAD.CHECK \(slot)"), slot: slot) } catch {
            guard case .unavailable = error else { throw error }
            throw .unavailable(
                "no leader answers for slot \(slot), so its shard may have lost its quorum. Check martlet cluster status (last attempt: \(error))"
            )
        }
        guard let parts = reply.elements, parts.count >= 4,
            let own = parts[0].text.flatMap(SpreadRules.init(text:)),
            let last = parts[1].number.flatMap(UInt16.init(exactly:)), let count = parts[2].number,
            let obstacle = parts[3].text
        else { throw ClusterCaller.unexpected(reply, to: "SPREAD.CHECK") }
        var status = Status(
            rules: own, lastSlot: Int(last), movedCount: Int(count),
            obstacle: obstacle.isEmpty ? nil : obstacle,
            term: parts.count > 5 ? parts[5].number.map { Int64($0) } : nil)
        let words = parts.count > 4 ? parts[4].elements ?? [] : []
        for position in stride(from: 1, to: words.count, by: 2) {
            guard case .bulk(let index) = words[position - 1],
                case .bulk(let prefix) = words[position]
            else {
                throw ClusterCaller.unexpected(reply, to: "SPREAD.CHECK")
            }
            status.indexed.append((index, prefix))
        }
        return status
    }

    private static var overtaken: BackupFailure {
        .unavailable(
            "another command has changed the rules meanwhile; martlet spread shows the result")
    }
}

extension SpreadRules {
    /// `parameters` are names and values in turn, as in a backup.
    init(among parameters: [String]) {
        self = parameters.value(named: Self.parameter).flatMap { Self(text: $0) } ?? Self()
    }
}
