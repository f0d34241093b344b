/// Steps that run atomically: as one command, one script, or a transaction that may end with a script.
struct MixedRequest {
    enum Step {
        /// With `togglesTTL`, it also sets and removes a TTL, so that writes differ in their events.
        case append(key: String, id: Int, togglesTTL: Bool)
        /// Stores a large value with a long TTL.
        case replace(key: String, id: Int, byteCount: Int)
        case remove(key: String)
        case expire(key: String, milliseconds: Int)
        case read(key: String)
        /// Takes a lock for a moment, as a new owner.
        case acquire(lock: String, id: Int)
        /// Writes a key and reads `TIME`, in a script.
        case time(key: String)
        /// One of ``IndexedWrites``. It may fail.
        case indexedWrite([String])
        case search(DrawnSearch)

        private static let longSeconds = "100000000"

        var commands: [[String]] {
            switch self {
            case .append(let key, let id, let togglesTTL):
                [["APPEND", key, "\(id),"]]
                    + (togglesTTL ? [["EXPIRE", key, Self.longSeconds], ["PERSIST", key]] : [])
            case .replace(let key, let id, let byteCount):
                [
                    [
                        "SET", key, "\(id)," + String(repeating: "x", count: byteCount), "EX",
                        Self.longSeconds,
                    ]
                ]
            case .remove(let key): [["DEL", key]]
            case .expire(let key, let milliseconds): [["PEXPIRE", key, "\(milliseconds)"]]
            case .read(let key): [["GET", key]]
            case .acquire(let lock, let id): [["LOCK.ACQUIRE", lock, "\(id)", "PX", "5"]]
            case .time(let key): [["INCR", key], ["TIME"]]
            case .indexedWrite(let words): [words]
            case .search(let search): search.commands
            }
        }

        var isRead: Bool {
            switch self {
            case .read, .search: true
            case .append, .replace, .remove, .expire, .acquire, .time, .indexedWrite: false
            }
        }
    }

    /// The steps outside the script.
    var direct: [Step]
    var scripted: [Step] = []
    var declaredKeys: [String] = []
    /// Whether even a single command or script is sent in a transaction.
    var isWrapped = false

    var steps: [Step] { direct + scripted }
    var isRead: Bool { steps.allSatisfy(\.isRead) }

    /// Whether the write of `key` may be shipped; see ``DeliveryBound/shipsCommands``. A key that no rule can spread is written
    /// by the home shard before the reply.
    func mayShip(_ key: String) -> Bool {
        scripted.isEmpty && direct.count > 1
            && MixedWorkload.spreadPrefixes.contains { key.hasPrefix($0) }
    }

    var isTransaction: Bool {
        isWrapped || direct.reduce(scripted.isEmpty ? 0 : 1) { $0 + $1.commands.count } > 1
    }

    var commands: [[String]] {
        var commands = direct.flatMap(\.commands)
        if !scripted.isEmpty {
            let head = [
                isRead ? "EVAL_RO" : "EVAL", SpreadRequest.severalCalls, "\(declaredKeys.count)",
            ]
            let calls = scripted.flatMap(\.commands).flatMap { ["\($0.count)"] + $0 }
            commands.append(head + declaredKeys + calls)
        }
        return isTransaction ? [["MULTI"]] + commands + [["EXEC"]] : commands
    }

    /// Whether a tracking client may keep the value. Of a script, only the declared keys are tracked.
    func tracks(_ key: String) -> Bool {
        isRead && (scripted.isEmpty || declaredKeys.contains(key))
    }

    /// Divides the last command's reply among the steps. An error of a whole script or transaction is repeated for each command.
    ///
    /// - Parameter reply: The reply to the last of ``commands``.
    /// - Returns: The replies by step; `nil` if their number is wrong.
    func replies(in reply: Reply) -> [[Reply]]? {
        func elements(of reply: Reply, count: Int) -> [Reply] {
            if case .array(let all) = reply { all } else { Array(repeating: reply, count: count) }
        }
        let counts = steps.map(\.commands.count)
        let (total, directCount) = (counts.reduce(0, +), counts[..<direct.count].reduce(0, +))
        var all = isTransaction ? elements(of: reply, count: min(total, directCount + 1)) : [reply]
        if !scripted.isEmpty, let last = all.popLast() {
            all += elements(of: last, count: total - directCount)
        }
        guard all.count == total else { return nil }
        return counts.map { count in
            defer { all.removeFirst(count) }
            return Array(all[..<count])
        }
    }
}
