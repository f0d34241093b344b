import Commands

extension BitmapCommands {
    static let rows: [Command] = [
        Command(
            "BITCOUNT key [range: start:integer end:integer [unit: BYTE | BIT]@7.0.0]",
            "Counts the bits of a string that are 1.",
            since: "2.6.0", group: .bitmap, complexity: "O(N) for N bytes.", flags: [.readonly],
            keys: "RO access", does: .read(.long, .namedKeys, .follower), body: .read(bitcount)),
        Command(
            """
            BITFIELD key [<operation: GET encoding offset | [overflow: OVERFLOW <WRAP | SAT | FAIL>]
            <write: SET encoding offset value:integer | INCRBY encoding offset increment>> ...]
            """,
            "Reads, sets and increments integers of up to 64 bits within a string.",
            since: "3.2.0", group: .bitmap, complexity: "O(1) for each operation.",
            flags: [.write, .denyOOM], keys: "RW access update variable_flags",
            keyNotes: "Only SET and INCRBY change the key.",
            differs: "A written field must end within the maximum string size of 512 MiB.",
            does: .write(.long, .namedKeys, .change("setbit", .string)), traits: [.extendsString],
            permissions: .bitfield,
            body: .write(bitfield, peek: peekBitfield, weigh: weighBitfield)),
        Command(
            "BITFIELD_RO key [<GET encoding offset> [GET encoding offset ...]]",
            "Reads integers of up to 64 bits within a string.",
            since: "6.0.0", group: .bitmap, complexity: "O(1) for each operation.",
            flags: [.readonly, .fast], keys: "RO access",
            does: .read(.brief, .namedKeys, .follower), body: .read(bitfieldReadOnly)),
        Command(
            """
            BITOP <operation: AND | OR | XOR | NOT | DIFF@8.2.0 | DIFF1@8.2.0 | ANDOR@8.2.0 | ONE@8.2.0>
            destkey:key key [key ...]
            """,
            "Combines strings bit by bit and stores the result.",
            since: "2.6.0", group: .bitmap, complexity: "O(N) for N bytes in all.",
            flags: [.write, .denyOOM], keys: "OW update, RO access",
            does: .write(.long, .namedKeys, .store("set", .string), misses: .allButFirst),
            traits: [.unitesSources], body: .write(BitOperation.write, weigh: BitOperation.weigh)),
        Command(
            "BITPOS key bit:integer [range: start:integer [end:integer [unit: BYTE | BIT]@7.0.0]]",
            "Finds the first bit of a string that is 1, or 0.",
            since: "2.8.7", group: .bitmap, complexity: "O(N) for N bytes.", flags: [.readonly],
            keys: "RO access", does: .read(.long, .namedKeys, .follower), body: .read(bitpos)),
        Command(
            "GETBIT key offset",
            "Answers a bit of a string.",
            since: "2.2.0", group: .bitmap, complexity: "O(1)", flags: [.readonly, .fast],
            keys: "RO access", does: .read(.brief, .namedKeys, .follower), body: .read(getbit)),
        Command(
            "SETBIT key offset value:integer",
            "Sets a bit of a string, and answers what it was.",
            since: "2.2.0", group: .bitmap,
            complexity: "O(1), and O(N) if the string grows by N bytes.",
            flags: [.write, .denyOOM],
            keys: "RW access update", does: .write(.long, .namedKeys, .change("setbit", .string)),
            traits: [.extendsString], body: .write(setbit, peek: peekSetbit, weigh: weighSetbit)),
    ]
}
