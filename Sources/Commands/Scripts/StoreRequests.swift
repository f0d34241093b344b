import Lua
import Primitives
import RESP

/// What a client's node asks of shards for `SCRIPT` and `FUNCTION`: the client's words, with another first one. A change of
/// functions has one more at its end, for ``FunctionChange``. Clients can't send these: they are in no command table.
package enum StoreRequests {
    enum Name: String, CaseIterable {
        case readScripts = "SCRIPT-READ"
        case writeScripts = "SCRIPT-WRITE"
        case readFunctions = "FUNCTION-READ"
        case writeFunctions = "FUNCTION-WRITE"
        /// A write that is refused while memory is full.
        case addFunctions = "FUNCTION-ADD"
        /// See ``ScriptDelivery``.
        case probeScripts = "SCRIPT-PROBE"
        case keepScript = "SCRIPT-KEEP"
    }

    package static let rows: [Command] = Name.allCases.map { name in
        let isRead = name == .readScripts || name == .readFunctions || name == .probeScripts
        let command: ScriptCommand =
            switch name {
            case .readScripts, .writeScripts: .scripts
            case .readFunctions, .writeFunctions, .addFunctions: .functions
            case .probeScripts: .probe
            case .keepScript: .keep
            }
        return Command(
            "\(name.rawValue) subcommand [argument [argument ...]]", "", since: "",
            group: .scripting, complexity: "O(N)",
            flags: isRead ? .readonly : name == .addFunctions ? [.write, .denyOOM] : .write,
            featureVersion: command == .probe || command == .keep
                ? FeatureVersion.longCommands : FeatureVersion.scripts,
            does: .server(.long), body: .script(command))
    }

    /// The units that the libraries of one `FUNCTION RESTORE` may take to load.
    private static let restoreWorkLimit = 50_000_000

    private static func subcommand(of request: borrowing Request) -> String {
        String(decoding: request.copy(1), as: UTF8.self).lowercased()
    }

    // MARK: SCRIPT

    /// Whether it is a shard's part of `SCRIPT KILL` or `FUNCTION KILL`, which must not wait for the script.
    package static func isKill(_ request: borrowing Request) -> Bool {
        request.count == 2 && request[1].equalsIgnoringCase("kill")
            && request.copy(0).elementsEqual(Name.readScripts.rawValue.utf8)
    }

    package static func scripts(
        _ request: borrowing Request, _ store: inout ScriptStore, _ lua: LuaEngine,
        _ context: borrowing ExecutionContext, _ reply: inout ReplyWriter
    ) throws(CommandError) {
        switch subcommand(of: request) {
        case "load" where request.count == 3:
            let script = try Script(request[2])
            _ = try lua.compile(script.source)
            try store.load(script)
            reply.bulk(script.source.id.digits)
        case "flush":
            store.removeScripts(
                at: context.featureVersion >= FeatureVersion.longCommands ? context.now : nil)
            reply.ok()
        case "kill": throw .notBusy
        case "exists":
            reply.array(request.count - 2)
            for index in 2..<request.count {
                reply.integer(ScriptID(digits: request[index]).flatMap { store[$0] } == nil ? 0 : 1)
            }
        default: throw .syntax
        }
    }

    // MARK: FUNCTION

    package static func functions(
        _ request: borrowing Request, _ store: inout ScriptStore, _ lua: LuaEngine, now: Int64,
        _ reply: inout ReplyWriter
    ) throws(CommandError) {
        switch subcommand(of: request) {
        case "list": return try FunctionReplies.list(store.libraries, request, &reply)
        case "stats": return FunctionReplies.statistics(store.libraries, &reply)
        case "dump": return reply.bulk(store.libraries.payload)
        case "version": return reply.integer(Int(clamping: store.libraries.version))
        case "copy":
            var bytes: [UInt8] = []
            store.libraries.encode(into: &bytes)
            return reply.bulk(bytes)
        case "adopt" where request.count == 3:
            var reader = ByteReader(request.copy(2))
            guard let offered = try? Libraries(reading: &reader) else { throw .syntax }
            if offered.version > store.libraries.version { store.libraries = offered }
            return reply.ok()
        default:
            guard request.count >= 3 else { throw .syntax }
            var change = FunctionChange(request, now: now)
            do throws(CommandError) {
                var all = store.libraries.all
                change.loadedName = try apply(request, to: &all, lua)
                try store.libraries.replace(by: all, now: now)
            } catch {
                guard let first = store.lastChange?.repeated(by: change) else { throw error }
                change = first
            }
            store.lastChange = change
            if let name = change.loadedName { reply.bulk(name) } else { reply.ok() }
        }
    }

    /// - Returns: The name of the library that was loaded, if that was asked for.
    private static func apply(
        _ request: borrowing Request, to all: inout SortedMap<String, Library>, _ lua: LuaEngine
    ) throws(CommandError) -> String? {
        switch subcommand(of: request) {
        case "load" where request.count >= 4:
            let library = try load(request, beside: all, lua)
            all[library.name] = library
            return library.name
        case "delete" where request.count == 4:
            let name = String(decoding: request.copy(2), as: UTF8.self)
            guard all[name] != nil else { throw CommandError("ERR Library not found") }
            all[name] = nil
        case "restore" where request.count >= 4: try restore(request, into: &all, lua)
        case "flush": all.removeAll()
        default: throw .syntax
        }
        return nil
    }

    private static func load(
        _ request: borrowing Request, beside others: SortedMap<String, Library>, _ lua: LuaEngine
    ) throws(CommandError) -> Library {
        for index in 2..<request.count - 2 where !request[index].equalsIgnoringCase("replace") {
            throw CommandError(
                "ERR Unknown option given: \(String(decoding: request.copy(index), as: UTF8.self))")
        }
        let replaces = request.count > 4
        var work = 0
        return try Library(request[request.count - 2], lua, work: &work) {
            name throws(CommandError) in
            guard replaces || others[name] == nil else {
                throw CommandError("ERR Library '\(name)' already exists")
            }
        }
    }

    private static func restore(
        _ request: borrowing Request, into all: inout SortedMap<String, Library>, _ lua: LuaEngine
    ) throws(CommandError) {
        guard request.count <= 5 else {
            throw UnknownCommand.subcommandSyntaxError(for: request, container: "function")
        }
        let policy =
            request.count == 5
            ? String(decoding: request.copy(3), as: UTF8.self).lowercased() : "append"
        guard ["append", "replace", "flush"].contains(policy) else {
            throw CommandError(
                "ERR Wrong restore policy given, value should be either FLUSH, APPEND or REPLACE.")
        }
        if policy == "flush" { all.removeAll() }
        let texts = try Libraries.texts(in: request[2])
        var work = 0
        for index in 0..<texts.count {
            let library = try Library(texts[index], lua, work: &work)
            guard policy == "replace" || all[library.name] == nil else {
                throw CommandError("ERR Library \(library.name) already exists")
            }
            guard work <= restoreWorkLimit || index == 0 else {
                throw CommandError(
                    "ERR these libraries take too long to load at once: send each with FUNCTION LOAD"
                )
            }
            all[library.name] = library
        }
    }
}
