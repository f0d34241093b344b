import Keyspace
import Primitives
import RESP

/// A write as it is applied: checks everything, then changes; an error leaves no trace.
package typealias WriteBody =
    @Sendable (
        inout Keyspace, borrowing Request, inout ExecutionContext, inout ReplyWriter
    ) throws(CommandError) -> Void

/// A read on the state of the last applied entry.
package typealias ReadBody =
    @Sendable (
        borrowing Keyspace, borrowing Request, inout ExecutionContext, inout ReplyWriter
    ) throws(CommandError) -> Void

/// A write tried as a read: `true` when it changes nothing and its reply is written; `false`, and
/// nothing is written, when it must go through the log. Not final, like any read, while
/// ``CommandReport/sawUncertainDeadline`` is set. Errors are final too.
package typealias PeekBody =
    @Sendable (
        borrowing Keyspace, borrowing Request, inout ExecutionContext, inout ReplyWriter
    ) throws(CommandError) -> Bool

/// How many bytes a write would make, going by the state as it is, that are not in its request
/// (``ExecutionContext/willMake(_:)``); 0 for one whose arguments are wrong.
package typealias WeighBody =
    @Sendable (borrowing Keyspace, borrowing Request, inout ExecutionContext) -> Int

/// A row of the command table: all that dispatch, routing, `COMMAND` and the docs know of a command.
///
/// A class, since all share the rows: a copy of so wide a struct costs more than a `GET`.
package final class Command: Sendable {
    package enum Body: Sendable {
        case read(ReadBody)
        /// With `weigh` where a write may make much more than its request brings. `peek` can answer requests from
        /// `peekCount` arguments on.
        case write(
            WriteBody, peek: PeekBody? = nil, peekCount: Int = 0, weigh: WeighBody? = nil)
        /// Run with the shard's scripts; a read if its flags say so.
        case script(ScriptCommand)
        /// Run by the owner of a channel; a read if its flags say so.
        case message(MessageCommand)
        /// Run by the node.
        case session(SessionCommand)
    }

    /// What a command of the node's is to a whole database, when it concerns one.
    package enum WholeBody: Sendable {
        case read(ReadBody)
        case write(WriteBody)
    }

    /// In lower case; of a subcommand, its own word only.
    package let name: String
    /// With its container, as in `client|list`.
    package let fullName: String
    /// How many arguments, the name included (and the container's); `-n` means at least `n`.
    package let arity: Int
    /// The feature version that has brought it. It is refused while the cluster has a lower one.
    package let featureVersion: UInt16
    package let group: CommandGroup
    package let flags: CommandFlags
    package let categories: CommandCategories
    package let keys: KeySpecification
    /// How a request says that it may wait; `nil` when none may.
    package let block: BlockOption?
    package let behavior: CommandBehavior
    package let traits: [CommandTrait]
    let permissions: CommandNeeds.Peculiarity
    package let splitting: Splitting?
    package let shardedUse: ShardedUse
    package let storeOperation: StorePlan.Operation?
    package let indexUse: IndexUse?
    package let body: Body
    package let wholeBody: WholeBody?
    package let subcommands: [Command]
    package let documentation: CommandDocumentation

    /// - Parameters:
    ///   - line: How the command is written, as a ``SyntaxLine``; a subcommand with its container.
    ///   - summary: What it does, in a sentence.
    ///   - since: See ``CommandDocumentation/since``.
    ///   - group: Its family, which supplies the defaults of `categories` and `featureVersion`.
    ///   - complexity: As `COMMAND DOCS` says it.
    ///   - flags: What is special about it.
    ///   - keys: What is done with its keys: see ``KeySpecification``.
    ///   - keyNotes: What `COMMAND INFO` adds about the keys.
    ///   - tips: What proxies may do with it (Redis: "Command tips"), with spaces between them.
    ///   - categories: Where Redis doesn't put it in those of its group; what follows from `flags` is added.
    ///   - arity: Where Redis allows other counts of arguments than the line says.
    ///   - featureVersion: Where it has come with a later feature version than its group.
    ///   - deprecatedSince: The version of Redis that advises against it.
    ///   - replacedBy: What is to be used instead.
    ///   - differs: See ``CommandDocumentation/differs``.
    ///   - behavior: Its duration, reach, follower safety and keyspace events.
    ///   - traits: Any special treatment.
    ///   - permissions: The ACL permissions that `keys` can't express.
    ///   - splitting: How a request with keys in several slots is merged; `nil` refuses it.
    ///   - sharded: What it does with a sharded stream.
    ///   - store: What a subcommand of `SCRIPT` or `FUNCTION` asks of the shards.
    ///   - index: What an `FT.*` command does with the keys of its index.
    ///   - body: What runs it.
    ///   - wholeBody: What runs it on a whole database.
    ///   - subcommands: The rows of a container.
    @inline(never)
    package init(
        _ line: String, _ summary: String, since: String, group: CommandGroup,
        complexity: String, flags: CommandFlags, keys: String = "", keyNotes: String? = nil,
        tips: String = "", categories: CommandCategories? = nil, arity: Int? = nil,
        featureVersion: UInt16? = nil, deprecatedSince: String? = nil, replacedBy: String? = nil,
        differs: String? = nil, does behavior: CommandBehavior, traits: [CommandTrait] = [],
        permissions: CommandNeeds.Peculiarity = .none, splitting: Splitting? = nil,
        sharded: ShardedUse = .refused, store: StorePlan.Operation? = nil,
        index: IndexUse? = nil, body: Body, wholeBody: WholeBody? = nil, subcommands: [Command] = []
    ) {
        let syntax = SyntaxLine(of: line)
        name = syntax.names[syntax.names.count - 1]
        fullName = syntax.names.joined(separator: "|")
        self.arity = arity ?? syntax.arity
        self.featureVersion = featureVersion ?? group.featureVersion
        (self.group, self.flags) = (group, flags)
        self.categories = (categories ?? group.categories).union(.init(impliedBy: flags))
        self.keys = KeySpecification(syntax.keys, flags: keys, notes: keyNotes)
        block = BlockOption(of: syntax)
        (self.behavior, self.traits, self.permissions) = (behavior, traits, permissions)
        (self.splitting, shardedUse, storeOperation) = (splitting, sharded, store)
        indexUse = index
        self.body = body
        self.wholeBody = wholeBody
        self.subcommands = subcommands
        documentation = CommandDocumentation(
            summary: summary, since: since, complexity: complexity,
            deprecatedSince: deprecatedSince, replacedBy: replacedBy, differs: differs,
            tips: tips.split(separator: " ").map(String.init),
            arguments: syntax.arguments)
        // As a precondition's, these messages would be missing in a release build.
        guard self.keys.flags.isEmpty == (syntax.keys.first == 0) else {
            fatalError("command \(fullName): its line has keys and `keys` is empty, or the reverse")
        }
        guard flags.contains(.blocking) == (block != nil) else {
            fatalError(
                "command \(fullName): its line has `BLOCK` and `flags` have not, or the reverse")
        }
        guard subcommands.allSatisfy({ $0.fullName == "\(name)|\($0.name)" }) else {
            fatalError("command \(fullName): a subcommand begins with another name")
        }
    }

    /// ``CommandDocumentation/differs`` of a command that was never compared with a Redis server.
    package static let followsDocumentation =
        "Follows Redis's documentation; not compared with a server."

    /// A command that only has subcommands.
    package static func container(
        _ name: String, _ summary: String, since: String, group: CommandGroup,
        body: SessionCommand, _ subcommands: [Command]
    ) -> Command {
        Command(
            name, summary, since: since, group: group, complexity: "Depends on the subcommand.",
            flags: [], categories: [], arity: -2, does: .server(.long), body: .session(body),
            subcommands: subcommands)
    }

    /// `nil` unless the node runs it.
    package var sessionCommand: SessionCommand? {
        if case .session(let command) = body { command } else { nil }
    }

    /// Whether a request of `count` arguments may be for this command.
    package func acceptsCount(_ count: Int) -> Bool {
        arity >= 0 ? count == arity : count >= -arity
    }

    /// The subcommand that `word` names, whatever its case.
    package func subcommand(_ word: Span<UInt8>) -> Command? {
        subcommandIndex(word).map { subcommands[$0] }
    }

    /// Which of ``subcommands`` `word` names, whatever its case.
    package func subcommandIndex(_ word: Span<UInt8>) -> Int? {
        subcommands.firstIndex { word.equalsIgnoringCase(text: $0.name) }
    }
}

/// What the slots of a request's keys say about where it may run.
package enum SlotVerdict: Equatable, Sendable {
    /// It has no keys.
    case none
    case one(SlotID)
    /// Its keys are in several slots.
    case crossSlot
}
