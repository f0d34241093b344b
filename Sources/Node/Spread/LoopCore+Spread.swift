import Commands
import Forwarding
import NodeProtocol
import Primitives
import RESP
import Replication
import ScatterGather
import Sessions
import ShardState
import Telemetry
import Topology

/// Performs the decisions of ``KeyGate`` and ``KeyBorrower``. Needed only if ``ClusterView/hasHadRules``.
extension LoopCore {
    /// - Returns: `nil` if the request may proceed under `terms`; ``leaveGate(_:of:on:)`` then follows.
    @inline(never)
    mutating func enterGate(
        _ request: borrowing Request, _ row: Int, at location: KeyLocation, on shard: ShardIndex,
        for requester: Requester,
        terms: inout WriteTerms, now: Moment
    ) -> Disposition? {
        let (session, group) = (requester.session, replicas.shards[shard].group)
        // It would borrow its keys again and again until the pause ends.
        if replicas.writeGate.isPaused
            && replicas.isStoppedByGate(request, row, on: shard, services)
            || keyGate.fences.holds(shard) && isFenced(row, in: location.database)
        {
            keyGate.endWant(of: session, &borrower)
            return .wait(.backlog(group))
        }
        let disposition: Disposition
        switch keyGate.verdict(
            on: request, row, at: location, on: shard, for: requester, &borrower, now: now.boot,
            replicas, services)
        {
        case .admit(let admitted):
            terms = admitted
            if admitted.hasBorrowedKey { meterRequest(of: session, on: shard) }
            return nil
        case .admitRemainder(let remainder, let terms):
            meterRequest(of: session, on: shard)
            return execute(
                remainder: remainder, row, at: location, on: shard, terms: terms, for: requester,
                now: now)
        case .giveWay: return .wait(.backlog(group))
        case .wait:
            let patience =
                services.leaderPatience(of: session)
                + keyGate.extraPatienceMilliseconds(on: shard, now: now.boot)
            guard keyGate.waitedMilliseconds(session, now: now.boot) >= patience,
                !services.stalls.isRecovering(now: now.boot)
            else {
                return .wait(.backlog(group))
            }
            if refuseForwarded(requester) {
                keyGate.endWait(of: session, isResent: true)
                return .accepted
            }
            disposition = services.refuse(requester, .clusterDown)
        // A restore chooses the slot again.
        case .detour where services.executor.table.commands[row].sessionCommand == .backupWrite:
            disposition = services.refuse(requester, .outOfCustody)
        case .detour:
            replicas.add(
                .notDone(services.connections.reserveReply(for: requester), isDetour: true))
            keyGate.endWait(of: session)
            return .accepted
        case .refuse(let error):
            // A plain command then runs slot by slot.
            if error == .loanTooLarge,
                !MultiKeyCommand.isWrapped(in: request, row, of: session, services)
            {
                meterLargeRequest(request, row, on: shard)
            }
            disposition = services.refuse(requester, error)
        case .acknowledge: disposition = services.acknowledge(requester)
        }
        leaveGate(disposition, of: session, on: shard)
        return disposition
    }

    private func isFenced(_ row: Int, in database: DatabaseID) -> Bool {
        let command = services.executor.table.rows[row]
        return database == SpreadRules.database && command.kind(onOneShard: true).isWrite
            && command.loanStep == nil
    }

    @inline(never)
    mutating func leaveGate(
        _ disposition: Disposition?, of session: SessionIndex, on shard: ShardIndex
    ) {
        switch disposition {
        case .wait?, nil: return
        case .accepted?, .acceptedThenWait?:
            keyGate.noteAdmitted(of: session, on: shard, &borrower, replicas, services)
        case .executed?, .executedThenWait?, .refused?, .close?: break
        }
        keyGate.endWait(of: session)
        if shard == replicas.shard(of: SpreadRules.homeSlot) {
            keyGate.endWant(of: session, &borrower)
        }
    }

    private mutating func execute(
        remainder: [UInt8], _ row: Int, at location: KeyLocation, on shard: ShardIndex,
        terms: WriteTerms, for requester: Requester, now: Moment
    ) -> Disposition {
        var frame = RequestFrame()
        guard services.executor.parseKept(remainder.span, into: &frame) == row else {
            preconditionFailure("the remainder of a transaction can't be read")
        }
        let request = Request(bytes: remainder.span, frame: frame)
        let input = Swift.exchange(&services.longInput, with: remainder)
        let disposition =
            services.executor.table.rows[row].kind.isWrite
            ? replicas.write(
                request, row, at: location, on: shard, terms: terms, for: requester, now: now,
                using: &services)
            : replicas.read(
                behindReplies: request, row, at: location, on: shard, for: requester, now: now,
                using: &services)
        services.longInput = input
        leaveGate(disposition, of: requester.session, on: shard)
        return disposition ?? waitForLeader(replicas.shards[shard].group, for: requester, now: now)
    }

    /// Whether retrying the session's request now would only parse it again.
    func isParkedAtGate(_ session: SessionIndex, now: Instant) -> Bool {
        borrower?.wants.isParked(session, now: now) == true || keyGate.hasPlanned(session, now: now)
    }

    private mutating func meterRequest(of session: SessionIndex, on shard: ShardIndex) {
        guard let want = borrower?.wants.takeToMeter(session) else { return }
        let home = replicas.shards[shard].ownedMachine
        services.executor.spreadMeter.noteRequest(
            borrowing: want.keys, on: home, shipping: want.plan?.parts.map(\.keys) ?? [],
            by: home.spreadRules)
    }

    /// Counts a refusal for size, whose error names no rule.
    private mutating func meterLargeRequest(
        _ request: borrowing Request, _ row: Int, on shard: ShardIndex
    ) {
        let machine = replicas.shards[shard].ownedMachine
        let keys = KeyOwnership(request, row: row, at: nil, on: machine, services.executor)
            .otherKeys
        services.executor.spreadMeter.note(.loanTooLarge, of: keys, by: machine.spreadRules)
    }

    @inline(never)
    mutating func watchMove(now: Instant) { reporter.moveWatch.observe(borrower?.mover, now: now) }

    /// Sends the next steps of loans and moves, and returns whether there were any.
    @inline(never)
    mutating func advanceLoans(now: Moment) -> Bool {
        keyGate.sweep(now: now.boot, replicas, services)
        if !readPlans.isEmpty { readPlans.removeOld(now: now.boot) }
        advanceBorrower(now: now)
        keyGate.keepBorrowers(in: borrower?.wants)
        for (requests, slot, call) in borrower?.takeCalls() ?? [] {
            let location = KeyLocation(slot: slot, database: SpreadRules.database)
            courier.send(requests, to: location, call, &services)
        }
        return perform(courier.takeWork(), now: now)
    }

    /// Returns whether there were requests.
    mutating func perform(_ work: CourierWork, now: Moment) -> Bool {
        close(carriers: work.spent)
        for (carrier, isNew) in work.unsent where isNew { forwarding.open(carrier) }
        for (carrier, _) in work.unsent { useInput(of: carrier, now: now) }
        return !work.unsent.isEmpty
    }

    private mutating func advanceBorrower(now: Moment) {
        let shard = replicas.shard(of: SpreadRules.homeSlot)
        replicas.views.isPolling = true
        let view = shard.map { replicas.view(of: $0, now: now) }
        replicas.views.isPolling = false
        if borrower != nil,
            view?.isLeader != true || borrower?.term != view?.term || borrower?.isExhausted == true
        {
            borrower = nil
            courier.abandonCalls()
        }
        guard let shard, let view, view.isLeader, replicas.shards[shard].appliedTerm == view.term,
            let machine = replicas.shards[shard].machine, machine.checksOwnership
        else { return }
        let home = KeyBorrower.Home(
            rules: machine.spreadRules, slots: machine.slots, decisions: machine.ledger.decisions,
            time: view.present,
            sliceWork: machine.featureVersion >= FeatureVersion.slicedLoans
                && services.cluster.metadata.featureVersion >= FeatureVersion.slicedLoans
                ? services.settings.loanSliceWork : 0...0,
            isPaused: replicas.writeGate.isPaused,
            requiresReplicas: replicas.writeGate.followerCount > 0, fault: services.settings.fault)
        if borrower == nil { borrower = KeyBorrower(term: view.term, home) }
        Self.advance(&borrower, home, courier, now: now, &replicas, services)
    }

    private static func advance(
        _ borrower: inout KeyBorrower?, _ home: KeyBorrower.Home,
        _ courier: borrowing KeyBorrower.Courier, now: Moment,
        _ replicas: inout Replicas, _ services: borrowing LoopServices
    ) {
        borrower?.advance(home, services.cluster, unanswered: courier.tags, now: now.boot) { slot in
            guard let group = services.cluster.metadata.shard(of: slot) else { return false }
            return replicas.target(
                of: group, hostedAs: replicas.shard(of: slot), now: now, services) != nil
        }
    }

    @inline(never)
    mutating func receiveLoanReplies(of carrier: SessionIndex, now: Moment) {
        guard let (call, answers) = courier.takeAnswers(of: carrier, &services),
            let shard = replicas.shard(of: SpreadRules.homeSlot)
        else { return }
        let time = replicas.shards[shard].stamp(now: now)
        borrower?.receive(
            answers, to: call, time: time,
            decisions: replicas.shards[shard].machine?.ledger.decisions, now: now.boot)
    }
}
