import Lua
import RESP

/// Input: a byte that chooses a script, a byte that says how long its first argument is, that argument, and the second one.
enum ScriptFuzz {
    private static let workLimit = 30_000
    /// Each gets two arguments.
    private static let scripts = [
        "local v = cjson.decode(ARGV[1] .. ARGV[2]) return cjson.encode(v)",
        "return cmsgpack.pack(cmsgpack.unpack(ARGV[1] .. ARGV[2]))",
        "return struct.pack(ARGV[1], struct.unpack(ARGV[1], ARGV[2]))",
        "local s, n = ARGV[2]:gsub(ARGV[1], '%1%0') for w in ARGV[2]:gmatch(ARGV[1]) do n = n + 1 end "
            + "return {s, n, ARGV[2]:find(ARGV[1])}",
        "return assert(loadstring(ARGV[1] .. ARGV[2]))()",
    ]

    static func run(_ input: inout FuzzInput) throws(Finding) {
        let script = scripts[Int(input.byte()) % scripts.count]
        let (count, rest) = (Int(input.byte()), input.rest())
        let words = [Array(rest.prefix(count)), Array(rest.dropFirst(count))]
        let engine = LuaEngine { _, _ in false }
        let first = try run(script, words, on: engine)
        try expect(first.work <= workLimit, "\(first.work) units")
        var position = 0
        if first.ending == .answered {
            // Deeper ones are too deep for the decoder.
            let isRead = (try? ReplyDecoder.decode(first.reply.span, at: &position)) != nil
            try expect(!isRead || position == first.reply.count, "more than one reply")
        }
        _ = try run(scripts[0], [Array("[{},".utf8), Array("\"other\"]".utf8)], on: engine)
        try expect(try run(script, words, on: engine) == first, "another end after other scripts")
    }

    private struct End: Equatable {
        var ending: LuaEngine.Ending
        var work: Int
        var reply: [UInt8]
    }

    private static func run(
        _ script: String, _ words: [[UInt8]], on engine: LuaEngine
    ) throws(Finding) -> End {
        var bytes: [UInt8] = []
        var frame = RequestFrame()
        var reply = ReplyWriter()
        bytes.append(request: [[], [], []] + words)
        let source = LuaSource(Array(script.utf8), start: 0, isLibrary: false)
        guard let program = try? engine.program(of: source),
            (try? RequestParser().parse(bytes.span, into: &frame)) != nil
        else { throw Finding("\(script) can't be run") }
        let job = LuaEngine.Job(program, function: 0, keyCount: 0, seed: 1, workLimit: workLimit)
        let (ending, work) = engine.run(
            job, Request(bytes: bytes.span, frame: frame), into: &reply
        ) { _, answer in
            answer.ok()
            return 0
        }
        return End(ending: ending, work: work, reply: reply.bytes)
    }

    static var seeds: [[UInt8]] {
        func seed(_ script: UInt8, _ first: String, _ second: some Sequence<UInt8>) -> [UInt8] {
            [script, UInt8(first.utf8.count)] + first.utf8 + second
        }
        return [
            seed(0, #"{"a":[1,-2.5e3,true,null],"#, #""b\u00e9\n":{"c":"\ud83d\ude00"}}"#.utf8),
            seed(1, "", [0x82, 0xA1, 0x61, 0x93, 1, 0xCD, 1, 2, 0xC3, 0xD0, 0xFF, 0xC4, 2, 0, 1]),
            seed(1, "", [0xDC, 0, 2, 0xCB, 0x3F, 0xF8, 0, 0, 0, 0, 0, 0, 0xDE, 0, 1, 1, 0xC0]),
            seed(2, ">I2<i3Bc0!4sd", [0, 1, 2, 3, 4, 2, 97, 98, 99, 0] + [UInt8](0..<16)),
            seed(3, "(%a+)%s*=%b()[^%d]-", "key = (a(b)) other=(c) tail".utf8),
            seed(3, "^a*a*a*a*%f[b]()(.)%2$", "aaaaaaaaaaaaaaaaaaaaaaaabb".utf8),
            seed(
                4, "local t = {1, x = 2} ",
                "for k, v in pairs(t) do t[k] = v .. k end return t".utf8),
        ]
    }
}
