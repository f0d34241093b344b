import Primitives

/// The deadlines of set members. An expired member stays stored, hidden by ``Elements``, until an expiry step removes it.
extension Keyspace {
    /// The earliest deadline that has not passed among the members of a key; ``noDeadline`` if there is none or the key is no set.
    package func earliestMemberDeadline(at place: borrowing Place) -> Int64 {
        guard place.type == .set, let entry = place.entry, entry.hasMemberDeadlines else {
            return Self.noDeadline
        }
        return entry.collection.deadlines.value.earliest(after: place.now)
    }

    /// Sets the deadline of a stored member, or removes it with ``noDeadline``.
    package mutating func setMemberDeadline(
        _ deadline: Int64, of member: Span<UInt8>, at place: inout Place
    ) {
        var entry = presentEntry(place)
        guard let former = Elements(entry).deadline(of: member) else {
            preconditionFailure("the deadline of a member that is absent")
        }
        undo?.value.willChangeDeadline(of: member, from: former, in: entry)
        willChange(entry)
        if deadline != former {
            if entry.isCompact { entry = spreadCollection(entry, at: place) }
            change(entry) { $0.setDeadline(deadline, of: member) }
            expiries.update(entry, hash: place.hash)
        }
        refresh(&place, entry: entry)
    }

    /// Removes the deadlines of members that are about to be removed.
    @inline(never)
    mutating func removeDeadlines(at positions: Range<Int>, of entry: Entry) {
        for position in positions {
            var member: [UInt8] = []
            Elements(entry).forEachOrdered(at: position..<position + 1) {
                member.append(copying: $1)
            }
            let former = entry.collection.deadlines.value.deadline(of: member.span)
            guard former != Self.noDeadline else { continue }
            undo?.value.willChangeDeadline(of: member.span, from: former, in: entry)
            willChange(entry)
            change(entry) { $0.setDeadline(Self.noDeadline, of: member.span) }
        }
    }

    /// Removes the member with the earliest deadline.
    ///
    /// - Returns: Whether it was the last one. The set is then still in its table.
    mutating func removeEarliestMember(of entry: Entry) -> Bool {
        let member = entry.collection.deadlines.value.earliestMember
        guard let position = Elements(entry).position(of: member.span) else {
            preconditionFailure("a deadline without a member")
        }
        willChange(entry)
        change(entry) {
            $0.setDeadline(Self.noDeadline, of: member.span)
            $0.remove(at: position..<position + 1)
        }
        buryCutOff(of: entry)
        return entry.collection.elements.count == 0
    }
}

extension Entry {
    /// Whether it is a set in which a member has a deadline. Such a set is never compact.
    var hasMemberDeadlines: Bool {
        !isCompact && type == .set && !collection.deadlines.isEmpty
            && collection.deadlines.value.count > 0
    }

    /// The estimated memory of the deadlines of its members. It is the same on all replicas.
    var memberDeadlineByteCount: Int {
        hasMemberDeadlines ? collection.deadlines.value.byteCount : 0
    }
}
