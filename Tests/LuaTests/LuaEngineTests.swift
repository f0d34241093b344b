import Foundation
import Lua
import RESP
import Testing

@Suite("Lua's engine") struct LuaEngineTests {
    private static let folder = URL(filePath: #filePath).deletingLastPathComponent()
        .appending(path: "Scripts")

    /// One script a line.
    private static func scripts(_ name: String) throws -> [String] {
        try String(contentsOf: folder.appending(path: name), encoding: .utf8)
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
        isAnswered: Bool = true
    ) throws -> End {
        let program: LuaProgram
        do throws(LuaEngine.Refusal) {
            program = try engine.program(
                of: LuaSource(Array(script.utf8), start: 0, isLibrary: false))
        } catch {
            return End(reply: Array("-\(error.text)".utf8))
        }
        var bytes: [UInt8] = []
        var frame = RequestFrame()
        bytes.append(request: [[], [], []])
        _ = try RequestParser().parse(bytes.span, into: &frame)
        var reply = ReplyWriter(isDiscarding: !isAnswered)
        let job = LuaEngine.Job(program, function: 0, keyCount: 0, seed: 7, workLimit: limit)
        let (ending, work) = engine.run(job, Request(bytes: bytes.span, frame: frame), into: &reply)
        { _, answer in
            answer.ok()
            return 30
        }
        return End(ending: ending, work: work, reply: reply.bytes)
    }

    @Test("ends what would never end, alike in a new engine and in one that has run the others")
    func nasty() throws {
        let used = LuaEngine { _, _ in true }
        for script in try Self.scripts("nasty.txt") {
            let end = try run(script, on: used)
            #expect(end.ending != .answered || end.text.hasPrefix("-"), "\(script)")
            let other = try run(script, isAnswered: false)
            #expect(other.ending == end.ending && other.work == end.work, "\(script)")
        }
    }

    /// Where a script meets its limit follows from these numbers. Other ones need another apply level.
    @Test("counts the work that it always did") func work() throws {
        let used = LuaEngine { _, _ in true }
        var lines: [String] = []
        for script in try Self.scripts("compared.txt") {
            let end = try run(script, on: used)
            #expect(try run(script) == end, "\(script)")
            lines.append("\(end.work)")
        }
        let file = Self.folder.appending(path: "work.txt")
        if ProcessInfo.processInfo.environment["MARTLET_REWRITE"] == "1" {
            try (lines.joined(separator: "\n") + "\n").write(
                to: file, atomically: true, encoding: .utf8)
        }
        #expect(try Self.scripts("work.txt") == lines)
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
        #expect(digest == expected)
    }

    @Test(
        "lets nothing catch the end",
        arguments: [
            "pcall(function() while true do end end) return 1",
            "xpcall(function() error('x') end, function() while true do end end) return 1",
            "coroutine.resume(coroutine.create(function() while true do end end)) return 1",
        ])
    func caught(script: String) throws {
        #expect(try run(script, limit: 100_000).ending == .outOfWork)
    }

    @Test("bounds memory, however much work is allowed") func memory() throws {
        let script = "local t = {} for i = 1, 100 do t[i] = string.rep('x', 1e6) .. i end"
        #expect(try run(script, limit: 100_000_000).ending == .outOfMemory)
    }

    @Test(
        "gives scripts no way out",
        arguments: [
            "io", "os", "debug", "require", "dofile", "loadfile", "package", "getfenv", "newproxy",
        ])
    func missing(name: String) throws {
        #expect(try run("return \(name)").text.contains("nonexistent global variable"))
    }

    @Test("keeps nothing of a script for the next one") func forgets() throws {
        let engine = LuaEngine { _, _ in true }
        _ = try run("cjson.encode_number_precision(2) pcall(rawset, string, 'x', 1)", on: engine)
        #expect(
            try run("return cjson.encode(1.234) .. tostring(string.x)", on: engine).text
                == "$8\r\n1.234nil\r\n")
    }
}
