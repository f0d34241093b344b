import Commands
import Keyspace
import Primitives
import RESP

/// Commands without keys that concern whole databases, such as `DBSIZE` and `SCAN`, `WAIT` and `INFO`; `SCRIPT` and
/// `FUNCTION`; and what a backup needs (`BACKUP.…`).
extension LoopCore {
    // MARK: On the cluster listener: the shards that this node leads

    /// Runs a command that concerns all of the node's shards. It follows what the connection asked
    /// for before, and what the connection asks for next follows it.
    mutating func runOverNode(
        _ command: SessionCommand, _ request: borrowing Request, from index: SessionIndex,
        now: Moment
    ) -> Disposition {
        guard services.connections[index].hasNoPendingReplies else {
            return .wait(.replies)
        }
        do throws(CommandError) {
            switch command {
            case .wait:
                return run(.replicas(try replicaWish(request, of: index)), for: index, now: now)
            case .flushall, .flushdb:
                try DatabaseCommands.checkFlushMode(request)
                return run(.flush, for: index, now: now)
            case .info:
                let wish = InfoWish(
                    request,
                    isStandaloneClient: services.connections[index].isStandaloneClient,
                    database: services.connections[index].database, now: now)
                return run(.report(wish), for: index, now: now)
            case .scan:
                let scan = try ScanRequest(parsing: request)
                return walk(
                    .scan, from: scan.cursor, filter: scan.filter, keyCount: scan.count, for: index,
                    now: now)
            case .keys:
                let filter = ScanFilter(pattern: try GlobPattern(argument: request[1]))
                return walk(.keys, filter: filter, for: index, now: now)
            case .randomkey:
                let generator = SeededGenerator(seed: services.generator.next())
                return walk(
                    .randomKey(generator, drawnFrom: 0), filter: ScanFilter(pattern: nil),
                    for: index, now: now)
            default: return run(.keyCount, for: index, now: now)
            }
        } catch {
            return services.refuse(Requester(index), error)
        }
    }

    private func replicaWish(
        _ request: borrowing Request, of index: SessionIndex
    ) throws(CommandError) -> ReplicaWish {
        guard let count = integer(request[1]) else { throw .notInteger }
        guard let milliseconds = integer(request[2]) else {
            throw CommandError("ERR timeout is not an integer or out of range")
        }
        guard milliseconds >= 0 else { throw CommandError("ERR timeout is negative") }
        return ReplicaWish(
            connection: key(of: index),
            groups: groupsWrittenOnOtherLoops(by: index),
            count: count, milliseconds: milliseconds, limit: followerLimit(of: index))
    }

    /// Answers a `WAIT` in a transaction, which doesn't wait: with how many followers certainly have what the
    /// connection wrote before. A majority has each write that was acknowledged.
    mutating func answerWait(
        _ request: borrowing Request, _ index: SessionIndex
    ) throws(CommandError) {
        _ = try replicaWish(request, of: index)
        let least = services.cluster.directory.shards.values.map { $0.replicas.count / 2 }.min()
        services.connections.writer.integer(
            services.connections[index].hasNoPendingReplies ? least ?? 0 : 0)
    }

    /// The shards that other loops of this node have written to for a client of the cluster listener.
    private func groupsWrittenOnOtherLoops(by index: SessionIndex) -> [GroupID] {
        let session = services.connections[index]
        guard session.usesForwarding, !session.isStandaloneClient else { return [] }
        return forwarding.groupsWrittenElsewhere(by: index)
    }

    /// How many followers certainly have what a standalone client wrote through other loops and nodes: each
    /// write that was acknowledged is committed, so a majority has it.
    private func followerLimit(of index: SessionIndex) -> Int64 {
        guard services.connections[index].isStandaloneClient else { return .max }
        return forwarding.groupsWrittenElsewhere(by: index).reduce(.max) { limit, group in
            let voterCount = services.cluster.directory.shards[group]?.replicas.count ?? 1
            return min(limit, Int64(voterCount / 2))
        }
    }

    // MARK: On the plain listener: all shards

    /// Does a command without keys that concerns the whole database, or all databases, and of which each
    /// shard does its part.
    mutating func runOverCluster(
        _ command: SessionCommand, _ request: borrowing Request, row: Int, from index: SessionIndex,
        now: Moment
    ) -> Disposition {
        guard services.connections[index].hasNoPendingReplies else {
            return .wait(.replies)
        }
        var words: [[UInt8]] = []
        for position in 0..<request.count { words.append(request.copy(position)) }
        var locations: [KeyLocation] = []
        let rule: Split.Rule
        do throws(CommandError) {
            switch command {
            case .flushall:
                try DatabaseCommands.checkFlushMode(request)
                locations = numberedLocations
                if services.cluster.plainDatabaseZero.isSharded { locations += shardLocations }
                words[0] = Array("FLUSHDB".utf8)
                rule = .allOK
            case .flushdb:
                try DatabaseCommands.checkFlushMode(request)
                locations = shardLocations
                rule = .allOK
            case .scan:
                let slot = try ScanRequest(parsing: request).cursor.slot
                locations = [KeyLocation(slot: slot, database: .sharded)]
                rule = .page(range(of: slot))
            case .keys:
                locations = shardLocations
                rule = .concatenation
            case .randomkey:
                locations = shardLocations
                rule = .oneOf(SeededGenerator(seed: services.generator.next()))
            default:
                locations = shardLocations
                rule = .sum
            }
        } catch {
            return services.refuse(Requester(index), error)
        }
        // Until the shards are known there is none to ask.
        guard !locations.isEmpty else {
            return waitForLeader(.directory, for: Requester(index), now: now)
        }
        let subrequests = locations.flatMap { location in
            let subrequest = Subrequest(location: location, words: words)
            guard case .oneOf = rule else { return [subrequest] }
            return [Subrequest(location: location, words: [Array("DBSIZE".utf8)]), subrequest]
        }
        return split(subrequests, rule, row: row, for: index, now: now)
    }

    /// Where each of the databases 0 to 15 is.
    private var numberedLocations: [KeyLocation] {
        (0..<DatabaseID.wholeCount).compactMap { number in
            DatabaseID.whole(number).slot.map {
                KeyLocation(slot: $0, database: .whole(number))
            }
        }
    }

    /// A slot of each shard of the sharded keyspace.
    var shardLocations: [KeyLocation] {
        services.cluster.directory.shards.keys.compactMap { group in
            services.cluster.directory.slots(of: group).first.map {
                KeyLocation(slot: SlotID($0.lowerBound), database: .sharded)
            }
        }
    }

    /// The range of slots around `slot` that its shard has.
    private func range(of slot: SlotID) -> ClosedRange<SlotID> {
        guard let group = services.cluster.directory.shard(of: slot),
            let range = services.cluster.directory.slots(of: group).first(where: {
                $0.contains(slot.rawValue)
            })
        else { return slot...slot }
        return SlotID(range.lowerBound)...SlotID(range.upperBound)
    }

    // MARK: Scripts

    /// `SCRIPT` and `FUNCTION`, which shards do (``StorePlan``).
    mutating func scripts(
        _ request: borrowing Request, row: Int, for requester: Requester, now: Moment
    ) -> Disposition {
        let (index, command) = (requester.session, services.executor.table.commands[row])
        guard services.connections[index].hasNoPendingReplies else { return .wait(.replies) }
        do throws(CommandError) {
            guard services.cluster.directory.level >= ApplyLevel.scripts else {
                let answer = try StorePlan.answerWithoutFunctions(request, command)
                let reply = services.connections.beginReply(to: requester)
                services.connections.writer.write(answer)
                services.endReply(reply)
                return .executed
            }
            let slots = shardLocations.map(\.slot)
            guard !slots.isEmpty else { return waitForLeader(.directory, for: requester, now: now) }
            let own = services.connections[index].database.slot
            let asked =
                services.connections[index].isStandaloneClient ? nil : services.settings.nodeID
            switch try StorePlan(request, command, slots: slots, own: own, asked: asked) {
            case .one(let part):
                return split([Subrequest(part)], .same, row: row, for: index, now: now)
            case .steps(let step): return take(step, row: row, for: index, now: now)
            }
        } catch {
            return services.refuse(requester, error)
        }
    }

    // MARK: Backups

    /// Answers what holds for the whole cluster and is in no shard.
    mutating func describeForBackup() {
        let directory = services.cluster.directory
        services.connections.writer.array(4)
        services.connections.writer.bulk(directory.name)
        services.connections.writer.bulk("\(directory.clusterID)")
        services.connections.writer.integer(services.settings.limits.writeByteCount)
        services.connections.writer.array(directory.parameters.count * 2 + 2)
        services.connections.writer.bulk(DatabaseID.kindSetting)
        services.connections.writer.bulk(directory.plainDatabaseZero.kindName)
        for (name, value) in directory.parameters {
            services.connections.writer.bulk(name)
            services.connections.writer.bulk(value)
        }
    }

    /// Does what a client asks of one shard to back it up or to restore it.
    mutating func backUp(
        _ command: SessionCommand, _ request: borrowing Request, row: Int, for requester: Requester,
        now: Moment
    ) -> Disposition {
        guard !services.connections[requester.session].isStandaloneClient else {
            return services.refuse(
                requester, CommandError("ERR backups go through the cluster listener"))
        }
        let location: KeyLocation
        do throws(CommandError) {
            location = try backupLocation(command, request)
        } catch {
            return services.refuse(requester, error)
        }
        guard let shard = replicas.shard(of: location.slot) else {
            return sendElsewhere(
                request, row, isWrite: command == .backupWrite, at: location,
                isForLeader: command != .backupRead, for: requester, now: now)
        }
        if command == .backupRead {
            guard let index = integer(request[2]).flatMap(UInt64.init(exactly:)),
                let offset = integer(request[3]).flatMap(Int.init(exactly:)), offset >= 0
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
            return replicas.write(
                request, row, at: location, on: shard, for: requester, now: now, using: &services)
                ?? waitForLeader(group, for: requester, now: now)
        }
        // A leader that doesn't know yet of the next one may lack what that one has acknowledged.
        let arrival = services.connections.arrival(
            requester.session, waitingFor: .leader(group), now: now)
        guard replicas.isReadable(shard, since: arrival, now: now, using: &services) else {
            return waitForLeader(group, for: requester, now: now)
        }
        let reply = services.connections.beginReply(to: requester)
        services.connections.writer.array(5)
        services.connections.writer.integer(Int(group.rawValue))
        services.connections.writer.integer(
            Int(clamping: replicas.lastSeenIndex(of: shard).rawValue))
        services.connections.writer.integer(
            Int(max(replicas.shards[shard].appliedStamp, view.present)))
        services.connections.writer.integer(replicas.shards[shard].machine.shownKeyCount)
        let ranges = services.cluster.directory.slots(of: group)
        services.connections.writer.array(ranges.count * 2)
        for range in ranges {
            services.connections.writer.integer(Int(range.lowerBound))
            services.connections.writer.integer(Int(range.upperBound))
        }
        services.endReply(reply)
        return .executed
    }

    private func backupLocation(
        _ command: SessionCommand, _ request: borrowing Request
    ) throws(CommandError) -> KeyLocation {
        if command == .backupWrite {
            let database = try BackupCommands.database(request[1])
            return KeyLocation(
                slot: database.slot ?? SlotID(key: request[2]), database: database)
        }
        guard let number = integer(request[1]).flatMap(UInt16.init(exactly:)),
            number < SlotID.count
        else { throw CommandError("ERR Invalid slot") }
        return KeyLocation(sharded: SlotID(number))
    }
}
