import CLua

/// The text of a script, or of a library of functions.
package struct LuaSource: Sendable {
    package let id: ScriptID
    package let text: [UInt8]
    /// Where Lua's part begins: at the end of a first line with `#!`, if there is one.
    let start: Int
    let isLibrary: Bool

    package init(_ text: [UInt8], id: ScriptID? = nil, start: Int, isLibrary: Bool) {
        self.id = id ?? ScriptID(of: text.span)
        self.text = text
        self.start = start
        self.isLibrary = isLibrary
    }
}

/// What a library has registered.
package struct LuaFunction: Sendable {
    package var name: [UInt8]
    package var description: [UInt8]?
    /// As `CLua.h` numbers them.
    package var flags: UInt8

    package init(name: [UInt8], description: [UInt8]?, flags: UInt8) {
        self.name = name
        self.description = description
        self.flags = flags
    }
}

/// A compiled text, for the engine that has made it.
///
/// Safe because it alone owns the compiled text, which nothing changes.
@safe package final class LuaProgram {
    let compiled: OpaquePointer
    /// What it was compiled from.
    var text: [UInt8]
    /// How many units of work that took.
    package let work: Int

    init(_ compiled: OpaquePointer, of text: [UInt8], work: Int) {
        unsafe self.compiled = compiled
        self.text = text
        self.work = work
    }

    deinit { unsafe martlet_lua_free(compiled) }

    var byteCount: Int { unsafe martlet_lua_byte_count(compiled) }

    var functionCount: Int { unsafe martlet_lua_function_count(compiled) }

    /// In the order in which they were registered.
    package var functions: [LuaFunction] {
        (0..<functionCount).map { index in
            let found = unsafe martlet_lua_function_at(compiled, index)
            return unsafe LuaFunction(
                name: found.name.copy,
                description: found.description.start == nil ? nil : found.description.copy,
                flags: found.flags)
        }
    }
}

extension martlet_lua_bytes {
    /// Good as long as the span's bytes are.
    init(_ span: Span<UInt8>) {
        unsafe self.init(start: span.withUnsafeBufferPointer { $0.baseAddress }, count: span.count)
    }

    var buffer: UnsafeBufferPointer<UInt8> {
        unsafe UnsafeBufferPointer(start: start, count: count)
    }

    var copy: [UInt8] { unsafe [UInt8](buffer) }
}
