import Commands
import Primitives

/// The rows of the commands on lists.
extension ListCommands {
    static let rows: [Command] = [
        Command(
            """
            BLMOVE source destination <wherefrom: LEFT | RIGHT> <whereto: LEFT | RIGHT>
            timeout:double
            """,
            "As `LMOVE`, or waits for an element.",
            since: "6.2.0", group: .list, complexity: "O(1)",
            flags: [.write, .denyOOM, .noScript, .blocking, .handsOut],
            keys: "RW access delete, RW insert", does: .write(.brief, .namedKeys, .moveElement),
            body: .write(PopCommands.move(isBlocking: true))),
        Command(
            """
            BLMOVEM source destination <wherefrom: LEFT | RIGHT> <whereto: LEFT | RIGHT>
            timeout:double
            [how-many: <selector: COUNT count | EXACTLY exactly:integer> <ordering: OBO | BULK>]
            """,
            "As `LMOVEM`, or waits for enough elements.",
            since: "8.10.0", group: .list, complexity: "O(N) for N elements moved.",
            flags: [.write, .denyOOM, .blocking, .handsOut], keys: "RW access delete, RW insert",
            featureVersion: FeatureVersion.batchCommands, differs: Command.followsDocumentation,
            does: .write(.long, .namedKeys, .moveElement),
            body: .write(ListMove.body(isBlocking: true))),
        Command(
            "BLMPOP timeout:double numkeys key [key ...] <where: LEFT | RIGHT> [COUNT count]",
            "As `LMPOP`, or waits for elements.",
            since: "7.0.0", group: .list, complexity: "O(N + M) for N keys and M elements.",
            flags: [.write, .blocking, .movableKeys, .handsOut], keys: "RW access delete",
            does: .write(.long, .namedKeys, .popOfSeveral),
            body: .write(PopCommands.popSeveral(.list, isBlocking: true))),
        Command(
            "BLPOP key [key ...] timeout:double",
            "Takes the first element of one of the lists, or waits for one.",
            since: "2.0.0", group: .list, complexity: "O(N) for N keys.",
            flags: [.write, .noScript, .blocking, .handsOut], keys: "RW access delete",
            does: .write(.long, .namedKeys, .change("lpop", .list)),
            body: .write(PopCommands.blockingPop(.list, from: .first))),
        Command(
            "BRPOP key [key ...] timeout:double",
            "Takes the last element of one of the lists, or waits for one.",
            since: "2.0.0", group: .list, complexity: "O(N) for N keys.",
            flags: [.write, .noScript, .blocking, .handsOut], keys: "RW access delete",
            does: .write(.long, .namedKeys, .change("rpop", .list)),
            body: .write(PopCommands.blockingPop(.list, from: .last))),
        Command(
            "BRPOPLPUSH source destination timeout:double",
            "As `RPOPLPUSH`, or waits for an element.",
            since: "2.2.0", group: .list, complexity: "O(1)",
            flags: [.write, .denyOOM, .noScript, .blocking, .handsOut],
            keys: "RW access delete, RW insert", deprecatedSince: "6.2.0",
            replacedBy: "`BLMOVE` with `RIGHT LEFT`",
            does: .write(.brief, .namedKeys, .moveElement),
            body: .write(PopCommands.move(isBlocking: true))),
        Command(
            "LINDEX key index",
            "Answers the element at an index of a list.",
            since: "1.0.0", group: .list, complexity: "O(log N) for N elements.",
            flags: [.readonly], keys: "RO access", does: .read(.long, .namedKeys, .follower),
            body: .read(lindex)),
        Command(
            "LINSERT key <where: BEFORE | AFTER> pivot element",
            "Adds an element to a list, next to another one.",
            since: "2.2.0", group: .list, complexity: "O(N) for N elements before the pivot.",
            flags: [.write, .denyOOM], keys: "RW insert",
            does: .write(.long, .namedKeys, .change("linsert", .list)), body: .write(linsert)),
        Command(
            "LLEN key",
            "Answers how many elements a list has.",
            since: "1.0.0", group: .list, complexity: "O(1)", flags: [.readonly, .fast], keys: "RO",
            does: .read(.brief, .namedKeys, .follower),
            body: .read(CollectionCommands.count(of: .list))),
        Command(
            "LMOVE source destination <wherefrom: LEFT | RIGHT> <whereto: LEFT | RIGHT>",
            "Moves an element from an end of a list to an end of another.",
            since: "6.2.0", group: .list, complexity: "O(1)", flags: [.write, .denyOOM, .handsOut],
            keys: "RW access delete, RW insert", does: .write(.brief, .namedKeys, .moveElement),
            body: .write(PopCommands.move(isBlocking: false), peek: PopCommands.peekMove)),
        Command(
            """
            LMOVEM source destination <wherefrom: LEFT | RIGHT> <whereto: LEFT | RIGHT>
            [how-many: <selector: COUNT count | EXACTLY exactly:integer> <ordering: OBO | BULK>]
            """,
            "Moves several elements from one list to another, and returns them in their new order.",
            since: "8.10.0", group: .list, complexity: "O(N) for N elements moved.",
            flags: [.write, .denyOOM, .handsOut], keys: "RW access delete, RW insert",
            featureVersion: FeatureVersion.batchCommands,
            differs: Command.followsDocumentation + " A missing source always gives null.",
            does: .write(.long, .namedKeys, .moveElement),
            body: .write(ListMove.body(isBlocking: false), peek: ListMove.peek)),
        Command(
            "LMPOP numkeys key [key ...] <where: LEFT | RIGHT> [COUNT count]",
            "Takes elements from the first of the lists that has some.",
            since: "7.0.0", group: .list, complexity: "O(N + M) for N keys and M elements.",
            flags: [.write, .movableKeys, .handsOut], keys: "RW access delete",
            does: .write(.long, .namedKeys, .popOfSeveral),
            body: .write(
                PopCommands.popSeveral(.list, isBlocking: false),
                peek: PopCommands.peekSeveral(.list))),
        Command(
            "LPOP key [count]@6.2.0",
            "Takes the first elements of a list.",
            since: "1.0.0", group: .list, complexity: "O(1) for each element.",
            flags: [.write, .fast, .handsOut], keys: "RW access delete",
            does: .write(.brief, .namedKeys, .change("lpop", .list)),
            body: PopCommands.pop(.list, from: .first)),
        Command(
            """
            LPOS key element [RANK rank:integer] [COUNT num-matches:integer] [MAXLEN
            len:integer]
            """,
            "Answers at which indexes a list has an element.",
            since: "6.0.6", group: .list, complexity: "O(N) for N elements that are passed.",
            flags: [.readonly], keys: "RO access", does: .read(.long, .namedKeys, .follower),
            body: .read(lpos)),
        Command(
            "LPUSH key element [element ...]",
            "Adds elements at the front of a list.",
            since: "1.0.0", group: .list, complexity: "O(1) for each element.",
            flags: [.write, .denyOOM, .fast], keys: "RW insert",
            does: .write(.brief, .namedKeys, .change("lpush", .list)),
            body: .write(push(at: .first))),
        Command(
            "LPUSHX key element [element ...]",
            "Adds elements at the front of a list, if there is one.",
            since: "2.2.0", group: .list, complexity: "O(1) for each element.",
            flags: [.write, .denyOOM, .fast], keys: "RW insert",
            does: .write(.brief, .namedKeys, .change("lpush", .list)),
            body: .write(push(at: .first, makesKey: false))),
        Command(
            "LRANGE key start:integer stop:integer",
            "Answers the elements of a list between two indexes.",
            since: "1.0.0", group: .list, complexity: "O(log N + M) for M of N elements.",
            flags: [.readonly], keys: "RO access", does: .read(.long, .namedKeys, .follower),
            body: .read(lrange)),
        Command(
            "LREM key count element",
            "Removes the elements of a list that are equal to one.",
            since: "1.0.0", group: .list, complexity: "O(N) for N elements that are passed.",
            flags: [.write], keys: "RW delete",
            does: .write(.long, .namedKeys, .change("lrem", .list)),
            body: .write(lrem, peek: CollectionCommands.peekRemoval(from: .list))),
        Command(
            "LSET key index element",
            "Replaces the element at an index of a list.",
            since: "1.0.0", group: .list, complexity: "O(log N) for N elements.",
            flags: [.write, .denyOOM], keys: "RW update",
            does: .write(.long, .namedKeys, .change("lset", .list)), body: .write(lset)),
        Command(
            "LTRIM key start:integer stop:integer",
            "Keeps only the elements of a list between two indexes.",
            since: "1.0.0", group: .list, complexity: "O(log N) for N elements.", flags: [.write],
            keys: "RW delete", does: .write(.long, .namedKeys, .trim),
            body: .write(ltrim, peek: peekLtrim)),
        Command(
            "RPOP key [count]@6.2.0",
            "Takes the last elements of a list.",
            since: "1.0.0", group: .list, complexity: "O(1) for each element.",
            flags: [.write, .fast, .handsOut], keys: "RW access delete",
            does: .write(.brief, .namedKeys, .change("rpop", .list)),
            body: PopCommands.pop(.list, from: .last)),
        Command(
            "RPOPLPUSH source destination",
            "Moves the last element of a list to the front of another.",
            since: "1.2.0", group: .list, complexity: "O(1)", flags: [.write, .denyOOM, .handsOut],
            keys: "RW access delete, RW insert", deprecatedSince: "6.2.0",
            replacedBy: "`LMOVE` with `RIGHT LEFT`", does: .write(.brief, .namedKeys, .moveElement),
            body: .write(PopCommands.move(isBlocking: false), peek: PopCommands.peekMove)),
        Command(
            "RPUSH key element [element ...]",
            "Adds elements at the end of a list.",
            since: "1.0.0", group: .list, complexity: "O(1) for each element.",
            flags: [.write, .denyOOM, .fast], keys: "RW insert",
            does: .write(.brief, .namedKeys, .change("rpush", .list)),
            body: .write(push(at: .last))),
        Command(
            "RPUSHX key element [element ...]",
            "Adds elements at the end of a list, if there is one.",
            since: "2.2.0", group: .list, complexity: "O(1) for each element.",
            flags: [.write, .denyOOM, .fast], keys: "RW insert",
            does: .write(.brief, .namedKeys, .change("rpush", .list)),
            body: .write(push(at: .last, makesKey: false))),
    ]
}
