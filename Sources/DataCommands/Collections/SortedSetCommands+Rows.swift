import Commands
import Primitives

/// The rows of the commands on sorted sets.
extension SortedSetCommands {
    static let rows: [Command] = [
        Command(
            "BZMOVE source destination <where: MIN | MAX> timeout:double [COUNT count]",
            "As `ZMOVE`, or waits for members.",
            since: "8.12.0", group: .sortedSet, complexity: "O(log N) for each member.",
            flags: [.write, .denyOOM, .blocking, .handsOut], keys: "RW access delete, RW update",
            featureVersion: FeatureVersion.batchCommands, differs: Command.followsDocumentation,
            does: .write(.long, .namedKeys, .moveMember("zrem", "zadd", .sortedSet)),
            body: .write(SortedSetMove.body(isBlocking: true))),
        Command(
            "BZMPOP timeout:double numkeys key [key ...] <where: MIN | MAX> [COUNT count]",
            "As `ZMPOP`, or waits for members.",
            since: "7.0.0", group: .sortedSet, complexity: "O(log N) for each member.",
            flags: [.write, .blocking, .movableKeys, .handsOut], keys: "RW access delete",
            does: .write(.long, .namedKeys, .popOfSeveral),
            body: .write(PopCommands.popSeveral(.sortedSet, isBlocking: true))),
        Command(
            "BZPOPMAX key [key ...] timeout:double",
            "Takes the member with the highest score of one of the sorted sets, or waits for one.",
            since: "5.0.0", group: .sortedSet, complexity: "O(log N) for N members.",
            flags: [.write, .noScript, .blocking, .fast, .handsOut], keys: "RW access delete",
            does: .write(.brief, .namedKeys, .change("zpopmax", .sortedSet)),
            body: .write(PopCommands.blockingPop(.sortedSet, from: .last))),
        Command(
            "BZPOPMIN key [key ...] timeout:double",
            "Takes the member with the lowest score of one of the sorted sets, or waits for one.",
            since: "5.0.0", group: .sortedSet, complexity: "O(log N) for N members.",
            flags: [.write, .noScript, .blocking, .fast, .handsOut], keys: "RW access delete",
            does: .write(.brief, .namedKeys, .change("zpopmin", .sortedSet)),
            body: .write(PopCommands.blockingPop(.sortedSet, from: .first))),
        Command(
            """
            ZADD key [condition: NX | XX]@3.0.2 [comparison: GT | LT]@6.2.0 [change: CH]@3.0.2
            [increment: INCR]@3.0.2 <data: score:double member> ...
            """,
            "Adds members to a sorted set, or gives them other scores.",
            since: "1.2.0", group: .sortedSet, complexity: "O(log N) for each member.",
            flags: [.write, .denyOOM, .fast], keys: "RW update",
            differs: "A score of -0 is normalized to 0.",
            does: .write(.brief, .namedKeys, .addScores), body: .write(add(increments: false))),
        Command(
            "ZCARD key",
            "Answers how many members a sorted set has.",
            since: "1.2.0", group: .sortedSet, complexity: "O(1)", flags: [.readonly, .fast],
            keys: "RO", does: .read(.brief, .namedKeys, .follower),
            body: .read(CollectionCommands.count(of: .sortedSet))),
        Command(
            "ZCOUNT key min:double max:double",
            "Counts the members between two scores.",
            since: "2.0.0", group: .sortedSet, complexity: "O(log N) for N members.",
            flags: [.readonly, .fast], keys: "RO access",
            does: .read(.brief, .namedKeys, .follower), body: .read(count(by: .score))),
        Command(
            "ZDIFF numkeys key [key ...] [WITHSCORES]",
            "Answers the members that only the first of the sorted sets has.",
            since: "6.2.0", group: .sortedSet,
            complexity: "A look-up in each set for each member of the first.",
            flags: [.readonly, .movableKeys], keys: "RO access",
            does: .read(.long, .namedKeys, .follower),
            body: Combination.body(.difference, of: .sortedSet, .answer)),
        Command(
            "ZDIFFSTORE destination numkeys key [key ...]",
            "Stores what `ZDIFF` answers as a sorted set.",
            since: "6.2.0", group: .sortedSet,
            complexity: "A look-up in each set for each member of the first.",
            flags: [.write, .denyOOM, .movableKeys], keys: "OW update, RO access",
            does: .write(.long, .namedKeys, .store("zdiffstore", .sortedSet), misses: .allButFirst),
            body: Combination.body(.difference, of: .sortedSet, .store)),
        Command(
            "ZINCRBY key increment:double member",
            "Adds to the score of a member; a missing member counts as 0.",
            since: "1.2.0", group: .sortedSet, complexity: "O(log N) for N members.",
            flags: [.write, .denyOOM, .fast], keys: "RW access update",
            does: .write(.brief, .namedKeys, .change("zincr", .sortedSet)),
            body: .write(add(increments: true))),
        Command(
            """
            ZINTER numkeys key [key ...] [WEIGHTS weight:integer [weight:integer ...]]
            [AGGREGATE <aggregate: SUM | MIN | MAX | COUNT@8.8.0>] [WITHSCORES]
            """,
            "Answers the members that all of the sorted sets have.",
            since: "6.2.0", group: .sortedSet,
            complexity: "A look-up in each set for each member of the smallest.",
            flags: [.readonly, .movableKeys], keys: "RO access",
            does: .read(.long, .namedKeys, .follower),
            body: Combination.body(.intersection, of: .sortedSet, .answer)),
        Command(
            "ZINTERCARD numkeys key [key ...] [LIMIT limit:integer]",
            "Counts the members that all of the sorted sets have.",
            since: "7.0.0", group: .sortedSet,
            complexity: "A look-up in each set for each member of the smallest.",
            flags: [.readonly, .movableKeys], keys: "RO access",
            does: .read(.long, .namedKeys, .follower),
            body: Combination.body(.intersection, of: .sortedSet, .count)),
        Command(
            """
            ZINTERSTORE destination numkeys key [key ...] [WEIGHTS weight:integer
            [weight:integer ...]] [AGGREGATE <aggregate: SUM | MIN | MAX | COUNT@8.8.0>]
            """,
            "Stores what `ZINTER` answers as a sorted set.",
            since: "2.0.0", group: .sortedSet,
            complexity: "A look-up in each set for each member of the smallest.",
            flags: [.write, .denyOOM, .movableKeys], keys: "OW update, RO access",
            does: .write(
                .long, .namedKeys, .store("zinterstore", .sortedSet), misses: .allButFirst),
            body: Combination.body(.intersection, of: .sortedSet, .store)),
        Command(
            "ZLEXCOUNT key min max",
            "Counts the members between two strings, where all have one score.",
            since: "2.8.9", group: .sortedSet, complexity: "O(log N) for N members.",
            flags: [.readonly, .fast], keys: "RO access",
            does: .read(.brief, .namedKeys, .follower), body: .read(count(by: .bytes))),
        Command(
            """
            ZMOVE source destination
            <where: MIN | MAX | <range: BYSCORE score-min:double score-max:double>> [COUNT count]
            """,
            "Moves members with their scores from one sorted set to another, and returns them.",
            since: "8.12.0", group: .sortedSet, complexity: "O(log N) for each member.",
            flags: [.write, .denyOOM, .handsOut], keys: "RW access delete, RW update",
            featureVersion: FeatureVersion.batchCommands, differs: Command.followsDocumentation,
            does: .write(.long, .namedKeys, .moveMember("zrem", "zadd", .sortedSet)),
            body: .write(SortedSetMove.body(isBlocking: false), peek: SortedSetMove.peek)),
        Command(
            """
            ZMOVEMEMBER source destination [condition: NX | XX]
            <members: MEMBERS num-members:integer member [member ...]>
            """,
            "Moves named members with their scores from one sorted set to another, and returns them.",
            since: "8.12.0", group: .sortedSet, complexity: "O(log N) for each member.",
            flags: [.write, .denyOOM, .handsOut], keys: "RW access delete, RW update",
            featureVersion: FeatureVersion.batchCommands, differs: Command.followsDocumentation,
            does: .write(.long, .namedKeys, .moveMember("zrem", "zadd", .sortedSet)),
            body: .write(MemberMove.body)),
        Command(
            "ZMPOP numkeys key [key ...] <where: MIN | MAX> [COUNT count]",
            "Takes members from the first of the sorted sets that has some.",
            since: "7.0.0", group: .sortedSet, complexity: "O(log N) for each member.",
            flags: [.write, .movableKeys, .handsOut], keys: "RW access delete",
            does: .write(.long, .namedKeys, .popOfSeveral),
            body: .write(
                PopCommands.popSeveral(.sortedSet, isBlocking: false),
                peek: PopCommands.peekSeveral(.sortedSet))),
        Command(
            "ZMSCORE key member [member ...]",
            "Answers the scores of members.",
            since: "6.2.0", group: .sortedSet, complexity: "O(log N) for each member.",
            flags: [.readonly, .fast], keys: "RO access",
            does: .read(.brief, .namedKeys, .follower), body: .read(score(asArray: true))),
        Command(
            "ZPOPMAX key [count]",
            "Takes the members with the highest scores.",
            since: "5.0.0", group: .sortedSet, complexity: "O(log N) for each member.",
            flags: [.write, .fast, .handsOut], keys: "RW access delete",
            does: .write(.brief, .namedKeys, .change("zpopmax", .sortedSet)),
            body: PopCommands.pop(.sortedSet, from: .last)),
        Command(
            "ZPOPMIN key [count]",
            "Takes the members with the lowest scores.",
            since: "5.0.0", group: .sortedSet, complexity: "O(log N) for each member.",
            flags: [.write, .fast, .handsOut], keys: "RW access delete",
            does: .write(.brief, .namedKeys, .change("zpopmin", .sortedSet)),
            body: PopCommands.pop(.sortedSet, from: .first)),
        Command(
            "ZRANDMEMBER key [options: count [WITHSCORES]]",
            "Answers members of a sorted set at random.",
            since: "6.2.0", group: .sortedSet, complexity: "O(log N) for each member.",
            flags: [.readonly], keys: "RO access", tips: "nondeterministic_output",
            differs: "A negative count must be above -134217728.",
            does: .read(.long, .namedKeys, .follower), traits: [.drawsAtRandom],
            body: .read(CollectionCommands.draw(from: .sortedSet))),
        Command(
            """
            ZRANGE key start stop [sortby: BYSCORE | BYLEX]@6.2.0 [REV]@6.2.0 [LIMIT offset
            count]@6.2.0 [WITHSCORES]
            """,
            "Answers the members between two indexes, scores or strings.",
            since: "1.2.0", group: .sortedSet, complexity: "O(log N + M) for M of N members.",
            flags: [.readonly], keys: "RO access", does: .read(.long, .namedKeys, .follower),
            body: .read(range())),
        Command(
            "ZRANGEBYLEX key min max [LIMIT offset count]",
            "Answers the members between two strings, where all have one score.",
            since: "2.8.9", group: .sortedSet, complexity: "O(log N + M) for M of N members.",
            flags: [.readonly], keys: "RO access", deprecatedSince: "6.2.0",
            replacedBy: "`ZRANGE` with `BYLEX`", does: .read(.long, .namedKeys, .follower),
            body: .read(range((.bytes, .first)))),
        Command(
            "ZRANGEBYSCORE key min:double max:double [WITHSCORES]@2.0.0 [LIMIT offset count]",
            "Answers the members between two scores.",
            since: "1.0.5", group: .sortedSet, complexity: "O(log N + M) for M of N members.",
            flags: [.readonly], keys: "RO access", deprecatedSince: "6.2.0",
            replacedBy: "`ZRANGE` with `BYSCORE`", does: .read(.long, .namedKeys, .follower),
            body: .read(range((.score, .first)))),
        Command(
            """
            ZRANGESTORE dst:key src:key min max [sortby: BYSCORE | BYLEX] [REV] [LIMIT offset
            count]
            """,
            "Stores what `ZRANGE` answers as a sorted set.",
            since: "6.2.0", group: .sortedSet, complexity: "O(log N) for each member.",
            flags: [.write, .denyOOM], keys: "OW update, RO access",
            does: .write(
                .long, .namedKeys, .store("zrangestore", .sortedSet), misses: .allButFirst),
            body: .write(zrangestore, weigh: weighRangeStore)),
        Command(
            "ZRANK key member [WITHSCORE]@7.2.0",
            "Answers the index of a member, counted from the lowest score.",
            since: "2.0.0", group: .sortedSet, complexity: "O(log N) for N members.",
            flags: [.readonly, .fast], keys: "RO access",
            does: .read(.brief, .namedKeys, .follower), body: .read(rank(from: .first))),
        Command(
            "ZREM key member [member ...]",
            "Removes members of a sorted set.",
            since: "1.2.0", group: .sortedSet, complexity: "O(log N) for each member.",
            flags: [.write, .fast], keys: "RW delete",
            does: .write(.brief, .namedKeys, .change("zrem", .sortedSet)),
            body: .write(
                CollectionCommands.removeMembers(of: .sortedSet),
                peek: CollectionCommands.peekRemoval(from: .sortedSet))),
        Command(
            "ZREMRANGEBYLEX key min max",
            "Removes the members between two strings, where all have one score.",
            since: "2.8.9", group: .sortedSet, complexity: "O(log N) for N members.",
            flags: [.write], keys: "RW delete",
            does: .write(.long, .namedKeys, .change("zremrangebylex", .sortedSet)),
            body: .write(removeRange(by: .bytes), peek: peekRemoveRange(by: .bytes))),
        Command(
            "ZREMRANGEBYRANK key start:integer stop:integer",
            "Removes the members between two indexes.",
            since: "2.0.0", group: .sortedSet, complexity: "O(log N) for N members.",
            flags: [.write], keys: "RW delete",
            does: .write(.long, .namedKeys, .change("zremrangebyrank", .sortedSet)),
            body: .write(removeRange(by: .rank), peek: peekRemoveRange(by: .rank))),
        Command(
            "ZREMRANGEBYSCORE key min:double max:double",
            "Removes the members between two scores.",
            since: "1.2.0", group: .sortedSet, complexity: "O(log N) for N members.",
            flags: [.write], keys: "RW delete",
            does: .write(.long, .namedKeys, .change("zremrangebyscore", .sortedSet)),
            body: .write(removeRange(by: .score), peek: peekRemoveRange(by: .score))),
        Command(
            "ZREVRANGE key start:integer stop:integer [WITHSCORES]",
            "Answers the members between two indexes, counted from the highest score.",
            since: "1.2.0", group: .sortedSet, complexity: "O(log N + M) for M of N members.",
            flags: [.readonly], keys: "RO access", deprecatedSince: "6.2.0",
            replacedBy: "`ZRANGE` with `REV`", does: .read(.long, .namedKeys, .follower),
            body: .read(range((.rank, .last)))),
        Command(
            "ZREVRANGEBYLEX key max min [LIMIT offset count]",
            "As `ZRANGEBYLEX`, the last member first.",
            since: "2.8.9", group: .sortedSet, complexity: "O(log N + M) for M of N members.",
            flags: [.readonly], keys: "RO access", deprecatedSince: "6.2.0",
            replacedBy: "`ZRANGE` with `BYLEX REV`", does: .read(.long, .namedKeys, .follower),
            body: .read(range((.bytes, .last)))),
        Command(
            "ZREVRANGEBYSCORE key max:double min:double [WITHSCORES] [LIMIT offset count]",
            "Answers the members between two scores, the highest first.",
            since: "2.2.0", group: .sortedSet, complexity: "O(log N + M) for M of N members.",
            flags: [.readonly], keys: "RO access", deprecatedSince: "6.2.0",
            replacedBy: "`ZRANGE` with `BYSCORE REV`", does: .read(.long, .namedKeys, .follower),
            body: .read(range((.score, .last)))),
        Command(
            "ZREVRANK key member [WITHSCORE]@7.2.0",
            "Answers the index of a member, counted from the highest score.",
            since: "2.0.0", group: .sortedSet, complexity: "O(log N) for N members.",
            flags: [.readonly, .fast], keys: "RO access",
            does: .read(.brief, .namedKeys, .follower), body: .read(rank(from: .last))),
        Command(
            "ZSCAN key cursor [MATCH pattern] [COUNT count] [NOSCORES]",
            "Answers the next members of a walk through a sorted set, with their scores.",
            since: "2.8.0", group: .sortedSet, complexity: "O(log N + M) for M of N members.",
            flags: [.readonly], keys: "RO access", tips: "nondeterministic_output",
            differs: "Also accepts Valkey's `NOSCORES`.",
            does: .read(.long, .namedKeys, .perReplica(.members(.sortedSet))),
            body: .read(CollectionCommands.scan(.sortedSet))),
        Command(
            "ZSCORE key member",
            "Answers the score of a member.",
            since: "1.2.0", group: .sortedSet, complexity: "O(log N) for N members.",
            flags: [.readonly, .fast], keys: "RO access",
            does: .read(.brief, .namedKeys, .follower), body: .read(score(asArray: false))),
        Command(
            """
            ZUNION numkeys key [key ...] [WEIGHTS weight:integer [weight:integer ...]]
            [AGGREGATE <aggregate: SUM | MIN | MAX | COUNT@8.8.0>] [WITHSCORES]
            """,
            "Answers the members that any of the sorted sets has.",
            since: "6.2.0", group: .sortedSet, complexity: "O(N log N) for N members in all.",
            flags: [.readonly, .movableKeys], keys: "RO access",
            does: .read(.long, .namedKeys, .follower),
            body: Combination.body(.union, of: .sortedSet, .answer)),
        Command(
            """
            ZUNIONSTORE destination numkeys key [key ...] [WEIGHTS weight:integer
            [weight:integer ...]] [AGGREGATE <aggregate: SUM | MIN | MAX | COUNT@8.8.0>]
            """,
            "Stores what `ZUNION` answers as a sorted set.",
            since: "2.0.0", group: .sortedSet, complexity: "O(N log N) for N members in all.",
            flags: [.write, .denyOOM, .movableKeys], keys: "OW update, RO access",
            does: .write(
                .long, .namedKeys, .store("zunionstore", .sortedSet), misses: .allButFirst),
            traits: [.unitesSources], body: Combination.body(.union, of: .sortedSet, .store)),
    ]
}
