/// Which keyspace events a command causes, given what it has done to its keys (``KeyEvents``).
package enum KeyEventRule: Sendable {
    case none
    /// The event for each key that is changed, and `del` if nothing is left of it.
    case change(String, EventClasses)
    /// `set` for each key, and `expire` if the request has given it a deadline.
    case set
    case delete
    /// `expire`, `persist` or `del`.
    case deadline
    /// The event for the destination, or `del` if nothing was stored there.
    case store(String, EventClasses)
    /// The same for a destination that counts as `new` even if it was there.
    case replace(String)
    case rename
    /// `ltrim`, even if nothing is removed.
    case trim
    case moveElement
    case moveMember
    /// A word behind the keys says from which end.
    case popOfSeveral
    case addScores
    case incrementWithDeadline
    case fieldDeadlines
    case setFields
    case addEntry
    /// The event if the stream has fewer entries.
    case removeEntries(String)
    case destroyGroup
    /// Tells of consumers that have come or gone.
    case consumers

    package init(of command: Command) {
        let name = command.fullName
        self =
            switch command.documentation.group {
            case .string, .bitmap, .hyperloglog: Self.ofString(name)
            case .generic: Self.ofKey(name)
            case .hash: Self.ofHash(name)
            case .list, .set, .sortedSet, .geo: Self.ofCollection(command)
            case .stream: Self.ofStream(name)
            case .cache: name == "cache.fill" ? .set : .none
            case .lock, .rate: .change(name, .module)
            case .connection, .server, .cluster, .transactions, .scripting, .pubsub: .none
            }
    }

    private static func ofString(_ name: String) -> Self {
        switch name {
        case "incr", "decr", "decrby": .change("incrby", .string)
        case "increx": .incrementWithDeadline
        case "getdel", "delex", "delifeq": .delete
        case "getex": .deadline
        case "bitfield": .change("setbit", .string)
        case "bitop": .store("set", .string)
        case "pfmerge": .store("pfadd", .string)
        case "set", "setex", "psetex", "setnx", "getset", "mset", "msetex", "msetnx": .set
        default: .change(name, .string)
        }
    }

    private static func ofKey(_ name: String) -> Self {
        switch name {
        case "del", "unlink": .delete
        case "rename", "renamenx": .rename
        case "copy": .replace("copy_to")
        case "restore": .replace("restore")
        case "sort": .store("sortstore", .list)
        default: .deadline
        }
    }

    private static func ofHash(_ name: String) -> Self {
        switch name {
        case "hmset", "hsetnx": .change("hset", .hash)
        case "hsetex": .setFields
        case "hgetdel": .change("hdel", .hash)
        case "hexpire", "hexpireat", "hpexpire", "hpexpireat", "hgetex": .fieldDeadlines
        default: .change(name, .hash)
        }
    }

    private static func ofCollection(_ command: Command) -> Self {
        let (name, group) = (command.name, command.documentation.group)
        let eventClass: EventClasses = group == .list ? .list : group == .set ? .set : .sortedSet
        return switch name {
        case "lpushx", "rpushx": .change(String(name.dropLast()), eventClass)
        case "blpop", "brpop", "bzpopmin", "bzpopmax": .change(String(name.dropFirst()), eventClass)
        case "lmove", "blmove", "rpoplpush", "brpoplpush": .moveElement
        case "lmpop", "blmpop", "zmpop", "bzmpop": .popOfSeveral
        case "ltrim": .trim
        case "smove": .moveMember
        case "zadd": .addScores
        case "geoadd": .change("zadd", eventClass)
        case "zincrby": .change("zincr", eventClass)
        case "georadius", "georadiusbymember": .store("georadiusstore", eventClass)
        default: name.hasSuffix("store") ? .store(name, eventClass) : .change(name, eventClass)
        }
    }

    private static func ofStream(_ name: String) -> Self {
        switch name {
        case "xadd": .addEntry
        case "xtrim": .removeEntries("xtrim")
        case "xdel", "xdelex", "xackdel": .removeEntries("xdel")
        case "xsetid": .change(name, .stream)
        case "xgroup|create": .change("xgroup-create", .stream)
        case "xgroup|setid": .change("xgroup-setid", .stream)
        case "xgroup|destroy": .destroyGroup
        case "xgroup|createconsumer", "xgroup|delconsumer", "xreadgroup", "xclaim", "xautoclaim":
            .consumers
        default: name.hasPrefix("stream.") ? .change(name, .module) : .none
        }
    }
}

/// Which keys of a command have the event `keymiss` when they are absent.
package enum MissRule: Sendable {
    case none
    case all
    case first
    case allButFirst
    /// The first, if the request has the option `GET`.
    case firstWithGet

    package init(of command: Command) {
        self =
            switch command.fullName {
            case let name where name.hasPrefix("object") || name.hasPrefix("memory"): .none
            case "getset", "getdel", "getex", "copy", "sort", "georadius", "georadiusbymember":
                .first
            case "set": .firstWithGet
            case "pfmerge": .all
            case let name where name == "bitop" || name.hasSuffix("store") && name != "restore":
                .allButFirst
            default:
                command.flags.contains(.readonly) && command.documentation.group != .scripting
                    ? .all : .none
            }
    }
}
