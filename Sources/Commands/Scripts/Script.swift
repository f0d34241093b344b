import Lua
import Primitives
import RESP

/// A script's text, with what its first line says.
package final class Script: Sendable {
    /// Of a script or a library.
    static let byteLimit = 1 << 20

    package let source: LuaSource
    let flags: ScriptFlags

    init(_ text: Span<UInt8>, id: ScriptID? = nil) throws(CommandError) {
        let line = try FirstLine(of: text, else: "ERR Invalid script shebang")
        var flags: ScriptFlags = line == nil ? [] : .areDeclared
        if let engine = line?.words.first, engine != "#!lua" {
            throw CommandError("ERR Unexpected engine in script shebang: \(engine)")
        }
        for option in line?.words.dropFirst() ?? [] {
            guard option.hasPrefix("flags=") else {
                throw CommandError("ERR Unknown lua shebang option: \(option)")
            }
            for name in option.dropFirst("flags=".count).split(separator: ",") {
                guard let flag = ScriptFlags(name: String(name)) else {
                    throw CommandError("ERR Unexpected flag in script shebang: \(name)")
                }
                flags.insert(flag)
            }
        }
        self.flags = flags
        source = LuaSource([UInt8](copying: text), id: id, start: line?.end ?? 0, isLibrary: false)
    }
}

/// The first line of a text that begins with `#!`.
struct FirstLine {
    /// Split as a command is that somebody types; there is at least one.
    let words: [String]
    let end: Int

    private static let byteLimit = 4096

    static func isIn(_ text: Span<UInt8>) -> Bool {
        text.count >= 2 && text[0] == UInt8(ascii: "#") && text[1] == UInt8(ascii: "!")
    }

    /// - Throws: `invalid` if the line can't be read; another error if the text is too long.
    init?(of text: Span<UInt8>, else invalid: String) throws(CommandError) {
        guard text.count <= Script.byteLimit else {
            throw CommandError(
                "ERR the text has \(text.count) bytes, and a script or library may have "
                    + "\(Script.byteLimit): pass data as arguments")
        }
        guard Self.isIn(text) else { return nil }
        let beginning = [UInt8](copying: text.extracting(first: Self.byteLimit))
        var frame = RequestFrame()
        guard let end = beginning.firstIndex(of: UInt8(ascii: "\n")),
            let bytes = try? InlineCommand.request(from: text.extracting(first: end)),
            case .complete? = try? RequestParser().parse(bytes.span, into: &frame)
        else { throw CommandError(invalid) }
        let request = Request(bytes: bytes.span, frame: frame)
        words = (0..<request.count).map { String(decoding: request.copy($0), as: UTF8.self) }
        self.end = end
    }
}

extension LuaEngine {
    /// The compiled text, or the error to answer.
    package func compile(_ source: LuaSource) throws(CommandError) -> LuaProgram {
        do throws(Refusal) {
            return try program(of: source)
        } catch {
            throw CommandError(error.text)
        }
    }
}
