import Primitives

/// What the first batch of a segment begins with.
struct CheckpointSection {
    var states = SortedMap<GroupID, GroupState>()
    /// Groups whose checkpoint is corrupt.
    var corrupt = SortedMap<GroupID, Quarantine>()
    var mayMissGroups = false
}

extension Replay {
    // MARK: Doubt

    /// Records corruption that held a record of this group, or may have. `mayBeAnother`: whether it may have
    /// been the record that created the group.
    mutating func doubt(_ group: GroupID, _ corruption: Quarantine, mayBeAnother: Bool) {
        note(corruption)
        if groups[group] == nil { groups[group] = .unknown }
        if mayBeAnother { groups[group]?.mayBeAnother = true }
        guard let place = groups.index(of: group), groups[valueAt: place].doubt == nil else {
            return
        }
        groups[valueAt: place].doubt = corruption
    }

    /// Records corruption that may have held records of any group.
    mutating func doubtAll(_ corruption: Quarantine) {
        note(corruption)
        if unnamedCorruption == nil { unnamedCorruption = corruption }
        for group in groups.keys { doubt(group, corruption, mayBeAnother: true) }
    }

    private mutating func note(_ corruption: Quarantine) {
        if !corruptions.contains(corruption) { corruptions.append(corruption) }
    }

    // MARK: Checkpoints

    /// Takes over a checkpoint. It must repeat what the records before it said, except for what could not
    /// be read of them, and what a recovery found out by itself.
    mutating func take(_ section: CheckpointSection) throws(Contradiction) {
        let isBlind =
            !hasCheckpoint || unnamedCorruption != nil || (section.mayMissGroups && !lostGroups)
        guard section.mayMissGroups || !lostGroups || unnamedCorruption != nil else {
            throw Contradiction("a checkpoint that forgets that groups may be lost")
        }
        var next = SortedMap<GroupID, Group>()
        for (group, state) in section.states {
            next[group] = try take(state, of: group, isBlind: isBlind)
        }
        for (group, corruption) in section.corrupt {
            next[group] = groups[group] ?? .unknown
            next[group]?.doubt = corruption
        }
        for (group, known) in groups where next[group] == nil {
            guard known.doubt != nil || isBlind else {
                throw Contradiction(
                    "a checkpoint of groups \(section.states.keys) after records of \(groups.keys)")
            }
        }
        groups = next
        for corruption in section.corrupt.values { note(corruption) }
        lostGroups = section.mayMissGroups
        unnamedCorruption = nil
        hasCheckpoint = true
    }

    private func take(
        _ state: GroupState, of group: GroupID, isBlind: Bool
    ) throws(Contradiction) -> Group {
        let known = groups[group]
        let unknownLog = ReplayedLog(base: state.baseIndex, last: state.lastIndex)
        if state.quarantine != nil { return Group(state: state, log: unknownLog) }
        if var known, known.isSound {
            try compare(state, with: known, group)
            known.state = state
            return known
        }
        guard known?.doubt != nil || isBlind else {
            throw Contradiction(
                known == nil
                    ? "a checkpoint of group \(group), which is not here"
                    : "the checkpoint of group \(group) forgets that it is quarantined")
        }
        return Group(
            state: state, log: unknownLog,
            gap: known?.doubt ?? unnamedCorruption ?? (hasCheckpoint ? nil : gap))
    }

    private func compare(
        _ state: GroupState, with known: Group, _ group: GroupID
    ) throws(Contradiction) {
        var expected = known.state.checkpoint(fault: settings.fault)
        // Recovery may have found the replica to be amnesiac.
        expected.isAmnesiac = state.isAmnesiac
        expected.hasPeriodicEntries = state.hasPeriodicEntries
        expected.mayLackPeriodicEntries = state.mayLackPeriodicEntries
        guard state == expected, state.lastIndex == known.log.last else {
            throw Contradiction(
                "the checkpoint of group \(group) says \(state), the records before it \(expected), "
                    + "with a log up to \(known.log.last)")
        }
    }

    /// Keeps the groups of a checkpoint whose end is corrupt; it may not name all of them.
    mutating func remember(_ section: CheckpointSection) {
        for (group, state) in section.states
        where groups[group].map({ $0.state.replica == .unknown }) ?? true {
            groups[group] = Group(
                state: state, log: ReplayedLog(base: state.baseIndex, last: state.lastIndex))
        }
        for (group, corruption) in section.corrupt { doubt(group, corruption, mayBeAnother: false) }
        if section.mayMissGroups { lostGroups = true }
        hasCheckpoint = true
    }
}

extension Replay.Group {
    /// A group of which only the id is known.
    fileprivate static var unknown: Self {
        Self(
            state: GroupState(
                replica: .unknown, initialConfiguration: Configuration(voters: [])),
            log: ReplayedLog(base: .zero, last: .zero))
    }
}
