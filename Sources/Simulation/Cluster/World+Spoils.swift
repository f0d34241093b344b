import NodeProtocol
import Primitives

/// Changes the state of a replica without its knowledge, as a flipped bit in memory would. It adds a key
/// that no client asks for, so that no reply is wrong until the replicas' comparison finds it.
extension World {
    static let spoiltKey = Array("spoilt behind the replica's back".utf8)

    /// Spoils the state of a random replica.
    func spoilSomeReplica() {
        guard mayLose,
            let (node, loop, spoilt) = someReplica(where: {
                $0.group != .metadata && $0.isReady
            })
        else { return }
        loss = .spoilt(spoilt.replica, of: spoilt.group)
        spoiltGroups.append(spoilt.group)
        marks[.spoiltReplicas] += 1
        trace.record(
            .fault, at: now, host: node,
            text: "the state of replica \(spoilt.replica) of group \(spoilt.group) is spoilt")
        withLoop(life(of: node), loop) { core, _ in
            core.spoil(Self.spoiltKey, of: spoilt.group)
        }
    }

    /// What all replicas must agree on in the end. Spoiling also leaves a trace in the record of removed keys, which no repair needs to erase.
    func finalHash(of group: GroupID, on host: LoopHost) -> UInt64? {
        guard spoiltGroups.contains(group) else { return host.core.stateHash(of: group) }
        let isHeld = host.core.holds(Self.spoiltKey, in: group) == true
        return host.core.stateHash(of: group, without: Self.spoiltKey).map { isHeld ? ~$0 : $0 }
    }

    /// Whether all replicas of a group are up, and the spoilt one was copied again, or has lost the added
    /// key by a restart from its log or by a flush.
    ///
    /// A spoilt leader may have sent a snapshot to one of the others before it was found. Then these two
    /// were the majority, and the third replica was copied from them: all have the key.
    func isSpoilOver(of group: GroupID) -> Bool {
        guard let shard = metadata.shards[group], !shard.isMoving else { return false }
        var holders = 0
        var shown = 0
        for node in nodes {
            for host in node.process?.loops ?? [] {
                guard
                    let found = host.core.inspect().first(where: { $0.group == group }),
                    found.isReady, shard.names(found.replica),
                    let isHeld = host.core.holds(Self.spoiltKey, in: group)
                else { continue }
                shown += 1
                holders += isHeld ? 1 : 0
            }
        }
        return shown == shard.replicas.count && (holders == 0 || holders == shown)
    }

    /// A replica of a group of which none was spoilt must not be found to differ.
    func checkDifferences(_ replicas: [QuarantinedReplica], _ node: Int) {
        for replica in replicas
        where replica.reason.contains(QuarantinedReplica.divergence)
            && !spoiltGroups.contains(replica.group)
        {
            // The comparison may find a learner with lost entries before its next leader does.
            let member = nodes[node].lastID.map { Member(replica: replica.replica, node: $0) }
            if replica.group == .metadata, let member,
                commits.mayHoldLostEntries(.metadata, member)
            {
                continue
            }
            violate("node \(node + 1), group \(replica.group): \(replica.reason)")
        }
    }

    /// If replicas were found to differ although none was spoilt, they or the comparison have a defect.
    func checkDifferences() {
        // A learner that keeps lost entries takes reports on the ones in their place for differences. No replica is given up for it.
        guard marks[.spoiltReplicas] == 0, allowedLosses.isEmpty, marks[.stateDifferences] > 0
        else {
            return
        }
        violate("\(marks[.stateDifferences]) replicas were found to differ from the majority")
    }
}
