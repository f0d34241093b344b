import Primitives

/// Entries that a work queue has given up: they go to a stream of their own, and can be put back.
extension Keyspace {
    /// What is added to a dead letter: where it comes from, and why it is here.
    private enum Field: Int, CaseIterable {
        case id
        case group
        case count
        case reason

        var name: [UInt8] {
            switch self {
            case .id: Array("dead:id".utf8)
            case .group: Array("dead:group".utf8)
            case .count: Array("dead:count".utf8)
            case .reason: Array("dead:reason".utf8)
            }
        }
    }

    /// The key of the stream that gets what the work queues of the stream at `key` give up. It has the same slot.
    ///
    /// - Returns: `nil` when there can't be one: a brace in the key would end the hash tag early, or the key is nothing
    ///   but a hash tag, and the name that of another stream's dead letters.
    package static func deadLetterKey(of key: Span<UInt8>) -> [UInt8]? {
        if let name = PartitionKey.deadLetterKey(of: key) { return name }
        let name = [UInt8](copying: key)
        let end = Array(deadLetterSuffix.utf8)
        let tag = SlotID.hashTag(of: key)
        if tag.count < key.count { return tag == 1..<key.count - 1 ? nil : name + end }
        guard !name.isEmpty, !name.contains(UInt8(ascii: "}")) else { return nil }
        return [UInt8(ascii: "{")] + name + [UInt8(ascii: "}")] + end
    }

    /// Whether ``deadLetterKey(of:)`` gives names like this one.
    static func isDeadLetterKey(_ key: Span<UInt8>) -> Bool {
        if let origin = PartitionKey.origin(of: key) { return origin.holdsDeadLetters }
        return key.ends(with: deadLetterSuffix) && SlotID.hashTag(of: key).count < key.count
    }

    private static var deadLetterSuffix: String { ":dead" }

    /// An entry that is to become a dead letter.
    package struct FailedEntry {
        var id: StreamID
        var deliveryCount: Int
        var reason: [UInt8]

        package init(id: StreamID, deliveryCount: Int, reason: [UInt8]) {
            self.id = id
            self.deliveryCount = deliveryCount
            self.reason = reason
        }
    }

    /// Moves entries that a work queue gives up. If they can't be, since the key has another type or there are no more
    /// IDs, they wait as long as any does, and come back.
    ///
    /// - Parameters:
    ///   - entries: The entries.
    ///   - group: The group's number.
    ///   - place: Where the stream is; not good afterwards.
    ///   - now: The time.
    package mutating func moveToDeadLetters(
        _ entries: [FailedEntry], of group: Int, in place: StreamPlace, now: Int64
    ) {
        let source = place.entry
        var dead: StreamPlace?
        if let deadKey = Self.deadLetterKey(of: source.key) {
            var target = locate(deadKey.span, now: now)
            if !target.isPresent { addStream(deadKey.span, at: &target) }
            if target.type == .stream { dead = findStream(at: target) }
        }
        let place = StreamPlace(entry: source, generation: generation)
        for entry in entries {
            guard let dead, nextID(of: dead, now: now) != nil else {
                let wait = self[place][group: group].queueSettings?.longestBackoff
                self[place][group: group].giveBack(
                    entry.id, deliveryCount: entry.deliveryCount, delay: wait, now: now)
                continue
            }
            move(entry, of: group, from: place, to: dead, now: now)
        }
    }

    private mutating func move(
        _ failed: FailedEntry, of group: Int, from place: StreamPlace, to dead: StreamPlace,
        now: Int64
    ) {
        var fields = StreamFields()
        self[place].forEachEntry(in: failed.id...failed.id) { _, entry in
            entry.forEachField { fields.append($0, $1) }
            return false
        }
        if fields.count > 0, let id = nextID(of: dead, now: now) {
            let groupName = self[place][group: group].name
            for field in Field.allCases {
                let value =
                    switch field {
                    case .id: Array("\(failed.id.milliseconds)-\(failed.id.sequence)".utf8)
                    case .group: groupName
                    case .count: Array(String(failed.deliveryCount).utf8)
                    case .reason: failed.reason
                    }
                fields.append(field.name.span, value.span)
            }
            self[dead].append(id, fields)
        }
        _ = self[place].acknowledge(failed.id, in: group)
    }

    // MARK: Put back

    /// Puts the oldest dead letters back into their stream, each for the group that has given it up. Those whose group
    /// is gone go to the end, so that the next call comes to others.
    ///
    /// - Parameters:
    ///   - place: Where the stream is.
    ///   - deadPlace: Where the dead letters are.
    ///   - limit: The most entries.
    ///   - keepsJobs: Whether it stops when the stream ``Stream/isFullOfJobs``.
    ///   - now: The time.
    ///   - work: Is raised by the bytes that were moved, and by what was looked at.
    /// - Returns: How many were put back.
    package mutating func putBack(
        to place: StreamPlace, from deadPlace: StreamPlace, limit: Int, keepsJobs: Bool, now: Int64,
        work: inout Int
    ) -> Int {
        var count = 0
        let end = self[deadPlace].lastID
        let workLimit = work + Self.putBackByteCount
        while count < limit, work < workLimit, let letter = firstLetter(at: deadPlace, upTo: end) {
            let isWanted =
                !letter.group.isEmpty && self[place].findGroup(letter.group.span) != nil
            if isWanted, keepsJobs, self[place].isFullOfJobs { break }
            let target = isWanted ? place : deadPlace
            guard let id = nextID(of: target, now: now) else { break }
            var fields = StreamFields()
            self[deadPlace].forEachEntry(in: letter.id...letter.id) { _, entry in
                work += entry.byteCount + 256
                entry.forEachField { name, value in
                    let isOwn = fields.count < letter.fieldCount
                    if isOwn || !isWanted { fields.append(name, value) }
                }
                return false
            }
            self[target].append(id, fields, for: isWanted ? letter.group.span : Span())
            _ = self[deadPlace].removeEntry(letter.id)
            if isWanted { count += 1 }
        }
        return count
    }

    /// The first dead letter: the group that it comes from, which is empty if it's none, and how many fields are its own.
    private func firstLetter(
        at place: StreamPlace, upTo end: StreamID
    ) -> (id: StreamID, group: [UInt8], fieldCount: Int)? {
        var letter: (id: StreamID, group: [UInt8], fieldCount: Int)?
        self[place].forEachEntry(in: .smallest...end) { id, entry in
            let fieldCount = entry.fieldCount - Field.allCases.count
            var (index, group) = (0, [UInt8]())
            entry.forEachField { name, value in
                if index == fieldCount + Field.group.rawValue, fieldCount > 0,
                    name.isSame(as: Field.group.name.span)
                {
                    group = [UInt8](copying: value)
                }
                index += 1
            }
            letter = (id, group, fieldCount)
            return false
        }
        return letter
    }

    /// When so much was moved at once, the next call goes on.
    private static let putBackByteCount = 1 << 20
}
