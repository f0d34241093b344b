import Glibc
import Primitives
import Telemetry

/// Sends inventory queries through the local node, and blocks until they are answered or have timed out.
struct InventoryClient {
    struct NoAnswer: Error {}

    struct Value {
        let type: String
        let count: Int
        var members: [[UInt8]] = []
        var workQueues: [WorkQueueSummary] = []
    }

    /// Every round takes at least this long, which paces the scan.
    private static let pauseMicroseconds: UInt32 = 2000
    private static let answerMilliseconds = 30_000

    let surveyor: any ClusterSurveyor

    /// Peers that don't answer are absent. Throws if the local node doesn't.
    func ask(_ polls: [InventoryPoll]) throws -> [NodeID: [InventoryRecord]] {
        guard !polls.isEmpty else { return [:] }
        var answers = try exchange(polls)
        repeat {
            usleep(Self.pauseMicroseconds)
            if answers == nil { answers = try exchange([]) }
        } while answers == nil
        var records: [NodeID: [InventoryRecord]] = [:]
        for (peer, bytes) in answers ?? [] { records[peer] = try? Self.records(in: bytes) }
        return records
    }

    /// A key is absent from the result if none of `leaders` has answered for it.
    func look(up keys: [InventoryQuery.Key], withMembers: Bool, on leaders: Set<NodeID>) throws
        -> [InventoryQuery.Key: Value]
    {
        var values: [InventoryQuery.Key: Value] = [:]
        var leaders = leaders
        let limit = withMembers ? InventoryQuery.memberKeyLimit : InventoryQuery.lengthKeyLimit
        for start in stride(from: 0, to: keys.count, by: limit) {
            let batch = Array(keys[start...].prefix(limit))
            let query: InventoryQuery = withMembers ? .members(batch) : .lengths(batch)
            let answers = try ask(leaders.map { InventoryPoll(query, of: $0) })
            // A hung node costs one timeout, not one for each batch.
            leaders = Set(answers.keys)
            var current: InventoryQuery.Key?
            for record in answers.values.joined() {
                if case .length(let key, let type, let count) = record {
                    values[key] = Value(type: type, count: count)
                    current = key
                } else if case .member(let member) = record, let current {
                    values[current]?.members.append(member)
                } else if case .workQueue(let queue) = record, let current {
                    values[current]?.workQueues.append(queue)
                }
            }
        }
        return values
    }

    private func exchange(_ polls: [InventoryPoll]) throws -> InventoryPoll.Answers? {
        let handover = Handover<InventoryPoll.Answers?>()
        surveyor.inventory(polls) { handover.end(with: .success($0)) }
        guard let answers = try handover.wait(milliseconds: Self.answerMilliseconds) else {
            throw NoAnswer()
        }
        return answers
    }

    private static func records(in bytes: [UInt8]) throws -> [InventoryRecord] {
        var reader = ByteReader(bytes)
        var records: [InventoryRecord] = []
        while !reader.isAtEnd { records.append(try InventoryRecord(reading: &reader)) }
        return records
    }
}
