import RESP

/// What may be done with keys.
struct KeyAccess: OptionSet, Sendable {
    let rawValue: UInt8

    static let read = KeyAccess(rawValue: 1)
    static let write = KeyAccess(rawValue: 2)
    static let both: KeyAccess = [.read, .write]
}

/// Which permissions on keys and channels a command needs; from its row's ``KeySpecification``.
package struct CommandNeeds: Sendable {
    package enum Peculiarity {
        case none
        /// It is allowed to everybody, as `AUTH` is.
        case free
        /// It reads its key only with the option `GET`.
        case set
        /// It writes only with some operations.
        case bitfield
        /// Its patterns name any keys.
        case sort
        /// It reads whole shards.
        case readsAll
        /// It names a key as a snapshot does.
        case writesAny
        /// It also reads its key, which holds the replies that it repeats.
        case once
        /// With `CAPTURE`, it reads all keys with a prefix. ``UserPermissions/check(setting:)`` covers their values.
        case capture
        case publishes
        case subscribes
        /// Its arguments are patterns, which a rule must have letter by letter.
        case subscribesToPatterns
    }

    /// By ``CommandTable/rows``.
    static let all = CommandTable.standard.rows.map(CommandNeeds.init)

    let keys: KeyPositions
    let peculiarity: Peculiarity
    /// For the first key and for all others. None: any right will do, as for `EXISTS`.
    private let access: (first: KeyAccess, others: KeyAccess)

    init(_ command: Command) {
        let specifications = command.keys.flags
        keys = specifications.first?.contains("not_key") == false ? command.keys.positions : .none
        let each = specifications.map { flags -> KeyAccess in
            let writes = flags.contains { ["insert", "update", "delete"].contains($0) }
            let reading: KeyAccess = flags.contains("access") ? .read : []
            return writes ? reading.union(.write) : reading
        }
        access = (command.permissions == .once ? .both : each.first ?? [], each.last ?? [])
        peculiarity = command.flags.contains(.noAuth) ? .free : command.permissions
    }

    /// What a request does with its key of this number, from 0. `start` words precede the command.
    func access(toKey number: Int, of request: borrowing Request, after start: Int = 0) -> KeyAccess
    {
        switch peculiarity {
        case .set:
            for index in start + 3..<max(start + 3, request.count)
            where request[index].equalsIgnoringCase("get") {
                return .both
            }
            return .write
        case .bitfield:
            var index = start + 2
            while index < request.count {
                let isRead = request[index].equalsIgnoringCase("get")
                guard isRead || request[index].equalsIgnoringCase("overflow") else { return .both }
                index += isRead ? 3 : 2
            }
            return index == request.count ? .read : .both
        default: return number == 0 ? access.first : access.others
        }
    }

    /// Which arguments are channels.
    func channels(of request: borrowing Request) -> Range<Int> {
        switch peculiarity {
        case .publishes: 1..<min(2, request.count)
        case .subscribes, .subscribesToPatterns: 1..<request.count
        default: 0..<0
        }
    }

    /// Where `SORT` has a `GET`, or a `BY` that looks keys up.
    func lookUp(in request: borrowing Request) -> Int? {
        guard peculiarity == .sort else { return nil }
        var index = DestinationOption.sort.firstOption
        while index + 1 < request.count {
            let word = request[index]
            if word.equalsIgnoringCase("get") { return index }
            if word.equalsIgnoringCase("by"), request.copy(index + 1).contains(UInt8(ascii: "*")) {
                return index
            }
            index +=
                word.equalsIgnoringCase("store")
                ? 2 : 1 + DestinationOption.sort.valueCount(after: word)
        }
        return nil
    }
}
