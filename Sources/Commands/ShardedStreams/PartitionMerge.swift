import Keyspace
import RESP

/// Makes one reply of those of all partitions.
enum PartitionMerge {
    /// The error that the command is answered with; `nil` if no partition has answered one. A write may be done by some
    /// partitions though others have failed.
    static func error(in replies: [Reply], ofWrite isWrite: Bool) -> Reply? {
        let errors = replies.filter { if case .error = $0 { true } else { false } }
        guard let first = errors.first else { return nil }
        guard isWrite, errors.contains(where: \.isUncertain) || errors.count < replies.count else {
            return first
        }
        return .error(CommandError.partlyDone.text)
    }

    /// The elements of all replies, each with an ID, in the order of the IDs.
    static func byID(_ replies: [Reply], limit: Int, isReversed: Bool) -> [Reply] {
        var elements: [(id: StreamID, reply: Reply)] = []
        for reply in replies {
            for element in reply.elements ?? [] {
                if let id = element.streamID { elements.append((id, element)) }
            }
        }
        elements.sort { isReversed ? $0.id > $1.id : $0.id < $1.id }
        return elements.prefix(limit).map(\.reply)
    }

    /// The short form of `XPENDING`: how many there are, the first and the last, and how many each consumer has.
    static func pendingSummary(_ replies: [Reply]) -> Reply {
        let parts = replies.compactMap(\.elements).filter { $0.count == 4 }
        let first = parts.compactMap { $0[1].streamID }.min()
        let last = parts.compactMap { $0[2].streamID }.max()
        let counts = groups(parts.flatMap { $0[3].elements ?? [] }) { $0.elements?.first }
        let sum = parts.reduce(0) { $0 + ($1[0].number ?? 0) }
        let consumers = counts.map { name, pairs in
            let count = pairs.reduce(0) { $0 + (Int64($1.elements?.last?.text ?? "") ?? 0) }
            return Reply.array([name, .bulk(Array(String(count).utf8))])
        }
        return .array([
            .integer(sum), first.map { .bulk($0.text) } ?? .null,
            last.map { .bulk($0.text) } ?? .null, consumers.isEmpty ? .null : .array(consumers),
        ])
    }

    // MARK: Maps that describe something

    /// One description of those of all partitions: maps, or arrays of maps with names.
    static func information(_ replies: [Reply]) -> Reply {
        guard case .array? = replies.first else { return map(replies) }
        return .array(byName(replies))
    }

    private static func byName(_ replies: [Reply]) -> [Reply] {
        groups(replies.flatMap { $0.elements ?? [] }) { $0["name"] }.map { map($0.1) }
    }

    /// The elements with the same name together, in the order of the names.
    private static func groups(
        _ elements: [Reply], name: (Reply) -> Reply?
    ) -> [(Reply, [Reply])] {
        var named: [(name: [UInt8], element: Reply)] = []
        for element in elements {
            if case .bulk(let bytes)? = name(element) { named.append((bytes, element)) }
        }
        named.sort { $0.name.lexicographicallyPrecedes($1.name) }
        var groups: [(Reply, [Reply])] = []
        for (name, element) in named {
            if groups.last?.0 == .bulk(name) {
                groups[groups.count - 1].1.append(element)
            } else {
                groups.append((.bulk(name), [element]))
            }
        }
        return groups
    }

    private static func map(_ maps: [Reply]) -> Reply {
        guard case .map(var pairs)? = maps.first else { return maps.first ?? .null }
        for index in stride(from: 0, to: pairs.count - 1, by: 2) {
            let name = pairs[index].text ?? ""
            pairs[index + 1] = value(of: name, maps.compactMap { $0[name] })
        }
        return .map(pairs)
    }

    private static func value(of name: String, _ values: [Reply]) -> Reply {
        let numbers = values.compactMap(\.number)
        switch name {
        // The same everywhere, or that of all together.
        case "name", "keep", "backoff", "rate", "perkey", "ackwait", "maxlen", "maxage",
            "maxdeliver", "maxpending", "capture", "fair", "idmp-duration", "idmp-maxsize":
            return values[0]
        case "last-generated-id", "max-deleted-entry-id", "last-entry":
            return values.max { ($0.streamID ?? .smallest) < ($1.streamID ?? .smallest) } ?? .null
        case "first-entry", "last-delivered-id":
            return values.filter { $0.streamID != nil }.min { one, other in
                (one.streamID ?? .smallest) < (other.streamID ?? .smallest)
            } ?? .null
        case "recorded-first-entry-id":
            let first = values.compactMap(\.streamID).filter { $0 > .smallest }.min()
            return .bulk((first ?? .smallest).text)
        case "seen-time", "active-time", "paused":
            return numbers.max().map { .integer($0) } ?? .null
        case "idle", "inactive":
            return .integer(numbers.filter { $0 >= 0 }.min() ?? -1)
        case "groups", "consumers":
            if case .array? = values.first { return .array(byName(values)) }
            return .integer(numbers.max() ?? 0)
        case "entries", "pending", "pel":
            if case .array? = values.first {
                return .array(byID(values, limit: .max, isReversed: false))
            }
            return .integer(values.sum)
        default:
            // A number that a partition doesn't know is unknown of all.
            return numbers.count < values.count ? .null : .integer(values.sum)
        }
    }
}

extension [Reply] {
    /// Of those that are numbers.
    var sum: Int64 { reduce(0) { $0 + ($1.number ?? 0) } }
}

extension StreamID {
    /// As replies and requests have it.
    var text: [UInt8] { [UInt8](copying: StreamIDText(self).bytes) }
}

extension Reply {
    /// The ID that this is, or with which it begins.
    var streamID: StreamID? {
        switch self {
        case .bulk(let bytes): StreamID(bytes.span)
        case .array(let elements): elements.first?.streamID
        default: nil
        }
    }

    /// Whether it is the error of a write whose fate is unknown.
    var isUncertain: Bool {
        if case .error(let text) = self { text.hasPrefix("UNCERTAIN") } else { false }
    }

    /// Whether the partition that was asked isn't there.
    var isOfGonePartition: Bool {
        if case .error(let text) = self { text == CommandError.partitionGone.text } else { false }
    }

    /// What `XREADGROUP` has answered of its only stream.
    var entriesOfStream: [Reply] {
        if case .map(let pairs) = self, pairs.count == 2 { pairs[1].elements ?? [] } else { [] }
    }

    fileprivate subscript(name: String) -> Reply? {
        guard case .map(let pairs) = self else { return nil }
        let index = stride(from: 0, to: pairs.count - 1, by: 2).first { pairs[$0].text == name }
        return index.map { pairs[$0 + 1] }
    }
}

extension ReplyWriter {
    /// Writes a reply in the client's version.
    package mutating func write(_ reply: Reply) {
        switch reply {
        case .simple(let text): simple(text)
        case .error(let text): error(text)
        case .integer(let number): integer(number)
        case .bulk(let bytes): bulk(bytes)
        case .null: nullArray()
        case .array(let elements):
            array(elements.count)
            for element in elements { write(element) }
        case .map(let pairs):
            map(pairs.count / 2)
            for element in pairs { write(element) }
        case .push(let elements):
            push(elements.count)
            for element in elements { write(element) }
        case .double(let text): double(text)
        case .boolean(let value): boolean(value)
        }
    }
}
