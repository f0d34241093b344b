import RESP

/// All commands, found by name in a few nanoseconds.
package struct CommandTable: Sendable {
    package static let standard = CommandTable(CommandCatalog.linked.rows)

    /// The longest name there may be.
    private static let nameByteLimit = 24
    private static let bucketCountBits = 10
    private static let bucketCount = 1 << bucketCountBits

    /// A name in lower case.
    private struct PackedName: Equatable {
        var first: UInt64 = 0
        var second: UInt64 = 0
        var third: UInt64 = 0
        var byteCount = 0

        var bucket: Int {
            let mixed = (first ^ second << 7 ^ third << 13) &* 0x9E37_79B9_7F4A_7C15
            return Int(mixed >> (64 - CommandTable.bucketCountBits))
        }
    }

    private struct Bucket {
        var name = PackedName()
        /// -1 where the bucket is empty.
        var index = -1
    }

    private let commands: [Command]
    private var buckets: [Bucket]
    /// All commands, then the subcommands of each. A command's *row* is its place here.
    package let rows: [Command]
    /// For each command, the rows of its subcommands.
    package private(set) var subcommandRows: [Range<Int>] = []

    init(_ commands: [Command]) {
        precondition(commands.count * 2 < Self.bucketCount, "\(commands.count) commands")
        self.commands = commands
        rows = commands + commands.flatMap(\.subcommands)
        for command in commands {
            let first = subcommandRows.last?.upperBound ?? commands.count
            subcommandRows.append(first..<first + command.subcommands.count)
        }
        buckets = Array(repeating: Bucket(), count: Self.bucketCount)
        for (index, command) in commands.enumerated() {
            guard let name = Self.pack([UInt8](command.name.utf8).span) else {
                preconditionFailure("the name \(command.name) is too long")
            }
            var bucket = name.bucket
            while buckets[bucket].index >= 0 {
                precondition(buckets[bucket].name != name, "two commands named \(command.name)")
                bucket = (bucket + 1) % Self.bucketCount
            }
            buckets[bucket] = Bucket(name: name, index: index)
        }
    }

    package var count: Int { commands.count }

    package subscript(index: Int) -> Command {
        _read { yield commands[index] }
    }

    package func command(named name: Span<UInt8>) -> Command? { find(name).map { commands[$0] } }

    /// The row that `name` names: a word, or container and subcommand with a bar between them.
    package func row(named name: Span<UInt8>) -> Int? {
        var bar = 0
        while bar < name.count, name[bar] != UInt8(ascii: "|") { bar += 1 }
        guard let index = find(name.extracting(0..<bar)) else { return nil }
        return bar == name.count ? index : row(of: name.extracting((bar + 1)...), in: index)
    }

    /// The row of the command, or of the subcommand, that `request` is for.
    package func row(of request: borrowing Request) -> Int? {
        guard let index = find(request[0]) else { return nil }
        return subcommandRows[index].isEmpty || request.count < 2
            ? index : row(of: request[1], in: index)
    }

    private func row(of subcommand: Span<UInt8>, in container: Int) -> Int? {
        commands[container].subcommandIndex(subcommand).map {
            subcommandRows[container].lowerBound + $0
        }
    }

    // MARK: Hot path

    /// The index of the command that `name` names, whatever its case.
    package func find(_ name: Span<UInt8>) -> Int? {
        guard let packed = Self.pack(name) else { return nil }
        var bucket = packed.bucket
        while buckets[bucket].index >= 0 {
            if buckets[bucket].name == packed { return buckets[bucket].index }
            bucket = (bucket &+ 1) & (Self.bucketCount - 1)
        }
        return nil
    }

    @inline(__always)
    private static func pack(_ name: Span<UInt8>) -> PackedName? {
        guard 1...nameByteLimit ~= name.count else { return nil }
        var packed = PackedName()
        packed.byteCount = name.count
        packed.first = name.lowercasedWord(from: 0)
        if name.count > 8 { packed.second = name.lowercasedWord(from: 8) }
        if name.count > 16 { packed.third = name.lowercasedWord(from: 16) }
        return packed
    }
}
