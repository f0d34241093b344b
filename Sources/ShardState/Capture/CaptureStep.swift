import Commands
import Keyspace
import Primitives
import RESP

/// Executes a ``CaptureRequests/Step`` on a shard's outbox.
struct CaptureStep {
    private let step: CaptureRequests.Step
    private let database: DatabaseID
    private let number: UInt64
    private let rule: RelayedRule

    init(_ step: CaptureRequests.Step, _ request: borrowing Request) throws(CommandError) {
        var (header, reader) = (ByteReader(request.copy(1)), ByteReader(request.copy(2)))
        guard let database = (try? header.read(UInt8.self, "database")).flatMap(DatabaseID.init),
            let number = try? header.read(UInt64.self, "number"),
            let rule = try? RelayedRule(reading: &reader)
        else { throw .syntax }
        (self.step, self.database, self.number, self.rule) = (step, database, number, rule)
    }

    /// The reply, if the step would change nothing.
    func peek(on machine: ReplicatedState) -> [UInt8]? {
        guard step == .rule, machine.captureOutbox.knows(rule, in: database) else { return nil }
        return reply(isNew: false, machine)
    }

    func run(on machine: ReplicatedState, now: Int64) -> [UInt8] {
        let found = machine.captureOutbox.index(of: QueueName(rule, in: database))
        guard step != .rule else {
            machine.adopt(rule, in: database, now: now)
            return reply(isNew: found == nil, machine)
        }
        guard let index = found else { return [] }
        if step == .trim {
            machine.captureOutbox.trim(index, through: number)
        } else if machine.captureOutbox.queues[index].rule == rule,
            step == .drop || machine.captureOutbox.queues[index].items.isEmpty
        {
            machine.captureOutbox.removeQueue(at: index)
            machine.indexOutbox()
        }
        return []
    }

    private func reply(isNew: Bool, _ machine: ReplicatedState) -> [UInt8] {
        var bytes: [UInt8] = [isNew ? 1 : 0]
        machine.slots.encode(into: &bytes)
        return bytes
    }
}
