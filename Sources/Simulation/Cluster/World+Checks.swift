import Consensus
import Journal
import Node
import NodeProtocol
import Primitives
import Sessions
import Workloads

/// Who leads a group, by the latest report.
struct KnownLeader: Sendable {
    var term: Term
    var node: Int
}

extension World {
    /// Looks at what a loop core did in its turn.
    func check(_ host: LoopHost, _ life: NodeLife) {
        guard isJudged, let process = process(life) else { return }
        for place in 0..<host.core.placeCount {
            // Nothing can have become wrong where nothing has moved.
            let progress = host.core.progress(at: place)
            if place == host.judged.count { host.judged.append(nil) }
            guard progress != host.judged[place] else { continue }
            let isNew = host.judged[place] == nil
            host.judged[place] = progress
            if let shown = host.core.inspect(at: place) {
                if isNew { noteNew(shown) }
                check(shown, of: process.nodeID, life.node)
            }
            if let invariant = host.core.brokenInvariant(at: place) {
                violate("node \(life.node + 1) breaks an invariant: \(invariant)")
            }
        }
        // These walk all sessions, and a violation lasts: a forgotten session stays forgotten.
        host.checkCount += 1
        if host.checkCount % 4 == 0, let invariant = host.core.brokenInvariant {
            violate("node \(life.node + 1) breaks an invariant: \(invariant)")
        }
        var touched: [GroupID] = []
        for entry in host.core.takeApplied() where !isInDoubt(entry.group, on: life.node) {
            if let fault = canonical.applied(
                group: entry.group, index: entry.index, hash: entry.hash, node: life.node)
            {
                violate(fault)
            }
            if let time = entry.correctedTime {
                marks[.clockCorrections] += 1
                trace.show("shard \(entry.group) is corrected to \(time) ms", at: now)
                corrections.note(wallTime: time, at: entry.index, of: entry.group, now: now)
                mixed?.note(corrections)
            }
            if entry.index.rawValue % 16 == 0 { touched.append(entry.group) }
        }
        for group in touched { compareState(of: group, host, life.node) }
        checkMemory(of: process, host, on: life.node)
    }

    /// Whether a replica may keep entries that all voters have lost in a power cut, until its next leader tells it. Its state
    /// is compared with the others' again once it has followed that leader, and at the end.
    private func isInDoubt(_ group: GroupID, on node: Int) -> Bool {
        guard !allowedLosses.isEmpty, let process = nodes[node].process else { return false }
        return process.loops.contains { host in
            host.core.inspect().contains { shown in
                // In the metadata, what was lost may have changed who votes.
                shown.group == group
                    && (group == .metadata
                        ? plan.nodeDurability == .periodic
                        : plan.limitsAmnesia || !shown.configuration.hasVote(shown.replica))
                    && commits.mayHoldLostEntries(
                        group, Member(replica: shown.replica, node: process.nodeID))
            }
        }
    }

    private func check(_ shown: GroupInspection, of nodeID: NodeID, _ node: Int) {
        if !shown.isPartlyApplied, !isInDoubt(shown.group, on: node),
            let fault = stamps.shows(
                group: shown.group, index: shown.appliedIndex, stamp: shown.appliedStamp,
                node: node)
        {
            violate(fault)
        }
        if !shown.isEndOfLogKnown {
            violate("the journal of node \(node) forgets that the log of \(shown.group) was cut")
        }
        let member = Member(replica: shown.replica, node: nodeID)
        if let fault = commits.commits(
            shown.group, member, through: shown.commitIndex, term: shown.term)
        {
            violate(fault)
        }
        guard shown.role == .leader else { return }
        if shown.commitIndex > shown.flushedIndex { marks[.commitsAheadOfLog] += 1 }
        // The only voter has sent its first entries to nobody, and needs no other to commit any.
        if shown.configuration.hasOneMember {
            promises.appends(shown.group, member, ownIndex: LogIndex(1), term: shown.term)
        }
        if let fault = promises.leads(
            shown.group, member, term: shown.term, commitIndex: shown.commitIndex)
        {
            violate(fault)
        }
        let leadership = MajorityHistory.Leadership(
            group: shown.group, member: member, term: shown.term,
            configuration: shown.configuration, configurationIndex: shown.configurationIndex,
            commitIndex: shown.commitIndex, durableIndex: shown.durableIndex,
            isAmnesiac: shown.marksVotes)
        if let fault = majorities.leads(leadership) { violate(fault) }
    }

    /// Learns what a node promises by what it sends to another one.
    func hearPromises(in frame: PeerFrame) {
        var reader = RaftMessageReader(frame)
        while let message = reader.next() { hear(message) }
        if reader.unreadableCount > 0 {
            violate("a node sends a frame of bytes that are no messages")
        }
    }

    private func hear(_ message: RaftMessage) {
        let (group, sender, term) = (message.group, message.from, message.term)
        var candidate: ReplicaID?
        switch message.body {
        case .preVote: return
        case .preVoteResponse(let response):
            // A grant bears the term that the election would have.
            if response.isGranted { return }
        case .vote: candidate = sender.replica
        case .voteResponse(let response):
            if response.isGranted {
                majorities.votes(
                    group, sender.replica, for: message.to.replica, term: term,
                    isAmnesiac: response.isAmnesiac)
            }
            // The vote of an amnesiac replica counts only if all agree.
            if response.isGranted, !response.isAmnesiac { candidate = message.to.replica }
        case .append(let append):
            if let own = append.entries.first(where: { $0.term == term }) {
                promises.appends(group, sender, ownIndex: own.index, term: term)
                commits.appends(group, ownIndex: own.index, term: term)
            }
        case .appendAccepted(let match, _):
            majorities.acknowledges(group, sender.replica, match, term: term)
            promises.acknowledges(group, sender, through: match, term: term)
            if let fault = commits.acknowledges(group, sender, through: match, term: term) {
                violate(fault)
            }
        case .appendRejected, .heartbeat, .heartbeatResponse, .timeoutNow: break
        // They promise nothing, so their term need not be durable.
        case .readIndexRequest, .readIndexResponse: return
        }
        if let fault = promises.speaks(group, sender, term: term) { violate(fault) }
        guard let candidate else { return }
        if let fault = promises.votes(group, sender, for: candidate, term: term) {
            violate(fault)
        }
    }

    /// Compares what a restarted process found on its disk with what it had promised.
    func checkPromises(of nodeID: NodeID, _ groups: [RecoveredGroup]) {
        for found in groups {
            if found.quarantine != nil { continue }
            let member = Member(replica: found.replica, node: nodeID)
            if let fault = promises.restarted(
                found.group, member, term: found.hardState.term, vote: found.hardState.vote,
                lastIndex: found.entries.last?.index ?? found.snapshot?.index ?? .zero)
            {
                violate(fault)
            }
        }
    }

    func compareState(of group: GroupID, _ host: LoopHost, _ node: Int) {
        guard let shown = host.core.inspect().first(where: { $0.group == group }), shown.isReady,
            let hash = host.core.stateHash(of: group, without: Self.spoiltKey)
        else { return }
        if let fault = canonical.holds(
            group: group, index: shown.appliedIndex, hash: hash, node: node)
        {
            violate(fault)
        }
    }

    /// Learns from what a loop tells the other cores of its node.
    func hear(_ message: CoreMessage, _ life: NodeLife) {
        switch message {
        case .groupStatus(let reports):
            for report in reports {
                if report.configuration.isJoint { marks[.jointConfigurations] += 1 }
                guard report.isLeader else { continue }
                if let fault = canonical.leads(
                    group: report.group, term: report.term, replica: report.replica,
                    node: life.node)
                {
                    violate(fault)
                }
                if report.term >= leaderStatuses[report.group]?.term ?? .zero {
                    leaderStatuses[report.group] = report
                }
                if let fault = shrinkage(report) { violate(fault) }
                if let known = leaders[report.group], known.term >= report.term { continue }
                trace.record(
                    .leader, at: now, host: life.node, UInt64(report.group.rawValue),
                    report.term.rawValue)
                noteClockLoss(beforeElectionOf: report.group)
                leaders[report.group] = KnownLeader(term: report.term, node: life.node)
                leaderChanges.append((report.group, now))
            }
        case .metadata(let state):
            let (hash, isInDoubt) = (state.stateHash(), isInDoubt(.metadata, on: life.node))
            nodes[life.node].followedMetadata = hash
            if !isInDoubt,
                let fault = metadataHistory.observe(epoch: state.epoch, hash: hash, node: life.node)
            {
                violate(fault)
            }
            if isInDoubt == isMetadataInDoubt ? state.epoch > metadata.epoch : !isInDoubt {
                checkPlacement(from: metadata, to: state)
                checkSlots(from: metadata, to: state)
                noteSpreadRules(from: metadata, to: state)
                (metadata, isMetadataInDoubt) = (state, isInDoubt)
            }
            if state.isFormed {
                marks[.joinedNodes] = max(
                    marks[.joinedNodes], state.nodes.count - state.initialMembers.count)
            }
        case .quarantines(let replicas): checkDifferences(replicas, life.node)
        case .contradiction(let node, let text):
            violate("node \(node) has broken a rule of Raft: \(text)")
        case .replicaDropped(let group, let replica): checkDrop(of: replica, group, on: life.node)
        case .hostMetadata, .currentReplica, .dropReplica, .proposeMetadata, .goOn, .raftDatagram,
            .changeMetadataMembers, .transferLeadership,
            .leaderHints, .absentNodes, .proximity, .loopPorts, .cluster, .standing,
            .continueApplying,
            .continueInBackground,
            .changeMetadata, .vouched, .probationEnded, .usersAreCurrent, .isolation,
            .parametersChanged, .parametersRefused, .clockError,
            .formerPeers,
            .formerMetadata, .condition,
            .activity:
            break
        }
    }

    /// Whether every shard has a leader that is up.
    var isFormed: Bool {
        metadata.isFormed
            && metadata.shards.keys.allSatisfy { group in
                leaders[group].map { nodes[$0.node].process != nil } ?? false
            }
    }

    // MARK: At the end

    /// How the replicas of some group differ. Once all is quiet, it must be `nil`.
    func divergence() -> String? {
        for (group, shard) in metadata.shards {
            if let found = divergence(of: group, on: shard.replicas.map(\.node)) { return found }
        }
        if let found = divergence(of: .metadata, on: metadata.nodes.keys) ?? slotDivergence {
            return found
        }
        let members = nodes.filter { $0.process.map { metadata.nodes[$0.nodeID] != nil } ?? false }
        return members.first { $0.followedMetadata != members[0].followedMetadata }.map {
            "nodes \(members[0].index + 1) and \($0.index + 1) go by different directories"
        }
    }

    /// A shard never has fewer voters than planned, whatever moves.
    private func shrinkage(_ report: GroupStatus) -> String? {
        // In periodic mode shards may have to go on without a lost node.
        guard plan.durability == .sync, !isRecoveryForced, report.isSettled,
            let shard = metadata.shards[report.group],
            report.configuration.voters.count < shard.replicas.count,
            report.term >= leaders[report.group]?.term ?? .zero
        else { return nil }
        return
            "shard \(report.group) has the voters \(report.configuration.voters.map(\.replica)), "
            + "fewer than \(shard.replicas.count)"
    }

    private func divergence(of group: GroupID, on members: [NodeID]) -> String? {
        var seen: [(node: Int, index: LogIndex, hash: UInt64)] = []
        for node in nodes.indices {
            guard let process = nodes[node].process, members.contains(process.nodeID) else {
                continue
            }
            for host in process.loops {
                guard let shown = host.core.inspect().first(where: { $0.group == group }),
                    let hash = finalHash(of: group, on: host)
                else { continue }
                seen.append((node, shown.appliedIndex, hash))
            }
        }
        guard seen.count == members.count, let first = seen.first else {
            return "group \(group) is hosted by nodes \(seen.map { $0.node + 1 }) in the end, of "
                + "\(members.count) members"
        }
        guard let other = seen.first(where: { $0.index != first.index || $0.hash != first.hash })
        else { return nil }
        return "group \(group) did not converge: node \(first.node + 1) is at \(first.index), node "
            + "\(other.node + 1) at \(other.index)"
            + (other.index == first.index ? " with another state" : "")
    }

    /// Judges what the clients saw.
    ///
    /// - Returns: How many partitions' searches were given up.
    func checkHistories() -> Int {
        for fault in workload.faults { violate(fault) }
        for fault in cache?.judge(allowedLosses: allowedLosses) ?? [] { violate(fault) }
        for fault in memoryBound?.faults ?? [] { violate(fault) }
        var bound = plan.expiryBound
        bound.unboundAfter = clockLosses
        bound.correctedAt = corrections.firstTime ?? .max
        let judge = HistoryJudge(bound: bound, settledAt: settledAt)
        let found = judge.judge(workload.partitions.indices, reducedCount: 1) { number in
            var partition = workload.partitions[number]
            if plan.periodicDatabase ?? partition.database == partition.database {
                // A replica that is cut off from a new leader can keep lost writes for any time.
                let isUnbounded = plan.limitsAmnesia && !allowedLosses.isEmpty
                partition.history = isUnbounded ? [] : partition.history.map(weakened)
            }
            partition.forgetTokens(knownFrom: workload.partitions[number].history)
            if trace.observer != nil {
                for entry in partition.history {
                    let undone = entry.revoked.map { ", perhaps undone: \($0.reply)" } ?? ""
                    trace.show("partition \(number): \(entry)\(undone)", at: now)
                }
            }
            return partition
        }
        for violation in found.violations { violate(violation) }
        return found.undecidedCount
    }

    /// An attempt whose effect the durability mode allowed to be lost has an unknown outcome.
    func weakened(_ entry: HistoryEntry) -> HistoryEntry {
        guard entry.isKnown,
            allowedLosses.contains(where: {
                entry.returned >= $0.lowerBound && entry.invoked <= $0.upperBound
            })
        else { return entry }
        var weaker = entry
        weaker.revoke()
        return weaker
    }
}
