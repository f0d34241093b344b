/// An element of a list, set or sorted set. Only a sorted set has other scores than 0.
package struct CollectionElement: Comparable, Sendable {
    var score = 0
    var bytes: [UInt8]

    package static func < (one: Self, other: Self) -> Bool {
        one.score == other.score
            ? one.bytes.lexicographicallyPrecedes(other.bytes) : one.score < other.score
    }

    fileprivate var withScore: [Reply] { [.bulk(bytes), .bulk(.ascii("\(score)"))] }
}

extension SequentialModel {
    /// Does an operation.
    ///
    /// - Returns: Whether `reply` is the one that it gives.
    func perform(_ operation: CollectionOperation, _ reply: Reply?, on cells: inout [Cell]) -> Bool
    {
        switch operation {
        case .push(let key, let value):
            cells[key].elements.append(CollectionElement(bytes: value))
            return reply == .integer(Int64(cells[key].elements.count))
        case .pop(let key): return reply == cells[key].takeFirst().map { .bulk($0.bytes) } ?? .null
        case .awaitElement(let keys, _):
            guard let key = keys.first(where: { !cells[$0].isMissing }),
                let first = cells[key].takeFirst()
            else { return reply == .null }
            return reply?.rest(behindKey: key) == [.bulk(first.bytes)]
        case .move:
            guard let first = cells[0].takeFirst() else { return reply == .null }
            cells[1].elements.append(first)
            return reply == .bulk(first.bytes)
        case .range(let key): return reply == .array(cells[key].elements.map { .bulk($0.bytes) })
        case .add(let key, let member): return reply == .integer(cells[key].set(member) ? 1 : 0)
        case .remove(let key, let member):
            return reply == .integer(cells[key].remove(member) ? 1 : 0)
        case .moveMember(let key, let member):
            guard cells[key].remove(member) else { return reply == .integer(0) }
            _ = cells[1 - key].set(member)
            return reply == .integer(1)
        case .members(let key):
            guard case .array(let shown)? = reply else { return false }
            let members = cells[key].elements
            return shown.count == members.count
                && members.allSatisfy { shown.contains(.bulk($0.bytes)) }
        case .setScore(let member, let score):
            return reply == .integer(cells[0].set(member, score: score) ? 1 : 0)
        case .popLowest(let milliseconds):
            let taken = cells[0].takeFirst()?.withScore
            if milliseconds == nil { return reply == .array(taken ?? []) }
            return taken == nil ? reply == .null : reply?.rest(behindKey: 0) == taken
        case .ranking: return reply == .array(cells[0].elements.flatMap(\.withScore))
        }
    }

    /// Makes attempts of unknown outcome equal that have the same effect, so that a search needn't try them in every order:
    /// pushes of elements that no reply shows, and pops however long they would wait.
    func makeAlikeAttemptsEqual(in history: inout [HistoryEntry]) {
        for index in history.indices {
            guard case .collection(var operation) = history[index].operation else { continue }
            switch (operation, history[index].isKnown || history[index].revoked != nil) {
            case (.push(let key, let value), _)
            where !history.contains(where: {
                ($0.reply ?? $0.revoked?.reply)?.shows(value) ?? false
            }):
                operation = .push(key: key, value: .ascii("unseen"))
            case (.awaitElement(let keys, _), false):
                operation =
                    keys.count == 1
                    ? .pop(key: keys[0]) : .awaitElement(keys: keys, milliseconds: 0)
            case (.move, false): operation = .move(milliseconds: nil)
            case (.popLowest, false): operation = .popLowest(milliseconds: nil)
            default: break
            }
            history[index].operation = .collection(operation)
        }
    }
}

extension Reply {
    /// What an array has behind the name of a partition's key, which ends with the key's place.
    fileprivate func rest(behindKey key: Int) -> [Reply]? {
        guard case .array(let elements) = self, case .bulk(let name)? = elements.first,
            name.last == UInt8(ascii: "0") + UInt8(key)
        else { return nil }
        return Array(elements.dropFirst())
    }
}

extension Cell {
    fileprivate var elements: [CollectionElement] {
        get { if case .collection(let elements) = self { elements } else { [] } }
        set { self = newValue.isEmpty ? .missing : .collection(newValue) }
    }

    fileprivate mutating func takeFirst() -> CollectionElement? {
        isMissing ? nil : elements.removeFirst()
    }

    /// - Returns: Whether there was such a member.
    fileprivate mutating func remove(_ member: Int) -> Bool {
        let (name, count) = (CollectionOperation.name(ofMember: member), elements.count)
        elements.removeAll { $0.bytes == name }
        return elements.count < count
    }

    /// - Returns: Whether the member is new.
    fileprivate mutating func set(_ member: Int, score: Int = 0) -> Bool {
        let isNew = !remove(member)
        let added = CollectionElement(
            score: score, bytes: CollectionOperation.name(ofMember: member))
        elements = (elements + [added]).sorted()
        return isNew
    }
}
