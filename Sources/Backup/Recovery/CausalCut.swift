import Commands
import Primitives
import ShardState

/// Moves the cuts of a ``RecoveryPlan`` back until no shard has a loan step whose cause another one lacks. Clock skew separates them.
///
/// Invariant: cuts only move back, so a flush that the plan excludes stays excluded.
struct CausalCut {
    private struct Entry {
        let group: GroupID
        let index: LogIndex
    }

    /// Steps are read this far around each cut, which bounds the skew.
    private static let searchMilliseconds: Int64 = 60_000
    /// The steps before a history's first snapshot are unknown, so the time must be this far past it.
    private static let marginMilliseconds: Int64 = 1000

    private let home: GroupID
    private let histories: [GroupHistory]
    /// Lacks the shards whose split was excluded.
    private var ranges: [GroupID: ClosedRange<LogIndex>] = [:]
    private var steps: [GroupID: [LoanFinder.Step]] = [:]
    /// Each shard's last entry before a forced recovery. The causes that it has lost are in no cut, so their effects stay.
    private var floors: [GroupID: LogIndex] = [:]
    private var dependencies: [(effect: Entry, cause: Entry)] = []

    init(_ plan: RecoveryPlan, home: GroupID, hasHadRules: Bool) throws {
        let cuts = plan.cuts.dropFirst().sorted {
            $0.history.group == home && $1.history.group != home
        }
        (self.home, histories) = (home, cuts.map(\.history))
        var recent: GroupID?
        var forcedAt: Int64?
        for (history, index) in cuts {
            let (group, log, clock) = (history.group, history.log, history.clock)
            guard let period = history.periods.last(where: { $0.indexes.contains(index) }) else {
                preconditionFailure("entry \(index) of group \(group) is in no period")
            }
            ranges[group] = period.indexes.lowerBound...index
            guard group == home || hasHadRules || steps[home]?.isEmpty == false else { continue }
            let bounds = try [-Self.searchMilliseconds, Self.searchMilliseconds].map {
                try log.lastIndex(until: plan.time + $0, by: clock, in: period.indexes)
            }
            var finder = LoanFinder()
            try log.read(after: bounds[0], through: bounds[1]) { entries in
                for entry in entries {
                    finder.read(entry)
                    if entry.beginsForcedTerm, entry.index <= index {
                        forcedAt = max(forcedAt ?? 0, clock.time(of: entry))
                    }
                }
            }
            steps[group] = finder.steps
            if period.indexes.lowerBound != history.birth?.index ?? .zero,
                period.times.lowerBound > plan.time - Self.marginMilliseconds
            {
                recent = group
            }
        }
        if let recent, steps.values.contains(where: { !$0.isEmpty }) { throw Self.tooEarly(recent) }
        for history in histories {
            guard let forcedAt, let range = ranges[history.group] else { continue }
            floors[history.group] = try history.log.lastIndex(
                until: forcedAt, by: history.clock, in: range)
        }
        findDependencies()
        try exclude([])
    }

    /// The home shard is the first.
    var shards: [(history: GroupHistory, index: LogIndex)] {
        histories.compactMap { history in ranges[history.group].map { (history, $0.upperBound) } }
    }

    /// Checks an owner's rebuilt state for causes that the logs don't show: they can end early, and a logged step can have failed.
    ///
    /// - Returns: `false` if the cut has moved, so that all shards must be rebuilt.
    mutating func confirm(
        _ owner: GroupID, slots: [ClosedRange<UInt16>], openLoans: Set<UInt64>,
        unsettled: [(loan: UInt64, slot: SlotID)]
    ) throws -> Bool {
        let (own, last) = (includedSteps(of: owner), ranges[owner]?.upperBound ?? .zero)
        var early = own.filter { $0.kind == .return && openLoans.contains($0.loan) }
            .map { Entry(group: owner, index: $0.index) }
        let lent = Set(own.filter { $0.kind == .lend }.map(\.loan))
        let frozen = Dictionary(grouping: unsettled) { $0.loan }
        var taken: [UInt64: Set<SlotID>] = [:]
        var opened: Set<UInt64> = []
        for step in includedSteps(of: home) {
            let isOfOwner = step.slots.contains { slot in
                slots.contains { $0.contains(slot.rawValue) }
            }
            let lacksCause: Bool
            if step.kind == .open {
                opened.insert(step.loan)
                lacksCause = step.sourceIndex > last && isOfOwner
            } else if step.kind == .take {
                if frozen[step.loan] != nil { taken[step.loan, default: []].formUnion(step.slots) }
                lacksCause =
                    step.sourceIndex >= last && !lent.contains(step.loan) && isOfOwner
            } else {
                // A key that was never taken is released by a `void`, which can follow the `forget`.
                lacksCause =
                    step.kind == .forget
                    && frozen[step.loan, default: []].contains {
                        (opened.contains(step.loan) || taken[step.loan]?.contains($0.slot) ?? true)
                            && (step.slots.isEmpty || step.slots.contains($0.slot))
                    }
            }
            if lacksCause { early.append(Entry(group: home, index: step.index)) }
        }
        early = early.filter(isExcludable)
        try exclude(early)
        return early.isEmpty
    }

    private mutating func findDependencies() {
        let atHome = Dictionary(grouping: steps[home] ?? []) { $0.loan }
        var returned: [UInt64: Set<SlotID>] = [:]
        for owner in histories.map(\.group) where owner != home {
            for step in steps[owner] ?? [] {
                let entry = Entry(group: owner, index: step.index)
                if step.kind == .return || step.kind == .commit {
                    dependencies.append((entry, Entry(group: home, index: step.sourceIndex)))
                    // A repetition can be logged after the `forget`.
                    guard !returned[step.loan, default: []].isSuperset(of: step.slots) else {
                        continue
                    }
                    returned[step.loan, default: []].formUnion(step.slots)
                }
                let kind: KeyLoanStep =
                    step.kind == .lend ? .take : step.kind == .prepare ? .open : .forget
                // A `forget` with keys covers only the owners that have answered.
                let effect = atHome[step.loan]?.first {
                    $0.kind == kind
                        && (kind != .forget || $0.slots.isEmpty
                            || !Set($0.slots).isDisjoint(with: step.slots))
                }
                if let effect {
                    dependencies.append((Entry(group: home, index: effect.index), entry))
                }
            }
        }
    }

    /// Excludes the entries, and everything that depends on an excluded one.
    private mutating func exclude(_ entries: [Entry]) throws {
        var entries = entries
        repeat {
            for entry in entries where includes(entry) {
                guard let first = ranges[entry.group]?.lowerBound, first < entry.index else {
                    throw Self.tooEarly(entry.group)
                }
                ranges[entry.group] = first...entry.index.previous
            }
            for history in histories {
                guard let birth = history.birth,
                    !includes(Entry(group: birth.parent, index: birth.index))
                else { continue }
                ranges[history.group] = nil
            }
            entries = dependencies.filter { isExcludable($0.effect) && !includes($0.cause) }.map(
                \.effect)
        } while !entries.isEmpty
    }

    private func includes(_ entry: Entry) -> Bool {
        ranges[entry.group].map { entry.index <= $0.upperBound } ?? false
    }

    private func isExcludable(_ entry: Entry) -> Bool {
        includes(entry) && entry.index > floors[entry.group] ?? .zero
    }

    private func includedSteps(of group: GroupID) -> [LoanFinder.Step] {
        steps[group, default: []].filter { includes(Entry(group: group, index: $0.index)) }
    }

    private static func tooEarly(_ group: GroupID) -> BackupFailure {
        .badHistory(
            "the history of shard \(group) begins while spread keys were changing shards. Choose a time one second later, "
                + "or add the data directories of other nodes")
    }
}
