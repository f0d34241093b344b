import Replication
import Commands
import NodeProtocol
import Primitives
import RESP
import Sessions
import ShardState
import Topology

/// `BACKUP.…` and `SPREAD.CHECK`, which command-line tools send to the cluster port.
extension LoopCore {
    /// Answers what holds for the whole cluster and is in no shard.
    mutating func describeForBackup() {
        let metadata = services.cluster.metadata
        services.connections.writer.array(4)
        services.connections.writer.bulk(metadata.name)
        services.connections.writer.bulk("\(metadata.clusterID)")
        services.connections.writer.integer(services.settings.limits.writeByteCount)
        let texts = metadata.backupParameters
        services.connections.writer.array(texts.count)
        for text in texts { services.connections.writer.bulk(text) }
    }

    func recordBackup(_ request: borrowing Request, from index: SessionIndex, now: Moment)
        throws(CommandError) -> ServerAction
    {
        guard services.connections[index].hasNoPendingReplies else { return .done(.wait(.replies)) }
        guard let time = request.integer(1) else { throw .notInteger }
        try BackupRecord.check(time, now: now.wallMilliseconds)
        return .changeMetadata(.parameters([ParameterValue(BackupRecord.key, "\(time)")]))
    }

    /// Does what a client asks of one shard to back it up or to restore it.
    mutating func backUp(
        _ command: SessionCommand, _ request: borrowing Request, row: Int, for requester: Requester,
        now: Moment
    ) -> Disposition {
        let isExporting = services.connections[requester.session].client?.isExporting == true
        guard isExporting || !services.connections[requester.session].isStandaloneClient else {
            return services.refuse(
                requester, CommandError("ERR backups go through the cluster listener"))
        }
        let location: KeyLocation
        do throws(CommandError) {
            location = try backupLocation(command, request)
        } catch {
            return services.refuse(requester, error)
        }
        if isExporting,
            replicas.shard(of: location.slot).map({ replicas.view(of: $0, now: now).isLeader })
                != true
        {
            return send(request, row, isWrite: false, at: location, for: requester, now: now)
        }
        guard let shard = replicas.shard(of: location.slot) else {
            return sendElsewhere(
                request, row, isWrite: command == .backupWrite, at: location,
                isForLeader: command != .backupRead, for: requester, now: now)
        }
        if command == .backupRead {
            guard let index = request.integer(2).flatMap(UInt64.init(exactly:)),
                let offset = request.integer(3).flatMap(Int.init(exactly:)), offset >= 0
            else { return services.refuse(requester, .notInteger) }
            return replicas.readSnapshot(
                of: shard, LogIndex(index), offset: offset, for: requester, now: now,
                using: &services)
        }
        let group = replicas.shards[shard].group
        let view = replicas.view(of: shard, now: now)
        guard view.isLeader else {
            return redirect(slot: location.slot, group: group, for: requester, now: now)
        }
        if view.isHalted {
            return services.refuse(requester, replicas.haltError(of: shard, using: services))
        }
        if command == .backupWrite {
            var terms = WriteTerms()
            let isGated = services.cluster.hasHadRules && replicas.shards[shard].offload == nil
            if isGated,
                let disposition = enterGate(
                    request, row, at: location, on: shard, for: requester, terms: &terms, now: now)
            {
                return disposition
            }
            let disposition = replicas.write(
                request, row, at: location, on: shard, terms: terms, for: requester, now: now,
                using: &services)
            if isGated { leaveGate(disposition, of: requester.session, on: shard) }
            return disposition ?? waitForLeader(group, for: requester, now: now)
        }
        // A leader that doesn't know yet of the next one may lack what that one has acknowledged.
        guard replicas.isCurrent(shard, for: requester.session, now: now, services) else {
            let wait =
                replicas.shards[shard].offload == nil
                ? replicas.awaitConfirmation(of: shard, for: requester, now: now, using: &services)
                : nil
            return wait ?? waitForLeader(group, for: requester, now: now)
        }
        if command == .spreadCheck {
            let (machine, mover) = (replicas.shards[shard].ownedMachine, borrower?.mover)
            return services.answer(requester) {
                if request.count > 2 {
                    SpreadCommand.probe(
                        request, machine, at: location.slot, into: &$0.connections.writer)
                } else {
                    SpreadCommand.check(
                        machine, at: location.slot, mover, term: view.term,
                        into: &$0.connections.writer)
                }
            }
        }
        do throws(CommandError) {
            if request.count > 2, try !take(BackupCutStep(request), on: shard, now: now) {
                return services.answer(requester) { $0.connections.writer.null() }
            }
        } catch {
            return services.refuse(requester, error)
        }
        return describe(shard, present: view.present, to: requester)
    }

    /// Answers `BACKUP.SHARD`.
    private mutating func describe(_ shard: ShardIndex, present: Int64, to requester: Requester)
        -> Disposition
    {
        let (machine, group) = (replicas.shards[shard].ownedMachine, replicas.shards[shard].group)
        let token =
            machine.checksOwnership ? [machine.spreadRules.version, machine.ledger.takenCount] : []
        var correction: [UInt8] = []
        if machine.clockCorrection != .none { machine.clockCorrection.encode(into: &correction) }
        let reply = services.connections.beginReply(to: requester)
        services.connections.writer.array(5 + token.count + (correction.isEmpty ? 0 : 1))
        services.connections.writer.integer(Int(group.rawValue))
        services.connections.writer.integer(
            Int(clamping: replicas.lastSeenIndex(of: shard).rawValue))
        services.connections.writer.integer(
            Int(max(replicas.shards[shard].appliedStamp, present)))
        services.connections.writer.integer(replicas.shards[shard].ownedMachine.shownKeyCount)
        let ranges = replicas.shards[shard].slots.ranges.map(\.slots)
        services.connections.writer.array(ranges.count * 2)
        for range in ranges {
            services.connections.writer.integer(Int(range.lowerBound))
            services.connections.writer.integer(Int(range.upperBound))
        }
        for number in token { services.connections.writer.integer(Int(clamping: number)) }
        if !correction.isEmpty { services.connections.writer.bulk(correction) }
        services.endReply(reply)
        return .executed
    }

    /// - Returns: `false` if the client must ask again.
    private mutating func take(_ step: BackupCutStep, on shard: ShardIndex, now: Moment)
        throws(CommandError) -> Bool
    {
        let machine = replicas.shards[shard].ownedMachine
        switch step {
        case .prepare: return replicas.prepareToPin(shard, now: now, using: services)
        case .hold(let holder, let milliseconds):
            guard machine.isHome, machine.checksOwnership else {
                throw CommandError("ERR HOLD is for slot 0 of a cluster with spread rules")
            }
            let request = KeyLoanRequest(.hold, id: UInt64(holder), number: UInt64(milliseconds))
            let isHeld = borrower?.holdWithRules(request, now: now.boot) == true
            return milliseconds == 0 || isHeld && machine.ledger.isEmpty
        case .pin(let owner, let version):
            guard machine.spreadRules.version >= version else { return false }
            return replicas.pinSnapshot(of: shard, for: owner, now: now, using: &services)
        }
    }

    private func backupLocation(
        _ command: SessionCommand, _ request: borrowing Request
    ) throws(CommandError) -> KeyLocation {
        if command == .backupWrite {
            let database = try BackupCommands.database(request[1])
            return KeyLocation(
                slot: services.cluster.slot(of: request[2], in: database), database: database)
        }
        guard let number = request.integer(1).flatMap(UInt16.init(exactly:)),
            number < SlotID.count
        else { throw CommandError("ERR Invalid slot") }
        return KeyLocation(sharded: SlotID(number))
    }
}
