package import Primitives

extension WriteAheadLog {
    /// What was found at start-up.
    package struct Recovery: Sendable {
        package var wal: WriteAheadLog
        /// By group.
        package var groups: [RecoveredGroup]
        package var report: RecoveryReport
        /// See ``WriteAheadLog/mayHaveLostGroups``.
        package var mayHaveLostGroups: Bool
        /// Whether the last thing that the WAL holds is ``WALRecord/cleanStop``.
        package var wasCleanStop: Bool
        /// Whether an invalid last write was dropped. A torn one can't be told from a corrupt one that was acknowledged.
        package var mayLackLastWrite = false
    }

    /// Reads a WAL's directory; an empty one is a new WAL.
    ///
    /// Nothing is written. The first ``flush(now:into:)`` begins a new segment, so that what follows a
    /// cut can never count again; until ``isOpen`` no promise may rest on what was found. Corruption to what
    /// was on disk is no error: it quarantines the groups whose records it may have held.
    ///
    /// - Parameters:
    ///   - disk: The directory.
    ///   - settings: For the WAL from now on; the files may have been written with others.
    ///   - mustHaveHead: Whether a head has been written for certain, so that its absence is a loss. A
    ///     host that writes ``WALHead/beginning`` before it uses a WAL says so.
    ///   - deferral: Which payloads stay on disk; with `nil`, none.
    ///   - bootID: Which boot of the machine this is.
    ///   - seed: For the ids of segments; another one at each start.
    ///   - now: The present.
    /// - Returns: The WAL, and what it holds.
    /// - Throws: ``WALError`` when files were mixed up or are too new, or can't be read for the moment.
    package static func recover<Disk: WALDisk>(
        from disk: Disk, settings: WALSettings, mustHaveHead: Bool = false,
        deferral: PayloadDeferral? = nil, bootID: UInt64,
        seed: UInt64, now: Moment
    ) throws(WALError) -> Recovery {
        let names: [WALFile]
        do {
            names = try disk.files().sorted()
        } catch {
            throw .unreadable(error)
        }
        var segments = SegmentFiles(disk, names)
        while true {
            let failureCount = segments.failures.count
            let findings = Result { () throws(WALError) in
                try read(
                    names, on: disk, &segments, settings: settings, mustHaveHead: mustHaveHead,
                    deferral: deferral)
            }
            // A segment that turns out to be unreadable counts as such from the start: what was found
            // without knowing that, be it an error, is dropped.
            segments.checkRest()
            if let failure = segments.failures.values.first(where: { !$0.isDamage }) {
                throw .unreadable(failure)
            }
            guard segments.failures.count == failureCount else { continue }
            return try findings.get().recovery(
                settings: settings, bootID: bootID, seed: seed, now: now)
        }
    }

    /// Records with the first flush that all replicas may have lost what they acknowledged.
    package mutating func declareAmnesia() {
        precondition(lastFlush == 0, "the first checkpoint is written already")
        for place in groups.values.indices where groups.values[place].state.quarantine == nil {
            groups[valueAt: place].state.isAmnesiac = true
        }
    }

    package func isAmnesiac(_ group: GroupID) -> Bool { groups[group]?.state.isAmnesiac == true }

    private static func read<Disk: WALDisk>(
        _ names: [WALFile], on disk: Disk, _ segments: inout SegmentFiles<Disk>,
        settings: WALSettings, mustHaveHead: Bool, deferral: PayloadDeferral?
    ) throws(WALError) -> Findings {
        let survey = try SegmentSurvey(names, in: &segments)
        var headLoss: Quarantine?
        var head: WALHead?
        if names.contains(.head) {
            head = try readHead(on: disk, &headLoss)
        } else if mustHaveHead || survey.provesHead {
            headLoss = Quarantine(file: .head, what: "the journal's head is gone")
        }
        var chain = try survey.chain(head)
        if let headLoss {
            chain.lost.append(headLoss)
            chain.corruptions.append(headLoss)
        }
        var replay = Replay(settings: settings, gap: chain.gap, deferral: deferral)
        for link in chain.links {
            do {
                try segments.load(link.sequence)
            } catch {
                throw .unreadable(error)
            }
            try replay.read(link, bytes: segments.bytes)
        }
        return Findings(
            replay: replay, chain: chain, survey: survey, names: names,
            trimmed: names.filter { !disk.hasAllBlocks($0) },
            lastSequence: max(survey.files.last?.sequence ?? 0, head?.sequence ?? 0))
    }

    private static func readHead<Disk: WALDisk>(
        on disk: Disk, _ loss: inout Quarantine?
    ) throws(WALError) -> WALHead? {
        let bytes: [UInt8]
        do {
            bytes = try disk.read(.head)
        } catch {
            guard error.isDamage else { throw .unreadable(error) }
            loss = Quarantine(unreadable: .head, error)
            return nil
        }
        switch WALHead.read(from: bytes) {
        case .valid(let head): return head
        case .newer(let version):
            throw .newerFormat(file: .head, found: version, supported: WALHead.version)
        case .invalid:
            loss = Quarantine(
                file: .head, byteCount: max(bytes.count, WALHead.byteCount),
                what: "no intact head of a journal")
            return nil
        }
    }
}

/// What recovery has read, and what follows from it.
private struct Findings {
    let replay: Replay
    let chain: SegmentSurvey.Chain
    let survey: SegmentSurvey
    let names: [WALFile]
    /// Files that lack blocks.
    let trimmed: [WALFile]
    /// The highest sequence number that is known to have been used.
    let lastSequence: UInt64

    func recovery(
        settings: WALSettings, bootID: UInt64, seed: UInt64, now: Moment
    ) -> WriteAheadLog.Recovery {
        let last = chain.links.last
        let mayHaveLostWrites =
            !replay.endsWithCleanStop
            && (replay.lastHeader?.bootID != bootID || names.contains(.suspect))
        var report = replay.report
        report.corruptions =
            chain.corruptions + replay.corruptions.filter { !chain.corruptions.contains($0) }
        var recovered: [RecoveredGroup] = []
        var live = SortedMap<GroupID, WriteAheadLog.LiveGroup>()
        for (group, found) in replay.groups {
            var state = found.state
            if mayHaveLostWrites, last?.header.durability == .periodic { state.isAmnesiac = true }
            if exchange(&state.hasPeriodicEntries, with: false), mayHaveLostWrites {
                state.mayLackPeriodicEntries = true
            }
            var slots = found.log.slots
            if let reason = reasonToQuarantine(group, found) {
                if found.mayBeAnother || !chain.lost.isEmpty {
                    state = GroupState(
                        replica: .unknown, initialConfiguration: state.initialConfiguration)
                }
                _ = state.quarantine(reason)
                slots.removeAll()
            }
            if let quarantine = state.quarantine {
                report.quarantined.append(.init(group: group, quarantine: quarantine))
            }
            let deferred = DeferredPayloads(
                first: found.log.base.next,
                locations: slots.prefix(found.log.deferredCount).lazy.map(\.payload))
            recovered.append(
                RecoveredGroup(group, state, entries: slots.map(\.entry), deferred: deferred))
            report.entryCount += slots.count
            var log = LiveLog(heldByteCount: settings.heldByteCount)
            var pages = PageIndex(settings)
            for slot in slots {
                if deferred.indexes.contains(slot.entry.index) {
                    log.locate(
                        slot.entry, byteCount: slot.recordByteCount, segment: slot.batch.segment)
                } else {
                    log.append(slot.entry, segment: slot.batch.segment)
                }
                pages.append(slot.entry, in: slot.batch)
            }
            live[group] = WriteAheadLog.LiveGroup(state: state, log: log, pages: pages)
        }
        report.groupCount = recovered.count
        report.mayHaveLostGroups = replay.mayHaveLostGroups || !chain.lost.isEmpty

        let chained = chain.links.map(\.sequence)
        let leftovers = survey.files.filter { !chained.contains($0.sequence) }
        let orphans = names.filter { name in
            switch name {
            case .segment, .head: false
            case .snapshot(let group, let index): live[group]?.state.keptSnapshotIndex != index
            case .partialSnapshot, .suspect: true
            }
        }
        report.discarded = leftovers.map(\.name) + orphans

        var generator = SeededGenerator(seed: seed)
        let start = WriteAheadLog.Start(
            walID: chain.walID == 0 ? max(1, generator.next()) : chain.walID,
            groups: live, mayHaveLostGroups: report.mayHaveLostGroups,
            older: chain.links.map { file($0.sequence, $0.byteCount, report) },
            previous: last.map {
                SegmentLink(sequence: $0.sequence, id: $0.header.id, end: replay.end)
            },
            unproven: replay.unproven, nextSequence: lastSequence + 1,
            nextBatchNumber: (replay.lastHeader?.number ?? 0) + 1,
            leftoverSegments: leftovers.map { file($0.sequence, $0.byteCount, report) },
            supersededFiles: orphans)
        return WriteAheadLog.Recovery(
            wal: WriteAheadLog(
                start, settings: settings, bootID: bootID, generator: generator, now: now),
            groups: recovered, report: report, mayHaveLostGroups: report.mayHaveLostGroups,
            wasCleanStop: replay.endsWithCleanStop, mayLackLastWrite: replay.mayLackLastWrite)
    }

    /// Why the group, as it was read, can't be trusted.
    private func reasonToQuarantine(_ group: GroupID, _ found: Replay.Group) -> Quarantine? {
        // The corruption comes first if it may hide that another replica took the place of a quarantined one.
        let corruption = found.doubt ?? chain.lost.first
        if let reason = found.state.quarantine ?? corruption {
            return found.mayBeAnother ? corruption ?? reason : reason
        }
        if let missing = found.log.missing {
            return found.gap
                ?? Quarantine(
                    what: "entries \(missing.lowerBound)…\(missing.upperBound) are in no segment")
        }
        // A child's first state is in its parent's log, where the host looks for it.
        guard let snapshot = found.state.snapshot, !group.isChild else { return nil }
        let file = WALFile.snapshot(group, snapshot.index)
        return names.contains(file) ? nil : Quarantine(file: file, what: "the snapshot is gone")
    }

    private func file(
        _ sequence: UInt64, _ byteCount: Int, _ report: RecoveryReport
    ) -> WriteAheadLog.SegmentFile {
        let isCorrupt =
            report.corruptions.contains { $0.file == .segment(sequence) }
            || survey.files.contains { $0.sequence == sequence && $0.corruption != nil }
        return WriteAheadLog.SegmentFile(
            sequence: sequence, byteCount: byteCount,
            isReusable: !isCorrupt && !trimmed.contains(.segment(sequence)))
    }
}

extension RecoveredGroup {
    fileprivate init(
        _ group: GroupID, _ state: GroupState, entries: [LogEntry], deferred: DeferredPayloads
    ) {
        self.init(
            group: group, replica: state.replica,
            initialConfiguration: state.initialConfiguration, hardState: state.hardState,
            snapshot: state.snapshot, entries: entries, deferred: deferred, clock: state.clock,
            isAmnesiac: state.isAmnesiac, mayLackPeriodicEntries: state.mayLackPeriodicEntries,
            quarantine: state.quarantine)
    }
}

/// A replica as the WAL has it at start-up.
package struct RecoveredGroup: Equatable, Sendable {
    package let group: GroupID
    /// ``ReplicaID/unknown`` when the record that made the group is corrupt.
    package let replica: ReplicaID
    package let initialConfiguration: Configuration
    package let hardState: HardState
    /// The file ``WALFile/snapshot(_:_:)`` of this index is there, unless the group has come from a split.
    package let snapshot: SnapshotMetadata?
    /// Without gaps, from the one after the snapshot on.
    package let entries: [LogEntry]
    /// The first of ``entries``, which may lack their payloads.
    package let deferred: DeferredPayloads
    package let clock: PersistedClock?
    /// Whether the replica may have lost what it promised, and has not caught up since (docs/decisions/0004).
    package let isAmnesiac: Bool
    /// The same if only periodic entries can be missing.
    package let mayLackPeriodicEntries: Bool
    /// When set, nothing but the ids counts, and there are no entries: the replica may have promised what
    /// is not here. It stays so at every start until ``WALRecord/groupRemoved(_:)``.
    package let quarantine: Quarantine?
}

extension ReplicaID {
    /// Stands for the id of a replica whose first record is corrupt.
    package static let unknown = ReplicaID(0)
}
