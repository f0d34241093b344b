import Commands
import Primitives
import RESP
import Replication
import Sessions
import ShardState
import Topology

/// Decides on the home shard about a request whose keys' owners lack memory or replicas.
enum OwnerShortage {
    /// The first claim that the reserves of all full owners admit; `nil` without one.
    static func claim(
        of request: borrowing Request, _ row: Int, despite cause: CommandError,
        by session: SessionIndex, on shard: ShardIndex, _ borrower: KeyBorrower?,
        now: Instant, _ replicas: borrowing Replicas, _ services: borrowing LoopServices
    ) -> ReserveClaim? {
        guard cause != .noReplicas, services.executor.table.rows[row].kind.isWrite else {
            return nil
        }
        guard
            case (let demand, var reports)? = demand(
                of: request, row, on: shard, borrower, replicas, services)
        else { return nil }
        // A script has not declared the keys of the full owner.
        if reports.isEmpty { reports = borrower?.reserves ?? [] }
        return services.connections[session].requeueCredit.claims(for: demand, now: now).first {
            claim in !reports.isEmpty && reports.allSatisfy { $0.admits(claim) }
        }
    }

    /// The claim of the home shard's part of a transaction that ends a job in other shards. That part alone is an ordinary write.
    static func claimOfRemainder(
        of request: borrowing Request, _ row: Int, by session: SessionIndex, on shard: ShardIndex,
        _ borrower: KeyBorrower?, now: Instant, _ replicas: borrowing Replicas,
        _ services: borrowing LoopServices
    ) -> ReserveClaim? {
        guard replicas.mayHaveReserve || replicas.memory.rules.hasQuota,
            let demand = demand(of: request, row, on: shard, borrower, replicas, services)?.0,
            demand.role == .finisher
        else { return nil }
        return services.connections[session].requeueCredit.claims(for: demand, now: now).first
    }

    /// Classifies a request, and returns the full owners' reports on its keys.
    private static func demand(
        of request: borrowing Request, _ row: Int, on shard: ShardIndex, _ borrower: KeyBorrower?,
        _ replicas: borrowing Replicas, _ services: borrowing LoopServices
    ) -> (ReserveDemand, [ReserveReport])? {
        let (machine, stamp) = (
            replicas.shards[shard].ownedMachine, replicas.shards[shard].appliedStamp
        )
        var reports: [ReserveReport] = []
        let demand = services.executor.reserveDemand(of: row, request, on: machine) { key in
            if let report = borrower?.reserve(of: key) {
                if !reports.contains(report) { reports.append(report) }
                return report.standing
            }
            // A shipped key of an owner that has room.
            guard machine.custody(of: key) != .foreign else { return .collection }
            return machine.standing(of: key, in: SpreadRules.database, now: stamp)
        }
        return demand.map { ($0, reports) }
    }

    /// The error for a request that needs the memory or the replicas that an owner of its keys lacks.
    static func refusal(
        of request: borrowing Request, _ row: Int, for cause: CommandError, on shard: ShardIndex,
        _ replicas: borrowing Replicas, _ services: borrowing LoopServices
    ) -> CommandError? {
        let error =
            cause == .noReplicas
            ? replicas.errorForMissingReplicas(request, row, on: shard, services)
            : services.executor.memoryError(row, request, cause: cause)
        guard let error,
            !isRepeatedOnce(
                request, row, on: replicas.shards[shard].ownedMachine,
                now: replicas.shards[shard].appliedStamp, services.executor)
        else { return nil }
        return cause == .noReplicas ? error : replicas.memoryRefusal(error, cause: cause)
    }

    /// Whether it is a transaction that has run before under its `ONCE`, and so needs no memory.
    private static func isRepeatedOnce(
        _ request: borrowing Request, _ row: Int, on machine: StateMachine, now: Int64,
        _ executor: borrowing CommandExecutor
    ) -> Bool {
        guard executor.beginsWithOnce(row, request) else { return false }
        var context = ExecutionContext(
            now: now, featureVersion: machine.featureVersion, database: SpreadRules.database)
        var reply = ReplyWriter(isDiscarding: true)
        return (try? machine.dryRun(TransactionRequest.peekOnce, request, &context, &reply)) == true
    }
}
