import Lua
import Primitives

/// A library of functions, as `FUNCTION LOAD` brings it.
struct Library: Sendable {
    let name: String
    let source: LuaSource
    private(set) var functions: [LuaFunction] = []

    /// Reads its first line; it has no functions yet.
    private init(_ text: Span<UInt8>) throws(CommandError) {
        guard let line = try FirstLine(of: text, else: "ERR Invalid library metadata") else {
            throw CommandError("ERR Missing library metadata")
        }
        var name: String?
        for word in line.words.dropFirst() {
            guard word.lowercased().hasPrefix("name=") else {
                throw CommandError("ERR Invalid metadata value given: \(word)")
            }
            guard name == nil else {
                throw CommandError(
                    "ERR Invalid metadata value, name argument was given multiple times")
            }
            name = String(word.dropFirst("name=".count))
        }
        guard let name else { throw CommandError("ERR Library name was not given") }
        guard !name.isEmpty,
            name.allSatisfy({ $0.isASCII && ($0.isLetter || $0.isNumber) || $0 == "_" })
        else {
            throw CommandError(
                "ERR Library names can only contain letters, numbers, or underscores(_) and must be "
                    + "at least one character long")
        }
        let engine = String(decoding: line.words[0].utf8.dropFirst(2), as: UTF8.self)
        guard engine.lowercased() == "lua" else {
            throw CommandError("ERR Engine '\(engine)' not found")
        }
        self.name = name
        source = LuaSource([UInt8](copying: text), start: line.end, isLibrary: true)
    }

    /// - Parameters:
    ///   - text: With its first line.
    ///   - lua: Runs it, so that it registers its functions.
    ///   - work: Gets the units that this takes, even if the engine has done it before.
    ///   - check: May refuse its name before that.
    /// - Throws: The error to answer.
    init(
        _ text: Span<UInt8>, _ lua: LuaEngine, work: inout Int,
        check: (String) throws(CommandError) -> Void = { _ in }
    ) throws(CommandError) {
        try self.init(text)
        try check(name)
        let program = try lua.compile(source)
        functions = program.functions
        work += program.work
    }

    func encode(into bytes: inout [UInt8]) {
        bytes.append(sized: source.text)
        bytes.append(littleEndian: UInt32(functions.count))
        for function in functions {
            bytes.append(sized: function.name)
            bytes.append(function.flags)
            bytes.append(function.description == nil ? 0 : 1)
            bytes.append(sized: function.description ?? [])
        }
    }

    init(reading reader: inout ByteReader) throws(DecodingFailure) {
        let text = try reader.readSized("library")
        guard let library = try? Library(text.span) else {
            throw DecodingFailure(what: "first line of a library", offset: reader.offset)
        }
        self = library
        for _ in 0..<(try reader.read(UInt32.self, "count of functions")) {
            let name = try reader.readSized("name of a function")
            let flags = try reader.read(UInt8.self, "flags of a function")
            let isDescribed = try reader.read(UInt8.self, "description") != 0
            let description = try reader.readSized("description")
            functions.append(
                LuaFunction(name: name, description: isDescribed ? description : nil, flags: flags))
        }
    }
}
