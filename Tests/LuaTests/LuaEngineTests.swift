import Expectations
import Foundation
import Lua
import RESP
import Testing

@Suite("Lua's engine") struct LuaEngineTests {
    private static let directory = URL(filePath: #filePath).deletingLastPathComponent()
        .appending(path: "Scripts")

    /// One script a line.
    private static func scripts(_ name: String) throws -> [String] {
        try String(contentsOf: directory.appending(path: name), encoding: .utf8)
            .split(separator: "\n").map(String.init)
    }

    private struct End: Equatable {
        /// `nil` if it can't be compiled.
        var ending: LuaEngine.Ending?
        var work = 0
        var reply: [UInt8]

        var text: String { String(decoding: reply, as: UTF8.self) }
    }

    /// Each command is answered `OK`.
    private func run(
        _ script: String, on engine: LuaEngine = LuaEngine { _, _ in true }, limit: Int = 4_000_000,
        isAnswered: Bool = true, garbage: LuaEngine.Garbage = .kept, isLibrary: Bool = false,
        adjust: (inout LuaEngine.Job) -> Void = { _ in }, observe: (([UInt8]) -> Void)? = nil
    ) throws -> End {
        let program: LuaProgram
        do throws(LuaEngine.Refusal) {
            program = try engine.program(
                of: LuaSource(Array(script.utf8), start: 0, isLibrary: isLibrary))
        } catch {
            return End(reply: Array("-\(error.text)".utf8))
        }
        var bytes: [UInt8] = []
        var frame = RequestFrame()
        bytes.append(request: [[], [], []])
        _ = try RequestParser().parse(bytes.span, into: &frame)
        var reply = ReplyWriter(isDiscarding: !isAnswered)
        var job = LuaEngine.Job(program, function: 0, keyCount: 0, seed: 7, workLimit: limit)
        job.garbage = garbage
        adjust(&job)
        let (ending, work) = engine.run(job, Request(bytes: bytes.span, frame: frame), into: &reply)
        { request, answer in
            observe?(request.indices.map { request[$0] })
            answer.ok()
            return 30
        }
        return End(ending: ending, work: work, reply: reply.bytes)
    }

    @Test(
        "ends what would never end, alike in a new engine and in one that has run the others",
        arguments: [LuaEngine.Garbage.kept, .collected])
    func nasty(garbage: LuaEngine.Garbage) throws {
        let used = LuaEngine { _, _ in true }
        for script in try Self.scripts("nasty.txt") {
            let end = try run(script, on: used, garbage: garbage)
            expect(end.ending != .answered || end.text.hasPrefix("-"), "\(script)")
            let other = try run(script, isAnswered: false, garbage: garbage)
            expect(other.ending == end.ending && other.work == end.work, "\(script)")
        }
    }

    /// Where a script meets its limit follows from these numbers. Other ones need another feature version.
    @Test("counts the work that it always did") func work() throws {
        let used = LuaEngine { _, _ in true }
        var lines: [String] = []
        for script in try Self.scripts("compared.txt") {
            let end = try run(script, on: used)
            try expect(run(script), equals: end, "\(script)")
            lines.append("\(end.work)")
        }
        try compare(lines, withFile: "work.txt")
    }

    private func compare(_ lines: [String], withFile name: String) throws {
        let file = Self.directory.appending(path: name)
        if ProcessInfo.processInfo.environment["MARTLET_REWRITE"] == "1" {
            try (lines.joined(separator: "\n") + "\n").write(
                to: file, atomically: true, encoding: .utf8)
        }
        try expect(Self.scripts(name), equals: lines)
    }

    /// The digests are those of release 0.2.0, whose log entries must replay alike. Never regenerate them.
    @Test(
        "gives random programs the replies, heap sizes and work of released versions",
        arguments: [
            ("patterns", 0xB8C3_9D98_215B_A3AB), ("struct", 0xA785_F7A3_D683_D50C),
            ("tables", 0xBC25_8170_1F02_6424),
        ] as [(String, UInt64)])
    func randomPrograms(topic: String, expected: UInt64) throws {
        let engine = LuaEngine { _, _ in true }
        let lines = try Self.scripts("random-common.lua") + Self.scripts("random-\(topic).lua")
        let program = lines.joined(separator: "\n")
        var digest: UInt64 = 0
        for seed in 1...200 {
            let end = try run("math.randomseed(\(seed)) \(program)", on: engine)
            for byte in Array("\(end.work)".utf8) + (end.ending == .answered ? end.reply : []) {
                digest = (digest ^ UInt64(byte)) &* 0x100_0000_01B3
            }
        }
        expect(digest, equals: expected)
    }

    @Test(
        "lets nothing catch the end",
        arguments: [
            "pcall(function() while true do end end) return 1",
            "xpcall(function() error('x') end, function() while true do end end) return 1",
            "coroutine.resume(coroutine.create(function() while true do end end)) return 1",
        ])
    func caught(script: String) throws {
        try expect(run(script, limit: 100_000).ending, equals: .outOfWork)
    }

    @Test(
        "bounds memory, however much work is allowed",
        arguments: [LuaEngine.Garbage.kept, .collected])
    func memory(garbage: LuaEngine.Garbage) throws {
        let script = "local t = {} for i = 1, 100 do t[i] = string.rep('x', 1e6) .. i end"
        try expect(run(script, limit: 100_000_000, garbage: garbage).ending, equals: .outOfMemory)
    }

    @Test(
        "gives scripts no way out",
        arguments: [
            "io", "os", "debug", "require", "dofile", "loadfile", "package", "getfenv", "newproxy",
        ])
    func missing(name: String) throws {
        expect(try run("return \(name)").text.contains("nonexistent global variable"))
    }

    @Test("keeps nothing of a script for the next one") func forgets() throws {
        let engine = LuaEngine { _, _ in true }
        _ = try run("cjson.encode_number_precision(2) pcall(rawset, string, 'x', 1)", on: engine)
        try expect(
            run("return cjson.encode(1.234) .. tostring(string.x)", on: engine).text,
            equals: "$8\r\n1.234nil\r\n")
    }

    // MARK: Garbage collection

    /// Each script of `garbage.txt` returns `true`, as it does on Redis 7.0.
    @Test(
        "frees what is unreachable, and nothing else",
        arguments: [LuaEngine.Garbage.collected, .collectedEagerly])
    func reachability(garbage: LuaEngine.Garbage) throws {
        let engine = LuaEngine { _, _ in true }
        for script in try Self.scripts("garbage.txt") {
            let end = try run(script, on: engine, limit: 20_000_000, garbage: garbage)
            expect(end.text, equals: ":1\r\n", "\(script)")
        }
    }

    @Test("gives the same replies if it collects at every safe point") func eagerCollection() throws
    {
        let engine = LuaEngine { _, _ in true }
        for script in try Self.scripts("compared.txt") {
            let eager = try run(script, on: engine, limit: 400_000_000, garbage: .collectedEagerly)
            try expect(eager.text, equals: run(script, on: engine).text, "\(script)")
        }
    }

    /// These numbers belong to feature version 15. Other ones need another version.
    @Test("collects at the same points and for the same work in every engine")
    func collectedWork() throws {
        let used = LuaEngine { _, _ in true }
        var lines: [String] = []
        for script in try Self.scripts("compared.txt") + Self.scripts("garbage.txt") {
            let end = try run(script, on: used, garbage: .collected)
            try expect(run(script, garbage: .collected), equals: end, "\(script)")
            lines.append("\(end.work)")
        }
        let reuse = """
            local t, sizes = {}, 0
            for i = 1, 2000 do
              local text = ('x'):rep(math.random(9000))
              if i % 100 == 0 then t[{text}] = i end
              sizes = sizes + gcinfo()
            end
            local order = {}
            for key, i in pairs(t) do order[#order + 1] = i .. tostring(key):sub(-7) end
            return redis.status_reply(sizes .. ' ' .. table.concat(order, ' '))
            """
        let end = try run(reuse, on: used, garbage: .collected)
        try expect(run(reuse, garbage: .collected), equals: end)
        lines.append("\(end.work) \(end.text.dropLast())")
        try compare(lines, withFile: "work-collected.txt")
    }

    @Test(
        "limits live data, not garbage",
        arguments: [
            // Growing strings, which fit into none of the earlier ones' blocks.
            "local s, part = '', ('x'):rep(1e4) for i = 1, 130 do s = s .. part end",
            // No instruction of this loop allocates.
            "for i = 1, 80 do string.rep('x', 1e6 + i) end",
            // Errors that abandon a buffer.
            "local t = {('x'):rep(1e6), {}} for i = 1, 80 do pcall(table.concat, t) end",
            // Live data takes four fifths of the limit.
            "local t, s = {}, ('x'):rep(1e5) for i = 1, 1000 do t[i % 530] = s .. i end",
        ])
    func garbage(script: String) throws {
        try expect(run(script, limit: 20_000_000).ending, equals: .outOfMemory)
        try expect(run(script, limit: 20_000_000, garbage: .collected).text, equals: "$-1\r\n")
    }

    @Test("charges collections, and ends in the middle of one") func chargedCollection() throws {
        let engine = LuaEngine { _, _ in true }
        let script =
            "local t = {} for i = 1, 1e4 do t[i] = {} end for i = 1, 200 do collectgarbage() end"
        try expect(run(script, on: engine).ending, equals: .answered)
        try expect(run(script, on: engine, garbage: .collected).ending, equals: .outOfWork)
        let next = "collectgarbage() return tostring({}) .. collectgarbage('count')"
        try expect(
            run(next, on: engine, garbage: .collected), equals: run(next, garbage: .collected))
    }

    @Test("traces a library's variables, and resets them for each call") func library() throws {
        let library = """
            local kept, dropped = {}, {}
            for i = 1, 50 do kept[i], dropped[i] = {'old' .. i}, 'dropped' .. i end
            redis.register_function('f', function()
              dropped = nil
              for i = 1, 50 do kept[#kept + 1] = {'new' .. i} end
              error(#kept .. kept[7][1] .. kept[57][1], 0)
            end)
            """
        let engine = LuaEngine { _, _ in true }
        let first = try run(library, on: engine, garbage: .collectedEagerly, isLibrary: true)
        expect(first.text.hasPrefix("-ERR 100old7new7 script: f, "))
        try expect(
            run(library, on: engine, garbage: .collectedEagerly, isLibrary: true), equals: first)
    }

    /// The first limit suspends the run by its work. With the second, it reaches the smaller memory limit of inline runs.
    @Test(
        "repeats its collections when a suspended run continues", arguments: [900_000, 20_000_000])
    func suspension(inlineWorkLimit: Int) throws {
        let script = """
            local t, s = {}, ('x'):rep(5e5)
            for i = 1, 140 do
              t[i] = s .. i
              local garbage = s:sub(i * 3000)
              redis.call('ECHO', collectgarbage('count'), tostring({}))
            end
            """
        var requests: [[UInt8]] = []
        func attempt(on engine: LuaEngine, inlineWorkLimit: Int? = nil) throws -> End {
            try run(
                script, on: engine, limit: 20_000_000, garbage: .collected,
                adjust: { ($0.memoryLimit, $0.inlineWorkLimit) = (256 << 20, inlineWorkLimit) },
                observe: { requests.append($0) })
        }
        let (loop, worker) = (LuaEngine { _, _ in true }, LuaEngine { _, _ in true })
        let (whole, expected) = (try attempt(on: worker), requests)
        expect(whole.ending == .answered && expected.count == 140)
        requests = []
        try expect(attempt(on: loop, inlineWorkLimit: inlineWorkLimit).ending, equals: .suspended)
        worker.resume(loop.takeTranscript())
        try expect(attempt(on: worker), equals: whole)
        expect(requests, equals: expected)
    }
}
