import Keyspace
import Lua
import Primitives
import RESP

/// What `FUNCTION LIST` and `FUNCTION STATS` answer.
enum FunctionReplies {
    static func list(
        _ libraries: Libraries, _ request: borrowing Request, _ reply: inout ReplyWriter
    ) throws(CommandError) {
        var (pattern, withCode): (GlobPattern?, Bool) = (nil, false)
        var index = 2
        while index < request.count {
            if request[index].equalsIgnoringCase("withcode"), !withCode {
                withCode = true
            } else if request[index].equalsIgnoringCase("libraryname"), pattern == nil {
                index += 1
                guard index < request.count else {
                    throw CommandError("ERR library name argument was not given")
                }
                let lowercased = lowercased(request.copy(index))
                pattern = try GlobPattern(argument: lowercased.span)
            } else {
                throw CommandError(
                    "ERR Unknown argument \(String(decoding: request.copy(index), as: UTF8.self))")
            }
            index += 1
        }
        let found = libraries.all.values.filter { library in
            let name = lowercased(Array(library.name.utf8))
            return pattern?.matches(name.span) ?? true
        }
        reply.array(found.count)
        for library in found { describe(library, withCode: withCode, &reply) }
    }

    private static func lowercased(_ bytes: [UInt8]) -> [UInt8] {
        Array(String(decoding: bytes, as: UTF8.self).lowercased().utf8)
    }

    private static func describe(_ library: Library, withCode: Bool, _ reply: inout ReplyWriter) {
        reply.map(withCode ? 4 : 3)
        for word in ["library_name", library.name, "engine", "LUA", "functions"] {
            reply.bulk(word)
        }
        reply.array(library.functions.count)
        for function in library.functions {
            reply.map(3)
            reply.bulk("name")
            reply.bulk(function.name)
            reply.bulk("description")
            if let text = function.description { reply.bulk(text) } else { reply.null() }
            reply.bulk("flags")
            let names = ScriptFlags(rawValue: function.flags).names
            reply.set(names.count)
            for name in names { reply.simple(name) }
        }
        guard withCode else { return }
        reply.bulk("library_code")
        reply.bulk(library.source.text)
    }

    static func statistics(_ libraries: Libraries, _ reply: inout ReplyWriter) {
        reply.map(2)
        reply.bulk("running_script")
        reply.null()
        reply.bulk("engines")
        reply.map(1)
        reply.bulk("LUA")
        reply.map(2)
        reply.bulk("libraries_count")
        reply.integer(libraries.count)
        reply.bulk("functions_count")
        reply.integer(libraries.functionCount)
    }
}
