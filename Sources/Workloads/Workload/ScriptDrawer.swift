import Primitives

/// Draws scripts from a small grammar, and the requests that load and run them.
///
/// A script writes down all that it sees. So whatever differs between replicas while it runs shows in their states.
package enum ScriptDrawer {
    /// What the simulator's clusters set `script-work-limit` to: the longest scripts meet it.
    package static let workLimits = [8000, 15000, 25000]

    private static let beginning = """
        local function note(value) redis.call('SET', KEYS[1] .. ':seen', redis.sha1hex( \
        (redis.call('GET', KEYS[1] .. ':seen') or '') .. select(2, pcall(cjson.encode, value)))) end
        """
    /// What `EVALSHA` asks for, and its SHA-1.
    private static let known = (
        text: "return redis.call('INCR', KEYS[1] .. ':calls')",
        id: "6788f4518948280c2c53b087aed2c92a869cbdde"
    )

    static func draw(
        keys: [[UInt8]], serial: Int, _ generator: inout SeededGenerator
    ) -> [[UInt8]] {
        let key = generator.choice(of: keys)
        let body = body(keys: keys, serial: serial, &generator)
        func run(_ words: String...) -> [[UInt8]] { (words + ["1"]).map { .ascii($0) } + [key] }
        func send(_ words: String...) -> [[UInt8]] { words.map { .ascii($0) } }
        switch generator.below(20) {
        case 0: return send("SCRIPT", "LOAD", known.text)
        case 1: return send(generator.choice(of: ["SCRIPT", "FUNCTION"]), "FLUSH")
        case 2:
            return send(
                "FUNCTION", "LOAD", "REPLACE",
                "#!lua name=drawn\nredis.register_function('f', function(KEYS) \(body) end)")
        case 3, 4: return run("FCALL", "f")
        case 5, 6: return run("EVALSHA", known.id)
        case 7: return run("EVAL", known.text)
        case 8: return run("EVAL_RO", body)
        default: return run("EVAL", body)
        }
    }

    private static func body(
        keys: [[UInt8]], serial: Int, _ generator: inout SeededGenerator
    ) -> String {
        let count = generator.number(in: 1...4)
        return ([beginning] + (0..<count).map { _ in statement(keys, serial, &generator) })
            .joined(separator: "\n")
    }

    private static func statement(
        _ keys: [[UInt8]], _ serial: Int, _ generator: inout SeededGenerator
    ) -> String {
        switch generator.below(12) {
        case 0: return "note(redis.call('TIME'))"
        case 1: return "note(math.random(1000000))"
        case 2:
            return "do local t, s = {}, '' for i = 1, 6 do t[{}] = i t['k' .. i] = -i end "
                + "for _, v in pairs(t) do s = s .. v end "
                + "t = setmetatable({{}, t}, {__mode = 'v'}) collectgarbage() "
                + "note{s, #t, tostring({}), collectgarbage('count')} end"
        case 3: return "if math.random(2) == 1 then error('in the middle') end"
        case 4: return "for i = 1, 300 do redis.call('INCR', KEYS[1] .. ':turns') end"
        case 5: return "note(redis.pcall('KEYS', KEYS[1] .. '*'))"
        default:
            let words = RequestDrawer.draw(keys: keys, serial: serial, &generator)
            let literals = words.map { "'" + $0.map { "\\\($0)" }.joined() + "'" }
            let call = generator.choice(of: ["pcall", "pcall", "call"])
            return "note(redis.\(call)(\(literals.joined(separator: ", "))))"
        }
    }
}
