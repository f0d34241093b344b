import Commands
import Keyspace
import Primitives
import RESP

/// The commands on the TTLs of set members.
enum MemberTTLCommands {
    private static let memberList = "MEMBERS nummembers member [member ...]"
    private static let complexity = "O(log N) for each member."

    static let rows: [Command] = [
        Command(
            "SADDEX key [condition: MNX | MXX] [expiration: EX seconds | PX milliseconds"
                + " | EXAT unix-time-seconds | PXAT unix-time-milliseconds | KEEPTTL] \(memberList)",
            "Adds members to a set and sets when they expire.",
            since: "8.12.0", group: .set, complexity: complexity, flags: [.write, .denyOOM, .fast],
            keys: "RW update", featureVersion: FeatureVersion.memberDeadlines,
            differs: Command.followsDocumentation, does: .write(.brief, .namedKeys, .addMembers),
            body: .write(saddex, peek: peekSaddex)),
        expireRow("SEXPIRE", .seconds, isRelative: true),
        expireRow("SPEXPIRE", .milliseconds, isRelative: true),
        expireRow("SEXPIREAT", .seconds, isRelative: false),
        expireRow("SPEXPIREAT", .milliseconds, isRelative: false),
        timeRow("STTL", .seconds, isRelative: true),
        timeRow("SPTTL", .milliseconds, isRelative: true),
        timeRow("SEXPIRETIME", .seconds, isRelative: false),
        timeRow("SPEXPIRETIME", .milliseconds, isRelative: false),
        Command(
            "SPERSIST key \(memberList)", "Removes the time to live of members of a set.",
            since: "8.12.0", group: .set, complexity: complexity, flags: [.write, .fast],
            keys: "RW update", featureVersion: FeatureVersion.memberDeadlines,
            differs: Command.followsDocumentation,
            does: .write(.brief, .namedKeys, .change("spersist", .set)),
            body: .write(ElementTTLs.persist(.member))),
    ]

    private static func describe(_ unit: Expiration.Unit, isRelative: Bool) -> (
        argument: String, text: String
    ) {
        let name = unit == .seconds ? "seconds" : "milliseconds"
        return isRelative
            ? (name, "the time to live of members of a set in \(name)")
            : ("unix-time-\(name)", "the Unix time in \(name) at which members of a set expire")
    }

    // MARK: Setting TTLs

    private static func expireRow(_ name: String, _ unit: Expiration.Unit, isRelative: Bool)
        -> Command
    {
        let (argument, text) = describe(unit, isRelative: isRelative)
        return Command(
            "\(name) key \(argument) [condition: NX | XX | GT | LT] \(memberList)",
            "Sets \(text).", since: "8.12.0", group: .set, complexity: complexity,
            flags: [.write, .denyOOM, .fast], keys: "RW update",
            featureVersion: FeatureVersion.memberDeadlines,
            differs: "\(Command.followsDocumentation) Refused when memory is full.",
            does: .write(.brief, .namedKeys, .memberDeadlines),
            body: .write(
                ElementTTLs.expire(name.lowercased(), of: .member, unit, isRelative: isRelative)))
    }

    // MARK: SADDEX

    private static let saddex: WriteBody = {
        keyspace, request, context, reply throws(CommandError) in
        let options = try ElementSetOptions(
            parsing: request, .saddex, now: context.now, correction: keyspace.clockCorrection)
        var place = try context.locate(request[1], of: .set, in: keyspace)
        try context.willChangeDeadlines(options.count)
        guard allows(options, request, keyspace.elements(at: place), &context) else {
            return reply.integer(0)
        }
        var hasChanged = false
        for index in options.names {
            let current = context.deadline(of: request[index], in: keyspace.elements(at: place))
            let deadline =
                switch options.time {
                case .deadline(let deadline): deadline
                case .keep: current ?? Keyspace.noDeadline
                case .none, .persist: Keyspace.noDeadline
                }
            if deadline <= context.now {
                if keyspace.removeMember(request[index], at: &place) { hasChanged = true }
                continue
            }
            // Setting the same deadline again counts as an update.
            if deadline == current, options.time != .deadline(deadline) { continue }
            hasChanged = true
            if current == nil { keyspace.add(request[index], toSet: request[1], at: &place) }
            if deadline != current ?? Keyspace.noDeadline {
                keyspace.setMemberDeadline(deadline, of: request[index], at: &place)
            }
        }
        reply.integer(hasChanged ? 1 : 0)
    }

    /// Answers if the condition fails.
    private static let peekSaddex: PeekBody = {
        keyspace, request, context, reply throws(CommandError) in
        let options = try ElementSetOptions(
            parsing: request, .saddex, now: context.present, correction: keyspace.clockCorrection)
        guard options.condition != .none else { return false }
        let place = try context.locate(request[1], of: .set, in: keyspace)
        try context.willPass(options.count, of: .set)
        if allows(options, request, keyspace.elements(at: place), &context) { return false }
        reply.integer(0)
        return true
    }

    private static func allows(
        _ options: ElementSetOptions, _ request: borrowing Request, _ elements: Elements,
        _ context: inout ExecutionContext
    ) -> Bool {
        guard options.condition != .none else { return true }
        for index in options.names {
            let isPresent = context.deadline(of: request[index], in: elements) != nil
            if isPresent != (options.condition == .allPresent) { return false }
        }
        return true
    }

    // MARK: Reading TTLs

    private static func timeRow(_ name: String, _ unit: Expiration.Unit, isRelative: Bool)
        -> Command
    {
        Command(
            "\(name) key \(memberList)", "Answers \(describe(unit, isRelative: isRelative).text).",
            since: "8.12.0", group: .set, complexity: complexity, flags: [.readonly, .fast],
            keys: "RO access", tips: isRelative ? "nondeterministic_output" : "",
            featureVersion: FeatureVersion.memberDeadlines, differs: Command.followsDocumentation,
            does: .read(.brief, .namedKeys, .follower),
            body: .read(time(unit, isRelative: isRelative)))
    }

    /// For each member -2 if it is absent, -1 if it has no TTL, and otherwise the time, rounded up.
    private static func time(_ unit: Expiration.Unit, isRelative: Bool) -> ReadBody {
        { keyspace, request, context, reply throws(CommandError) in
            let place = try context.locate(request[1], of: .set, in: keyspace)
            let members = try ElementList(parsing: request, at: 2, of: .member)
            try context.willPass(members.count, of: .set)
            let elements = keyspace.elements(at: place)
            reply.array(members.count)
            for index in members.indices {
                let deadline = context.deadline(of: request[index], in: elements)
                guard let deadline, deadline != Keyspace.noDeadline else {
                    reply.integer(deadline == nil ? -2 : -1)
                    continue
                }
                let time = max(
                    0,
                    isRelative
                        ? deadline - context.present
                        : keyspace.clockCorrection.wallTime(of: deadline))
                reply.integer(unit == .seconds && time > 0 ? (time - 1) / 1000 + 1 : time)
            }
        }
    }
}
