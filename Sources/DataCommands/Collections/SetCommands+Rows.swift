import Commands
import Primitives

/// The rows of the commands on sets.
extension SetCommands {
    static let rows: [Command] = [
        Command(
            "SADD key member [member ...]",
            "Adds members to a set.",
            since: "1.0.0", group: .set, complexity: "O(log N) for each member.",
            flags: [.write, .denyOOM, .fast], keys: "RW insert",
            does: .write(.brief, .namedKeys, .change("sadd", .set)), body: .write(sadd)),
        Command(
            "SCARD key",
            "Answers how many members a set has.",
            since: "1.0.0", group: .set, complexity: "O(1)", flags: [.readonly, .fast], keys: "RO",
            does: .read(.brief, .namedKeys, .follower),
            body: .read(CollectionCommands.count(of: .set))),
        Command(
            "SDIFF key [key ...]",
            "Answers the members that only the first of the sets has.",
            since: "1.0.0", group: .set,
            complexity: "A look-up in each set for each member of the first.", flags: [.readonly],
            keys: "RO access", tips: "nondeterministic_output_order",
            does: .read(.long, .namedKeys, .follower),
            body: Combination.body(.difference, of: .set, .answer)),
        Command(
            "SDIFFCARD numkeys key [key ...] [LIMIT limit:integer]",
            "Counts the members of the first set that none of the others has.",
            since: "8.10.0", group: .set,
            complexity: "A look-up in each other set for each member of the first.",
            flags: [.readonly, .movableKeys], keys: "RO access",
            featureVersion: FeatureVersion.batchCommands,
            differs: Command.followsDocumentation, does: .read(.long, .namedKeys, .follower),
            body: Combination.body(.difference, of: .set, .count)),
        Command(
            "SDIFFSTORE destination key [key ...]",
            "Stores what `SDIFF` answers as a set.",
            since: "1.0.0", group: .set,
            complexity: "A look-up in each set for each member of the first.",
            flags: [.write, .denyOOM], keys: "OW update, RO access",
            does: .write(.long, .namedKeys, .store("sdiffstore", .set), misses: .allButFirst),
            body: Combination.body(.difference, of: .set, .store)),
        Command(
            "SINTER key [key ...]",
            "Answers the members that all of the sets have.",
            since: "1.0.0", group: .set,
            complexity: "A look-up in each set for each member of the smallest.",
            flags: [.readonly], keys: "RO access", tips: "nondeterministic_output_order",
            does: .read(.long, .namedKeys, .follower),
            body: Combination.body(.intersection, of: .set, .answer)),
        Command(
            "SINTERCARD numkeys key [key ...] [LIMIT limit:integer]",
            "Counts the members that all of the sets have.",
            since: "7.0.0", group: .set,
            complexity: "A look-up in each set for each member of the smallest.",
            flags: [.readonly, .movableKeys], keys: "RO access",
            does: .read(.long, .namedKeys, .follower),
            body: Combination.body(.intersection, of: .set, .count)),
        Command(
            "SINTERSTORE destination key [key ...]",
            "Stores what `SINTER` answers as a set.",
            since: "1.0.0", group: .set,
            complexity: "A look-up in each set for each member of the smallest.",
            flags: [.write, .denyOOM], keys: "RW update, RO access",
            does: .write(.long, .namedKeys, .store("sinterstore", .set), misses: .allButFirst),
            body: Combination.body(.intersection, of: .set, .store)),
        Command(
            "SISMEMBER key member",
            "Answers whether a set has a member.",
            since: "1.0.0", group: .set, complexity: "O(log N) for N members.",
            flags: [.readonly, .fast], keys: "RO", does: .read(.brief, .namedKeys, .follower),
            body: .read(isMember(asArray: false))),
        Command(
            "SMEMBERS key",
            "Answers all members of a set.",
            since: "1.0.0", group: .set, complexity: "O(N) for N members.", flags: [.readonly],
            keys: "RO access", tips: "nondeterministic_output_order",
            does: .read(.long, .namedKeys, .follower), body: .read(smembers)),
        Command(
            "SMISMEMBER key member [member ...]",
            "Answers for each member whether a set has it.",
            since: "6.2.0", group: .set, complexity: "O(log N) for each member.",
            flags: [.readonly, .fast], keys: "RO access",
            does: .read(.brief, .namedKeys, .follower), body: .read(isMember(asArray: true))),
        Command(
            "SMOVE source destination member",
            "Moves a member from a set to another.",
            since: "1.0.0", group: .set, complexity: "O(log N) for N members.",
            flags: [.write, .fast], keys: "RW access delete, RW insert",
            does: .write(.brief, .namedKeys, .moveMember("srem", "sadd", .set)), body: .write(smove)
        ),
        Command(
            "SPOP key [count]@3.2.0",
            "Takes members of a set at random.",
            since: "1.0.0", group: .set, complexity: "O(log N) for each member.",
            flags: [.write, .fast, .handsOut], keys: "RW access delete",
            tips: "nondeterministic_output",
            does: .write(.brief, .namedKeys, .change("spop", .set)),
            body: .write(spop, peek: peekSpop)),
        Command(
            "SRANDMEMBER key [count]@2.6.0",
            "Answers members of a set at random.",
            since: "1.0.0", group: .set, complexity: "O(log N) for each member.",
            flags: [.readonly], keys: "RO access", tips: "nondeterministic_output",
            differs: "A negative count must be above -134217728.",
            does: .read(.long, .namedKeys, .follower), traits: [.drawsAtRandom],
            body: .read(CollectionCommands.draw(from: .set))),
        Command(
            "SREM key member [member ...]",
            "Removes members of a set.",
            since: "1.0.0", group: .set, complexity: "O(log N) for each member.",
            flags: [.write, .fast], keys: "RW delete",
            does: .write(.brief, .namedKeys, .change("srem", .set)),
            body: .write(
                CollectionCommands.removeMembers(of: .set),
                peek: CollectionCommands.peekRemoval(from: .set))),
        Command(
            "SSCAN key cursor [MATCH pattern] [COUNT count]",
            "Answers the next members of a walk through a set.",
            since: "2.8.0", group: .set, complexity: "O(log N + M) for M of N members.",
            flags: [.readonly], keys: "RO access", tips: "nondeterministic_output",
            does: .read(.long, .namedKeys, .perReplica(.members(.set))),
            body: .read(CollectionCommands.scan(.set))),
        Command(
            "SUNION key [key ...]",
            "Answers the members that any of the sets has.",
            since: "1.0.0", group: .set, complexity: "O(N log N) for N members in all.",
            flags: [.readonly], keys: "RO access", tips: "nondeterministic_output_order",
            does: .read(.long, .namedKeys, .follower),
            body: Combination.body(.union, of: .set, .answer)),
        Command(
            "SUNIONCARD numkeys key [key ...] [APPROX] [LIMIT limit:integer]",
            "Counts the members that any of the sets has.",
            since: "8.10.0", group: .set, complexity: "O(N) for N members of all sets.",
            flags: [.readonly, .movableKeys], keys: "RO access",
            featureVersion: FeatureVersion.batchCommands,
            differs: Command.followsDocumentation + " The count is exact with `APPROX` too.",
            does: .read(.long, .namedKeys, .follower),
            body: Combination.body(.union, of: .set, .count)),
        Command(
            "SUNIONSTORE destination key [key ...]",
            "Stores what `SUNION` answers as a set.",
            since: "1.0.0", group: .set, complexity: "O(N log N) for N members in all.",
            flags: [.write, .denyOOM], keys: "OW update, RO access",
            does: .write(.long, .namedKeys, .store("sunionstore", .set), misses: .allButFirst),
            traits: [.unitesSources], body: Combination.body(.union, of: .set, .store)),
    ]
}
