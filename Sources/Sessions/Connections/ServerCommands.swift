import Commands
import Primitives

/// The queued commands of a transaction that its shard cannot execute, such as `INFO` and `CONFIG SET`.
///
/// `EXEC` runs them one at a time around the *atomic part*, which holds all other commands, and merges the replies.
/// Those at the start of an unconditional transaction run before it; the others run after it, unless it aborts.
package struct ServerCommands: Sendable {
    package enum Step: Sendable {
        case command([UInt8])
        case atomicPart
        /// The rest of a `FLUSHALL`, for which the atomic part has a `FLUSHDB`.
        case flushAll([UInt8], except: DatabaseID)
    }

    private struct Entry: Sendable {
        let step: Step
        /// How many commands of the atomic part precede it.
        let position: Int
        var reply: [UInt8] = []
    }

    package static var entryByteCount: Int { MemoryLayout<Entry>.stride }

    /// The atomic part, then the commands in the client's order.
    private var entries = [Entry(step: .atomicPart, position: 0)]
    /// Indices into `entries`, in the order of execution.
    private var early: [Int] = []
    private var late = [0]
    private var startedCount = 0
    private var answeredCount = 0
    /// The element of the atomic part's reply that ``hasFailed(at:)`` has reached.
    private var cursor = (position: 0, offset: 0)
    private var hasLateScriptCommand = false
    private var hasLateScriptChange = false
    package private(set) var replyByteCount = 0
    /// Whether `EXEC` was admitted. A pause or an ACL change no longer stops it.
    package var isExecuting = false
    /// The database of the last queued `SELECT`.
    package var database: DatabaseID?

    // MARK: Queuing

    /// Whether a command is one of these. Those that change how replies are sent are not.
    package static func include(_ command: Command) -> Bool {
        switch command.sessionCommand {
        case .info, .config, .acl, .scripts, .slowlog, .latency, .memory, .pubsub: true
        case .bgsave, .bgrewriteaof, .lastsave, .auth: true
        case .client: !command.traits.contains(.changesReplies)
        default: false
        }
    }

    package mutating func append(
        _ step: Step, of command: Command, position: Int, isWatching: Bool
    ) {
        let isLeading =
            position == 0 && late.count == 1 && !isWatching && !command.traits.contains(.runsLast)
        // Loading a script does no harm if the transaction aborts.
        if isLeading || command.storeOperation == .loadScript && !hasLateScriptCommand {
            early.append(entries.count)
        } else {
            late.append(entries.count)
            if command.storeOperation?.concernsScripts == true { hasLateScriptCommand = true }
            if command.storeOperation?.isChange == true { hasLateScriptChange = true }
        }
        entries.append(Entry(step: step, position: position))
    }

    /// Why a command of the atomic part cannot follow these.
    package func refusal(isCondition: Bool, runsScript: Bool) -> CommandError? {
        if isCondition, !early.isEmpty {
            return CommandError("ERR a guard must precede the server commands of its transaction")
        }
        guard runsScript, hasLateScriptChange else { return nil }
        return CommandError(
            "ERR a script can follow a change by SCRIPT or FUNCTION only if that change starts a transaction without WATCH"
        )
    }

    // MARK: Executing

    /// `nil` when ``reply`` is complete.
    package var nextStep: Step? {
        startedCount < entries.count && !isAborted ? entries[entry(ofStep: startedCount)].step : nil
    }

    package var awaitsReply: Bool { answeredCount < startedCount }

    package mutating func noteStarted() { startedCount += 1 }

    package mutating func noteReply(_ reply: [UInt8]) {
        entries[entry(ofStep: answeredCount)].reply = reply
        answeredCount += 1
        replyByteCount += reply.count
        // A `FLUSHALL` that its own database has refused must not clear the others.
        while case .flushAll? = nextStep,
            hasFailed(at: entries[entry(ofStep: startedCount)].position)
        {
            startedCount += 1
            answeredCount += 1
        }
    }

    /// The reply to `EXEC`.
    package var reply: [UInt8] {
        let atomic = entries[0].reply
        guard !isAborted else { return atomic }
        var count = SubrequestReplies.number(of: atomic, at: 0)
        for entry in entries { if case .command = entry.step { count += 1 } }
        var merged = Array("*\(count)\r\n".utf8)
        var (offset, position) = (SubrequestReplies.body(of: atomic, at: 0), 0)
        func takeElement() -> ArraySlice<UInt8> {
            let start = offset
            (offset, position) = (SubrequestReplies.end(of: atomic, at: start), position + 1)
            return atomic[start..<offset]
        }
        for entry in entries.dropFirst() {
            while position < entry.position { merged += takeElement() }
            if case .flushAll = entry.step, case let own = takeElement(),
                own.first == UInt8(ascii: "-")
            {
                merged += own
            } else {
                merged += entry.reply
            }
        }
        merged += atomic[offset...]
        return merged
    }

    /// Whether the atomic part has answered with an error or a null.
    private var isAborted: Bool {
        let reply = entries[0].reply
        return answeredCount > early.count
            && (reply.first != UInt8(ascii: "*") || reply.starts(with: "*-".utf8))
    }

    /// Whether a command of the atomic part has answered with an error. Positions must not decrease between calls.
    private mutating func hasFailed(at position: Int) -> Bool {
        assert(
            answeredCount > early.count && position >= cursor.position, "no reply at \(position)")
        let atomic = entries[0].reply
        if cursor.position == 0 { cursor.offset = SubrequestReplies.body(of: atomic, at: 0) }
        while cursor.position < position {
            cursor = (cursor.position + 1, SubrequestReplies.end(of: atomic, at: cursor.offset))
        }
        return atomic[cursor.offset] == UInt8(ascii: "-")
    }

    private func entry(ofStep number: Int) -> Int {
        number < early.count ? early[number] : late[number - early.count]
    }
}
