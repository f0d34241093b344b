import Commands
import NodeProtocol
import Primitives
import RESP
import Telemetry

/// A command whose execution took long (Redis: `SLOWLOG`).
package struct SlowEntry: Sendable {
    /// The client of a forwarded command. Only its own event loop knows its address and name.
    package struct Origin: Sendable {
        /// Of that event loop.
        package var incarnation: UInt64
        package var connection: ConnectionID

        package init(incarnation: UInt64, connection: ConnectionID) {
            self.incarnation = incarnation
            self.connection = connection
        }
    }

    package var id: UInt64
    /// The wall time of the event that caused it to run. One client's commands run on several nodes within a millisecond.
    package var wallNanoseconds: Int64
    package var microseconds: Int64
    package var arguments: [[UInt8]]
    /// The first key; `nil` for a command without keys.
    package var key: [UInt8]?
    package var address: String
    package var name: [UInt8]
    package var origin: Origin?

    package init(
        id: UInt64, wallNanoseconds: Int64, microseconds: Int64, arguments: [[UInt8]],
        key: [UInt8]? = nil, address: String, name: [UInt8], origin: Origin? = nil
    ) {
        self.id = id
        self.wallNanoseconds = wallNanoseconds
        self.microseconds = microseconds
        self.arguments = arguments
        self.key = key
        self.address = address
        self.name = name
        self.origin = origin
    }

    package var seconds: Int64 { wallNanoseconds / 1_000_000_000 }
}

/// The slow commands of one loop.
package struct SlowLog: Sendable {
    /// The oldest first.
    package private(set) var entries: [SlowEntry] = []
    package private(set) var nextNumber: UInt64 = 0
    /// The first number that ``takeNews()`` has not given yet.
    private var firstNewNumber: UInt64 = 0

    package init() {}

    /// - Parameters:
    ///   - entry: Its id is given here, so that those of other loops differ.
    ///   - limit: How many are kept.
    ///   - loop: Which loop it is, and of how many.
    package mutating func add(_ entry: SlowEntry, limit: Int, loop: (index: Int, count: Int)) {
        var entry = entry
        entry.id = nextNumber * UInt64(loop.count) + UInt64(loop.index)
        nextNumber += 1
        entries.append(entry)
        // Trimmed only now and then, so that each entry is moved a few times at most.
        if entries.count > limit + max(16, limit / 4) { trim(to: limit) }
    }

    package mutating func trim(to limit: Int) {
        if entries.count > limit { entries.removeFirst(entries.count - limit) }
    }

    package mutating func removeAll() { entries = [] }

    /// Those that were added since the last call, as far as they are still kept.
    package mutating func takeNews() -> ArraySlice<SlowEntry> {
        defer { firstNewNumber = nextNumber }
        return entries.suffix(Int(clamping: nextNumber - firstNewNumber))
    }

    // MARK: Arguments as Redis shows them

    private static let argumentLimit = 32
    private static let byteLimit = 128

    /// The arguments that are kept of a request: not all of a long one, and no passwords.
    package static func arguments(of request: borrowing Request) -> [[UInt8]] {
        var arguments: [[UInt8]] = []
        let count = min(request.count, argumentLimit)
        let secrets = secretPositions(in: request)
        for position in 0..<count {
            if position == argumentLimit - 1, request.count > argumentLimit {
                let more = request.count - argumentLimit + 1
                arguments.append([UInt8]("... (\(more) more arguments)".utf8))
            } else if secrets.contains(position) {
                arguments.append([UInt8]("(redacted)".utf8))
            } else if position == 0, let count = ScriptPermissions.nameByteCount(in: request[0]) {
                arguments.append(shortened(request[0].extracting(..<count)))
            } else {
                arguments.append(shortened(request[position]))
            }
        }
        return arguments
    }

    private static func shortened(_ argument: Span<UInt8>) -> [UInt8] {
        guard argument.count > byteLimit else { return [UInt8](copying: argument) }
        return [UInt8](copying: argument.extracting(first: byteLimit))
            + "... (\(argument.count - byteLimit) more bytes)".utf8
    }

    package static func secretPositions(in request: borrowing Request) -> [Int] {
        func word(_ position: Int) -> String {
            String(decoding: request.copy(position), as: UTF8.self).lowercased()
        }
        switch CommandTable.standard.command(named: request[0])?.sessionCommand {
        case .auth: return Array(1..<max(1, request.count))
        case .acl where request.count > 1 && word(1) == "setuser": return Array(2..<request.count)
        case .config:
            return (1..<request.count).filter {
                ["requirepass", "tls-key-file-pass"].contains(word($0 - 1))
            }
        case .hello:
            for position in 1..<max(1, request.count) where word(position) == "auth" {
                return [position + 1, position + 2]
            }
            return []
        default: return []
        }
    }
}

extension SlowCommand {
    package init(_ entry: SlowEntry) {
        let words = entry.arguments.prefix(1).map { String(decoding: $0, as: UTF8.self) }
        self.init(
            seconds: entry.seconds, microseconds: entry.microseconds,
            name: words.joined().uppercased(),
            key: entry.key ?? [],
            client: entry.name.isEmpty
                ? entry.address
                : "\(String(decoding: entry.name.prefix(Self.keyByteLimit), as: UTF8.self)) "
                    + "(\(entry.address))")
    }
}
