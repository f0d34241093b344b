import Client
import Primitives
import RESP
import Topology

/// Changes a cluster's ``SpreadRules``: fences the affected prefixes in every shard, verifies that they have no keys, and commits.
///
/// All progress is in the metadata, so an interrupted change loses nothing, and the next one cancels it.
package struct SpreadEditor {
    private static let patience = Duration.seconds(60)

    private let caller: ClusterCaller
    private var rules: SpreadRules { caller.spreadRules }

    /// A reply to `SPREAD.CHECK`.
    private struct Page {
        let rules: SpreadRules
        let lastSlot: Int
        let cursor: Int64
        let lastToken: UInt64
        let key: [UInt8]?
    }

    init(_ caller: ClusterCaller) { self.caller = caller }

    /// Adds and removes prefixes, if any are given.
    ///
    /// - Returns: The rules afterwards, and the goal of a change that is unfinished. `nil` if the whole database is sharded.
    package static func run(_ access: ClusterAccess, adding: [String], removing: [String])
        throws(BackupFailure) -> (prefixes: [String], unfinished: [String]?)?
    {
        let caller = try ClusterCaller(access)
        defer { caller.close() }
        guard DatabaseZero.kind(in: try caller.clusterFacts().parameters) != .sharded else {
            return nil
        }
        let editor = SpreadEditor(caller)
        try editor.catchUp()
        if !adding.isEmpty || !removing.isEmpty {
            try editor.change(adding: adding, removing: removing)
        }
        return (editor.rules.prefixes, editor.rules.isChanging ? editor.rules.nextPrefixes : nil)
    }

    func change(adding: [String], removing: [String] = []) throws(BackupFailure) {
        if let unknown = removing.first(where: {
            !(rules.prefixes + rules.nextPrefixes).contains($0)
        }) {
            throw .refused(
                "there is no rule for \(quoted(key: Array(unknown.utf8))); martlet spread lists them"
            )
        }
        let stable = rules.isChanging ? rules.cancelled() : rules
        let changing: SpreadRules
        do {
            changing = try stable.changing(
                to: stable.prefixes.filter { !removing.contains($0) } + adding)
        } catch {
            throw .refused(error.text)
        }
        try publish(stable)
        guard changing.nextPrefixes != stable.prefixes else { return }
        // The fence would interrupt a prefix that is in use, so the first search precedes it.
        _ = try verifyNoKeys(relocatedBy: changing)
        let lastToken: UInt64
        do {
            try publish(changing)
            lastToken = try verifyNoKeys(relocatedBy: changing)
        } catch {
            if rules == changing { try? publish(changing.cancelled()) }
            throw error
        }
        try publish(changing.committed(lastToken: lastToken))
    }

    /// Adopts the shards' rules if they are newer: the asked node may lag, or the metadata was recovered from an outdated replica.
    private func catchUp() throws(BackupFailure) {
        var newest = rules
        try forEachShard { slot throws(BackupFailure) in
            let page = try page(of: slot, rules)
            if page.rules.version > newest.version { newest = page.rules }
            return page
        }
        if newest != rules { try publish(newest) }
    }

    /// Stores a version in the metadata, and waits until every shard has applied it.
    private func publish(_ wanted: SpreadRules) throws(BackupFailure) {
        let deadline = ContinuousClock.now + Self.patience
        func wait(having found: SpreadRules, in place: String) throws(BackupFailure) {
            guard found.version < wanted.version else {
                throw .unavailable(
                    "another command has changed the rules meanwhile; martlet spread shows the result"
                )
            }
            guard ContinuousClock.now < deadline else {
                throw .unavailable(
                    "the rules have not reached \(place). Check martlet cluster status, and run the command again"
                )
            }
            ClusterCaller.sleep(.milliseconds(10))
        }
        while rules != wanted {
            try wait(having: rules, in: "the metadata")
            let reply = try caller.ask(
                words("SPREAD.SET") + [Array(wanted.text.utf8)], slot: SpreadRules.homeSlot)
            if case .error(let text) = reply, !text.hasPrefix("UNCERTAIN") { throw .refused(text) }
            _ = try caller.clusterFacts()
        }
        try forEachShard { slot throws(BackupFailure) in
            while true {
                let page = try page(of: slot, wanted)
                if page.rules == wanted { return page }
                try wait(having: page.rules, in: "the shard of slot \(slot)")
            }
        }
    }

    /// - Returns: The greatest fencing token of any shard.
    private func verifyNoKeys(relocatedBy changing: SpreadRules) throws(BackupFailure) -> UInt64 {
        var lastToken: UInt64 = 0
        try forEachShard { slot throws(BackupFailure) in
            var cursor: Int64 = 0
            while true {
                let page = try page(of: slot, from: cursor, changing)
                if let key = page.key {
                    throw .refused(
                        "key \(quoted(key: key)) exists, and a rule can change only while its prefix has no keys. "
                            + "Use a new prefix, or back up, delete and restore those keys")
                }
                (cursor, lastToken) = (page.cursor, max(lastToken, page.lastToken))
                if cursor == 0 { return page }
                caller.pace(64 << 10)
            }
        }
        return lastToken
    }

    /// A shard's last page tells where the next one begins, so the child of a concurrent split is not missed.
    private func forEachShard(_ body: (SlotID) throws(BackupFailure) -> Page) throws(BackupFailure)
    {
        var slot = 0
        while slot < SlotID.count { slot = max(slot, try body(SlotID(UInt16(slot))).lastSlot) + 1 }
    }

    private func page(of slot: SlotID, from cursor: Int64 = 0, _ rules: SpreadRules)
        throws(BackupFailure) -> Page
    {
        let reply = try caller.ask(
            words("SPREAD.CHECK \(slot) \(cursor)") + [Array(rules.text.utf8)], slot: slot)
        guard let parts = reply.elements, parts.count == 5,
            let own = parts[0].text.flatMap(SpreadRules.init(text:)),
            let last = parts[1].number.flatMap(UInt16.init(exactly:)), let next = parts[2].number,
            let token = parts[3].number.flatMap(UInt64.init(exactly:))
        else { throw ClusterCaller.unexpected(reply, to: "SPREAD.CHECK") }
        let key: [UInt8]? = if case .bulk(let name) = parts[4] { name } else { nil }
        return Page(rules: own, lastSlot: Int(last), cursor: next, lastToken: token, key: key)
    }
}

extension SpreadRules {
    /// `parameters` are names and values in turn, as in a backup.
    init(among parameters: [String]) {
        let place = stride(from: 0, to: parameters.count - 1, by: 2).first {
            parameters[$0] == Self.parameter
        }
        self = place.flatMap { Self(text: parameters[$0 + 1]) } ?? Self()
    }
}
