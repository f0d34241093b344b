import Commands
import Primitives
import RESP

/// What a command that a server sends its replicas has changed there.
enum SourceChange: Equatable {
    case nothing
    case keys([SourceKey])
    /// Keys that only the server itself can name.
    case unknownKeys
    case libraries
    /// Any key, as by `SWAPDB`.
    case everything
    case flushed(DatabaseSet)
    /// Nothing; the following commands are for this database.
    case database(UInt64)
    /// Nothing; the server asks how far the replica is.
    case question
    /// Keys that nobody can name: the server sends scripts, and not what they write.
    case script
    case slots
    /// Nothing; a sentinel has announced itself.
    case sentinel(SourceSentinel)

    init(_ request: borrowing Request, in database: UInt64) {
        let name = String(decoding: request.copy(0), as: UTF8.self).lowercased()
        switch name {
        case "publish"
        where request.count == 3 && request[1].equalsIgnoringCase(text: SourceSentinel.helloChannel):
            self = SourceSentinel(hello: request.copy(2)).map { .sentinel($0) } ?? .nothing
        case "ping", "multi", "exec", "publish", "spublish", "script": self = .nothing
        case "replconf": self = .question
        case "select": self = Self.number(request, at: 1).map { .database($0) } ?? .everything
        case "function": self = .libraries
        case "flushall": self = .flushed(.all)
        case "flushdb": self = .flushed(.only(database))
        case "swapdb": self = .everything
        case "eval", "evalsha": self = .script
        case "restore-asking", "trimslots", "cluster": self = .slots
        case "move" where request.count == 3:
            let databases = [database, Self.number(request, at: 2) ?? database]
            let key = request.copy(1)
            self = .keys(databases.map { SourceKey(database: $0, name: key) })
        case "copy" where request.count >= 3:
            var target = database
            for index in 3..<request.count where request[index].equalsIgnoringCase(text: "db") {
                target = Self.number(request, at: index + 1) ?? target
            }
            self = .keys([SourceKey(database: target, name: request.copy(2))])
        default:
            guard let indices = Self.keyIndices(of: request), !indices.isEmpty else {
                self = .unknownKeys
                return
            }
            var keys: [SourceKey] = []
            for index in indices {
                keys.append(SourceKey(database: database, name: request.copy(index)))
            }
            self = .keys(keys)
        }
    }

    private static func number(_ request: borrowing Request, at index: Int) -> UInt64? {
        guard index < request.count, let number = request[index].decimalInteger() else {
            return nil
        }
        return UInt64(exactly: number)
    }

    private static func keyIndices(of request: borrowing Request) -> [Int]? {
        guard let row = CommandTable.standard.find(request[0]) else { return nil }
        var command = CommandTable.standard[row]
        if !command.subcommands.isEmpty {
            guard request.count > 1, let subcommand = command.subcommand(request[1]) else {
                return nil
            }
            command = subcommand
        }
        guard command.acceptsCount(request.count) else { return nil }
        return command.keys.positions.indices(in: request)
    }
}
