import Primitives
import RESP

/// How the client's node does `SCRIPT` and `FUNCTION`, with ``StoreRequests``.
package enum StorePlan: Sendable {
    /// One shard is asked, and its reply is the command's.
    case one(PartitionRequest)
    case steps(PartitionStep)

    package enum Operation: Sendable {
        case findScripts, loadScript, flushScripts, killScript
        case readFunctions, countFunctions, changeFunctions, flushFunctions, killFunction

        package var concernsScripts: Bool {
            [.findScripts, .loadScript, .flushScripts, .killScript].contains(self)
        }

        package var isChange: Bool {
            [.loadScript, .flushScripts, .changeFunctions, .flushFunctions].contains(self)
        }
    }

    /// Its shard decides on changes of functions.
    private static let firstSlot = SlotID(0)
    /// How often a request is sent that may be done twice.
    static let attemptLimit = 3

    /// - Parameters:
    ///   - request: A subcommand of `SCRIPT` or `FUNCTION`, with as many arguments as its row asks for.
    ///   - command: Its row.
    ///   - slots: One of each shard.
    ///   - own: That of the connection's database; `nil` for the sharded one.
    ///   - asked: This node, if the client is a cluster's; see ``FunctionChange``.
    /// - Throws: The error to answer.
    package init(
        _ request: borrowing Request, _ command: Command, slots: [SlotID], own: SlotID?,
        asked: NodeID?
    ) throws(CommandError) {
        try Self.check(request, command)
        let words = (1..<request.count).map { request.copy($0) }
        switch command.storeOperation {
        case .findScripts:
            self = .steps(
                .ask((own.map { [$0] } ?? slots).map { .init(.readScripts, words, $0) }) {
                    replies, _ in .answer(Self.inAll(replies))
                })
        case .killScript, .killFunction:
            self = .steps(
                .ask(slots.map { .init(.readScripts, words, $0) }) { replies, _ in
                    .answer(Self.killed(replies))
                })
        case .loadScript, .flushScripts:
            self = .steps(Self.repeating(slots.map { .init(.writeScripts, words, $0) }) { $0 })
        case .readFunctions:
            self = .steps(Self.inStep(slots, then: .init(.readFunctions, words, Self.firstSlot)))
        case .countFunctions:
            self = .one(.init(.readFunctions, words, own ?? Self.firstSlot))
        case .changeFunctions, .flushFunctions, nil:
            let name: StoreRequests.Name =
                command.flags.contains(.denyOOM) ? .addFunctions : .writeFunctions
            let node = asked.map { Array("\($0)".utf8) } ?? []
            self = .steps(Self.change(.init(name, words + [node], Self.firstSlot), then: slots))
        }
    }

    /// Brings a change to the shards that it may have missed, since one has split while it was made.
    ///
    /// - Parameters:
    ///   - request: What was asked for.
    ///   - command: Its row.
    ///   - slots: One of each shard that there is now.
    ///   - reply: What it would be answered with.
    /// - Returns: `nil` where there is nothing to do.
    package static func catchingUp(
        _ request: borrowing Request, _ command: Command, slots: [SlotID], answering reply: Reply
    ) -> PartitionStep? {
        guard reply.errorText == nil, let operation = command.storeOperation,
            ![.findScripts, .killScript, .killFunction].contains(operation)
        else { return nil }
        guard operation.concernsScripts else { return spread(after: [], to: slots) { _ in reply } }
        let words = (1..<request.count).map { request.copy($0) }
        return repeating(slots.map { .init(.writeScripts, words, $0) }) { $0 }
    }

    /// Refuses what no shard has to see.
    private static func check(_ request: borrowing Request, _ command: Command) throws(CommandError)
    {
        let isOfScripts = command.storeOperation == .flushScripts
        guard isOfScripts || command.storeOperation == .flushFunctions, request.count > 2 else {
            return
        }
        if request.count > 3, !isOfScripts {
            throw UnknownCommand.subcommandSyntaxError(for: request, container: "function")
        }
        guard request.count == 3,
            request[2].equalsIgnoringCase("sync") || request[2].equalsIgnoringCase("async")
        else {
            throw CommandError(
                isOfScripts
                    ? "ERR SCRIPT FLUSH only support SYNC|ASYNC option"
                    : "ERR FUNCTION FLUSH only supports SYNC|ASYNC option")
        }
    }

    /// The reply to `FUNCTION FLUSH` or `FUNCTION LIST` in a cluster whose feature version allows no functions.
    package static func answerWithoutFunctions(
        _ request: borrowing Request, _ command: Command
    ) throws(CommandError) -> Reply {
        try check(request, command)
        if command.storeOperation == .flushFunctions { return .simple("OK") }
        var unused = ReplyWriter(isDiscarding: true)
        try FunctionReplies.list(Libraries(), request, &unused)
        return .array([])
    }

    /// Only a shard that is busy with a script answers other than by a plain error.
    private static func killed(_ replies: [Reply]) -> Reply {
        replies.first { $0.errorText == nil } ?? replies.first {
            $0.errorText?.hasPrefix("UNKILLABLE") == true
        }
            ?? .error(CommandError.notBusy.text)
    }

    /// A script exists if each of the shards has it.
    private static func inAll(_ replies: [Reply]) -> Reply {
        if let failure = replies.first(where: { $0.elements == nil }) { return failure }
        let lists = replies.compactMap(\.elements)
        return .array(
            lists[0].indices.map { index in
                .integer(lists.allSatisfy { $0[index].number == 1 } ? 1 : 0)
            })
    }

    /// Has the first shard make a change, and all take over what it has then. They do so after an error too: it may be that of a
    /// second attempt, whose first one didn't reach them.
    private static func change(_ request: PartitionRequest, then slots: [SlotID]) -> PartitionStep {
        spread(after: [request], to: slots) { $0[0] }
    }

    /// Has all shards take over what the first one has after `requests`, whose replies `own` makes the command's from.
    private static func spread(
        after requests: [PartitionRequest], to slots: [SlotID],
        own: @escaping @Sendable ([Reply]) -> Reply
    ) -> PartitionStep {
        .ask(requests + [.init(.readFunctions, [Array("copy".utf8)], firstSlot)]) { replies, _ in
            let (reply, last) = (own(replies), replies[requests.count])
            let conclude: @Sendable (Reply) -> Reply = { spread in
                spread.errorText == nil || reply.errorText != nil ? reply : .partlyDone
            }
            guard case .bulk(let copy) = last else { return .answer(conclude(last)) }
            let words = [Array("adopt".utf8), copy]
            return repeating(slots.map { .init(.writeFunctions, words, $0) }, conclude: conclude)
        }
    }

    /// Finishes a change whose node was lost half way, if there is one: `request` is then answered with what all shards run.
    private static func inStep(_ slots: [SlotID], then request: PartitionRequest) -> PartitionStep {
        let last = PartitionStep.end(with: request)
        return .ask(slots.map { .init(.readFunctions, [Array("version".utf8)], $0) }) {
            replies, _ in
            let versions = replies.compactMap(\.number)
            guard versions.min() != versions.max() else { return last }
            return .ask([.init(.readFunctions, [Array("copy".utf8)], firstSlot)]) { replies, _ in
                guard case .bulk(let copy) = replies[0] else { return last }
                let words = [Array("adopt".utf8), copy]
                return .ask(slots.map { .init(.writeFunctions, words, $0) }) { _, _ in last }
            }
        }
    }

    /// Sends requests that have one reply, and again those that met a change of leaders.
    private static func repeating(
        _ requests: [PartitionRequest], attempt: Int = 1, areSomeDone: Bool = false,
        conclude: @escaping @Sendable (Reply) -> Reply
    ) -> PartitionStep {
        .ask(requests) { replies, _ in
            let failed = zip(requests, replies).filter { $1.errorText != nil }
            guard let first = failed.first?.1 else { return .answer(conclude(replies[0])) }
            let errors = replies.compactMap(\.errorText)
            let areSomeDone =
                areSomeDone || failed.count < replies.count
                || errors.contains { $0.hasPrefix("UNCERTAIN") }
            guard attempt < attemptLimit,
                failed.allSatisfy({ $0.1.isOfFailover })
            else { return .answer(conclude(areSomeDone ? .partlyDone : first)) }
            return repeating(
                failed.map(\.0), attempt: attempt + 1, areSomeDone: areSomeDone, conclude: conclude)
        }
    }
}

extension PartitionRequest {
    init(_ name: StoreRequests.Name, _ words: [[UInt8]], _ slot: SlotID) {
        self.init(slot: slot, words: [Array(name.rawValue.utf8)] + words)
    }
}

extension Reply {
    fileprivate static let partlyDone = Reply.error(
        "UNCERTAIN some shards may have the change and others not: send the command again")

    var isOfFailover: Bool {
        errorText.map { $0.hasPrefix("UNCERTAIN") || $0.hasPrefix("TRYAGAIN") } ?? false
    }

    fileprivate var errorText: String? {
        if case .error(let text) = self { text } else { nil }
    }
}
