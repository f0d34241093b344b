import Expectations
import Primitives
import RESP
import Testing

@testable import Backup

@Suite("Following a server") struct FollowingTests {
    private static func change(_ words: [[UInt8]], in database: UInt64 = 2) throws -> SourceChange {
        var bytes: [UInt8] = []
        bytes.append(request: words)
        var frame = RequestFrame()
        _ = try RequestParser().parse(bytes.span, into: &frame)
        return SourceChange(Request(bytes: bytes.span, frame: frame), in: database)
    }

    private static func change(_ text: String) throws -> SourceChange {
        try change(text.split(separator: " ").map { Array($0.utf8) })
    }

    private static func key(_ name: String, in database: UInt64 = 2) -> SourceKey {
        SourceKey(database: database, name: Array(name.utf8))
    }

    @Test(
        "finds the keys that a command has changed",
        arguments: [
            ("set a 1 PXAT 5", ["a"]), ("DEL a b", ["a", "b"]), ("MSET a 1 b 2", ["a", "b"]),
            ("RENAME a b", ["a", "b"]), ("SORT a LIMIT 0 1 STORE b", ["a", "b"]),
            ("ZUNIONSTORE a 2 b c WEIGHTS 1 2", ["a", "b", "c"]),
            ("XGROUP SETID a g 1-1 ENTRIESREAD 1", ["a"]),
            ("GEORADIUS a 0 0 1 km STORE b", ["a", "b"]), ("BITOP AND a b", ["a", "b"]),
            ("COPY a b", ["b"]),
        ])
    func keys(command: String, names: [String]) throws {
        try expect(Self.change(command), equals: .keys(names.map { Self.key($0) }))
    }

    @Test("knows the commands that reach into other databases, or name no keys")
    func others() throws {
        try expect(Self.change("MOVE a 5"), equals: .keys([Self.key("a"), Self.key("a", in: 5)]))
        try expect(Self.change("COPY a db DB 7 REPLACE"), equals: .keys([Self.key("db", in: 7)]))
        try expect(Self.change("SELECT 11"), equals: .database(11))
        try expect(Self.change("SWAPDB 0 1"), equals: .everything)
        try expect(Self.change("flushdb"), equals: .flushed(DatabaseSet.only(2)))
        expect(
            try Self.change("BF.ADD a 1") == .unknownKeys
                && Self.change("XGROUP NEW a") == .unknownKeys)
        expect(
            try Self.change("PUBLISH a b") == .nothing
                && Self.change("REPLCONF GETACK *") == .question)
        expect(
            try Self.change("EVAL x 0") == .script && Self.change("RESTORE-ASKING a 0 x") == .slots)
    }

    @Test("names only words of the command as keys, whatever they are", arguments: 0..<20)
    func anyWords(seed: UInt64) throws {
        var generator = SeededGenerator(seed: seed)
        let names = [
            "MOVE", "COPY", "SELECT", "SORT", "ZUNIONSTORE", "XGROUP", "LMPOP", "MSET", "GEORADIUS",
            "XREADGROUP",
        ]
        let others = [
            "", "0", "1", "2", "-1", "99999999999999999999", "DB", "STORE", "STREAMS", "SETID", "a",
        ]
        for _ in 0..<500 {
            var words = [names[generator.below(names.count)]]
            for _ in 0..<generator.below(8) { words.append(others[generator.below(others.count)]) }
            let request = words.map { Array($0.utf8) }
            guard case .keys(let keys) = try Self.change(request) else { continue }
            expect(
                !keys.isEmpty && keys.allSatisfy { request.dropFirst().contains($0.name) },
                "\(words)")
        }
    }

    @Test(
        "reads the address of a server",
        arguments: [
            ("redis://old", "old:6379", nil, nil), ("redis://old:7/", "old:7", nil, nil),
            ("redis://[::1]:7", "[::1]:7", nil, nil),
            ("redis://:p%40ss@old:7", "old:7", nil, "p@ss"),
            ("redis://me:a@b:c%zz@old:7", "old:7", "me", "a@b:c%zz"),
            ("redis://word@old:7", "old:7", nil, "word"),
        ] as [(String, String, String?, String?)])
    func address(url: String, address: String, user: String?, password: String?) throws {
        let access = try SourceAccess(url: url)
        expect(
            "\(access.address)" == address && access.server.user == user
                && access.server.password == password)
    }

    @Test(
        "refuses other addresses, and never shows their passwords",
        arguments: ["redis://:hidden@old/3", "redis://:hidden@"])
    func wrongAddress(url: String) {
        let failure = #expect(throws: BackupFailure.self) { try SourceAccess(url: url) }
        expect(failure?.description.contains("hidden"), equals: false)
    }

    @Test("reads what DUMP has answered, also after its deadline, and makes removals")
    func dumped() throws {
        var values = DumpedKeys()
        let payload: [UInt8] = [0, 1, 0x76, 10, 0] + Array(repeating: 0, count: 8)
        expect(values.add(Self.key("a"), payload: payload, deadline: 5), equals: true)
        expect(values.add(Self.key("b", in: 0), payload: payload, deadline: nil), equals: true)
        expect(values.add(Self.key("c"), payload: [0, 1], deadline: nil), equals: false)
        values.addRemoval(of: Self.key("d"))
        var found: [String] = []
        _ = try values.read(named: "", zero: .sharded) { key in
            found.append(
                "\(String(decoding: key.name, as: UTF8.self)) \(key.database.number ?? -1) \(min(key.endsAt, 99))"
            )
        }
        expect(found, equals: ["a 2 5", "b -1 99", "d 2 1"])
    }
}
