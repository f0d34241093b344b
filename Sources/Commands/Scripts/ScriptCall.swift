import Lua
import Primitives
import RESP

/// What a request such as `EVAL` or `FCALL` asks to run.
package struct ScriptCall {
    package let source: LuaSource
    /// Which function of a library.
    package let function: Int
    package let flags: ScriptFlags
    package let keyCount: Int
    /// The script, if the store keeps it only while it is used.
    package let evaluated: Script?

    /// `store` is only read; borrowed from a class, it would be copied.
    ///
    /// - Throws: The error to answer.
    package init(
        _ form: ScriptCommand.Form, _ request: borrowing Request, in store: inout ScriptStore
    ) throws(CommandError) {
        if form == .function {
            guard let found = store.libraries.function(named: request[1]) else {
                throw CommandError("ERR Function not found")
            }
            keyCount = try Self.keyCount(of: request, else: .badKeyCount)
            (source, function, evaluated) = (found.source, found.index, nil)
            flags = [ScriptFlags(rawValue: found.flags), .areDeclared]
            return
        }
        guard form == .text || request[1].count == 40 else { throw .noScript }
        keyCount = try Self.keyCount(of: request, else: .notInteger)
        let id = form == .text ? ScriptID(of: request[1]) : ScriptID(digits: request[1])
        var entry: ScriptStore.Entry?
        if let id { entry = store[id] }
        guard entry != nil || form == .text else { throw .noScript }
        let script = if let entry { entry.script } else { try Script(request[1], id: id) }
        (source, function, flags) = (script.source, 0, script.flags)
        evaluated = entry != nil && entry?.usedAt == nil ? nil : script
    }

    private static func keyCount(
        of request: borrowing Request, else error: @autoclosure () -> CommandError
    ) throws(CommandError) -> Int {
        guard let count = request[2].decimalInteger() else { throw error() }
        guard count <= request.count - 3 else {
            throw CommandError("ERR Number of keys can't be greater than number of args")
        }
        guard count >= 0 else { throw CommandError("ERR Number of keys can't be negative") }
        return Int(count)
    }

    /// Whether the request may name a script that says `no-writes`, by a look that costs little.
    package static func mayOnlyRead(_ form: ScriptCommand.Form, _ request: borrowing Request)
        -> Bool
    {
        form != .text || FirstLine.isIn(request[1])
    }

    /// Refuses a script whose flags don't allow it to run.
    ///
    /// - Returns: Whether commands that need memory are refused until it has written.
    @inline(always)
    package func admit(asRead: Bool, _ context: borrowing ExecutionContext) throws(CommandError)
        -> Bool
    {
        guard flags.contains(.areDeclared) else { return context.scriptTerms.isMemoryFull }
        if flags.contains(.noCluster), context.database.isSharded {
            throw CommandError("ERR Can not run script on cluster, 'no-cluster' flag is set.")
        }
        if asRead, !flags.contains(.noWrites) {
            throw CommandError("ERR Can not execute a script with write flag using *_ro command.")
        }
        if context.scriptTerms.memory == .full, declaresNeedOfMemory { throw .outOfMemory }
        return false
    }

    /// Whether its flags make it need memory from its start, instead of from its first write.
    package var declaresNeedOfMemory: Bool {
        flags.contains(.areDeclared) && flags.isDisjoint(with: [.noWrites, .allowOOM])
    }
}

extension CommandError {
    fileprivate static let noScript = CommandError("NOSCRIPT No matching script. Please use EVAL.")
    fileprivate static let badKeyCount = CommandError("ERR Bad number of keys provided")
    package static let notBusy = CommandError("NOTBUSY No scripts in execution right now.")
    package static let readOnlyReplica = CommandError(
        "READONLY You can't write against a read only replica.")
    package static let noReplicas = CommandError("NOREPLICAS Not enough good replicas to write.")
    package static let outOfMemory = CommandError(
        "OOM command not allowed when used memory > 'maxmemory'.")
}
