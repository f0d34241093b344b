import Commands
import Primitives
import RESP

/// Pub/sub commands.
extension CommandExecutor {
    /// Executes an entry's pub/sub command.
    @inline(never)
    package mutating func write(
        _ command: MessageCommand, _ request: borrowing Request, on machine: ReplicatedState,
        _ context: inout ExecutionContext, into reply: inout ReplyWriter
    ) throws(CommandError) {
        // Only a command by itself may wait.
        guard context.mayWait else {
            return try queue(command.kind, request, on: machine, &context, into: &reply)
        }
        switch command {
        case .publish, .publishSharded:
            machine.publish(
                request, command.kind, isForReceiptOnly: isForReceiptOnly, work: &workInTurn,
                into: &reply)
        case .doubt, .doubtSharded:
            machine.publishDoubt(of: request[1], command.kind, work: &workInTurn, into: &reply)
        case .termSent:
            machine.forgetChannels(of: Term(UInt64(clamping: request[1].decimalInteger() ?? 0)))
            reply.ok()
        case .relay:
            try receive(relayed: request.copy(1), on: machine)
            reply.ok()
        case .count: throw CommandError("ERR an entry holds a command that does not write")
        }
    }

    /// Queues the new messages of a relay request, as if a local transaction had published them.
    private func receive(relayed bytes: [UInt8], on machine: ReplicatedState) throws(CommandError) {
        var reader = ByteReader(bytes)
        var messages: [RelayedMessage] = []
        while !reader.isAtEnd {
            guard let relayed = try? RelayedMessage(reading: &reader) else {
                throw CommandError("ERR a relayed message is malformed")
            }
            guard machine.slots.serves(relayed.message.slot) else {
                throw CommandError("TRYAGAIN a channel has moved to another shard")
            }
            messages.append(relayed)
        }
        machine.loggedMessages += messages.compactMap {
            machine.admit($0) ? $0.message : nil
        }
    }

    /// Keeps a transaction's or script's message until the request ends. The reply must be equal on all replicas.
    private func queue(
        _ kind: TopicKind, _ request: borrowing Request, on machine: ReplicatedState,
        _ context: inout ExecutionContext, into reply: inout ReplyWriter
    ) throws(CommandError) {
        var message = LoggedMessage(
            kind: kind, channel: request.copy(1), text: request.copy(2),
            outboxByteCount: machine.loggedMessages.last?.outboxByteCount ?? 0)
        if machine.featureVersion >= FeatureVersion.loggedMessages,
            !machine.slots.serves(message.slot)
        {
            message.outboxByteCount += message.byteCount
            guard machine.outbox.byteCount + message.outboxByteCount <= MessageOutbox.byteLimit
            else {
                throw CommandError(
                    "ERR more than \(MessageOutbox.byteLimit >> 20) MiB of messages from transactions "
                        + "and scripts would be waiting for other shards")
            }
        }
        machine.loggedMessages.append(message)
        var work = workOfLoggedMessage + request.bytes.count
        reply.integer(machine.subscriberCounts.receivers(of: request[1], kind, work: &work))
        context.report.work += work
        context.report.commonWork = work
    }

    /// Answers `PUBSUB` for a script, from the log's counts.
    @inline(never)
    package static func count(
        forScript request: borrowing Request, mayWrite: Bool, on machine: ReplicatedState,
        _ context: inout ExecutionContext, into reply: inout ReplyWriter
    ) throws(CommandError) {
        // Such a script may bypass the log, which would then have outdated counts.
        guard mayWrite else {
            throw CommandError("ERR PUBSUB is not allowed from read-only scripts")
        }
        let census = try Census(request)
        let counts = machine.subscriberCounts.counts(for: census, work: &context.report.commonWork)
        reply.write(census.reply(to: counts))
    }
}

/// What it takes to send a message of a transaction or a script, in bytes worked on.
private let workOfLoggedMessage = 2048
