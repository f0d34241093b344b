import Primitives

/// How commands reach lists, sets and sorted sets. A key is made with its first element, and goes with its last.
extension Keyspace {
    // MARK: Hot path

    /// The elements of a key that has a collection, or is absent.
    @_lifetime(borrow self)
    package func elements(at place: borrowing Place) -> Elements {
        check(place)
        precondition(place.type?.isCollection ?? true, "the elements of a key of another type")
        return Elements(place.isPresent ? place.entry : nil, now: place.now)
    }

    /// Adds an element to a list, in front of the one at `position` or behind all.
    package mutating func insert(
        _ element: Span<UInt8>, at position: Int, ofList key: Span<UInt8>, at place: inout Place
    ) {
        insert(0, element, at: position, .list, of: key, at: &place)
    }

    /// Puts another element at a position of a list.
    package mutating func replace(
        _ position: Int, with element: Span<UInt8>, ofList key: Span<UInt8>, at place: inout Place
    ) {
        cut(position..<position + 1, from: presentEntry(place))
        insert(element, at: position, ofList: key, at: &place)
    }

    /// Adds a member to a set; returns whether it is new.
    @discardableResult
    package mutating func add(
        _ member: Span<UInt8>, toSet key: Span<UInt8>, at place: inout Place
    ) -> Bool {
        let order = ElementOrder.of(member: member)
        let (position, isFound) = elements(at: place).search(order, member)
        if !isFound {
            insert(order, member, at: position, .set, of: key, at: &place)
        } else if elements(at: place).hides(member) {
            setMemberDeadline(Self.noDeadline, of: member, at: &place)
        } else {
            return false
        }
        return true
    }

    /// Gives a member of a sorted set a score. `former` is what ``Elements/score(of:)`` has answered.
    package mutating func setScore(
        _ score: Double, former: Double?, of member: Span<UInt8>, in key: Span<UInt8>,
        at place: inout Place
    ) {
        precondition(!score.isNaN, "a score that is no number")
        if let former {
            let entry = presentEntry(place)
            if !entry.isCompact, entry.collection.mayUpdateInPlace {
                move(member, from: former, to: score, in: entry)
                return refresh(&place, entry: entry)
            }
            let old = elements(at: place).search(ElementOrder.of(score: former), member)
            precondition(old.isFound, "a member has not the score \(former)")
            cut(old.position..<old.position + 1, from: presentEntry(place))
        }
        let order = ElementOrder.of(score: score)
        let position = elements(at: place).search(order, member).position
        insert(order, member, at: position, .sortedSet, of: key, at: &place)
    }

    /// Changes a score in a large sorted set, without removing and adding the member's row in the index.
    private mutating func move(
        _ member: Span<UInt8>, from former: Double, to score: Double, in entry: Entry
    ) {
        let (oldOrder, order) = (ElementOrder.of(score: former), ElementOrder.of(score: score))
        entry.collection.elements.prefetchBlock(ofOrder: oldOrder)
        let old = entry.collection.elements.search(oldOrder, member)
        precondition(old.isFound, "a member has not the score \(former)")
        undo?.value.willRemove(old.position..<old.position + 1, of: entry)
        willChange(entry)
        let before = entry.collection.byteCount(as: .sortedSet)
        entry.collection.updateRow(of: member, to: order)
        entry.collection.elements.remove(at: old.position..<old.position + 1)
        buryCutOff(of: entry)
        let position = entry.collection.elements.search(order, member).position
        undo?.value.willInsert(byteCount: member.count, at: position, of: entry)
        entry.collection.elements.insert(order, member, at: position)
        byteCount += entry.collection.byteCount(as: .sortedSet) - before
    }

    /// Removes a member of a set or sorted set; returns whether there was one.
    @discardableResult
    package mutating func removeMember(_ member: Span<UInt8>, at place: inout Place) -> Bool {
        guard let position = elements(at: place).position(of: member) else { return false }
        removeElements(at: position..<position + 1, at: &place)
        return true
    }

    /// Removes elements: all of them, or some that have not expired. The memory of many is freed by ``freeSome(limit:)``.
    ///
    /// - Complexity: O(log n), however many there are.
    package mutating func removeElements(at positions: Range<Int>, at place: inout Place) {
        if positions.isEmpty { return }
        guard positions.count < elements(at: place).count else {
            if let undo, positions.count == 1, let entry = place.entry {
                undo.value.willRemoveOnlyElement(of: entry)
            }
            return _ = remove(&place)
        }
        let entry = presentEntry(place)
        cut(positions, from: entry)
        guard entry.isCompact, entry.hasMuchSpareRoom(beside: ElementBlock(entry).usedByteCount)
        else {
            return refresh(&place, entry: entry)
        }
        ElementBlock(entry).closeGap()
        refresh(&place, entry: withoutMuchSpareRoom(entry, at: place))
    }

    /// Removes elements, and keeps the key even if none are left.
    mutating func cut(_ positions: Range<Int>, from entry: Entry) {
        if entry.hasMemberDeadlines { removeDeadlines(at: positions, of: entry) }
        undo?.value.willRemove(positions, of: entry)
        willChange(entry)
        if entry.isCompact { return ElementBlock(entry).remove(at: positions) }
        let hadStaleRows = entry.collection.hasStaleRows
        change(entry) { $0.remove(at: positions) }
        if !hadStaleRows { sweepLater(entry) }
        buryCutOff(of: entry)
    }

    mutating func change(_ entry: Entry, _ body: (inout SpreadCollection) -> Void) {
        let type = entry.type
        byteCount -= entry.collection.byteCount(as: type)
        body(&entry.collection)
        byteCount += entry.collection.byteCount(as: type)
    }

    /// Adds an element where it belongs.
    mutating func insert(
        _ order: UInt64, _ element: Span<UInt8>, at position: Int, _ type: ValueType,
        of key: Span<UInt8>, at place: inout Place
    ) {
        let head = type == .sortedSet ? ShortOrder.byteCount(of: order) : 0
        let added = head + element.count + ElementBlock.numberByteCount
        if !place.isPresent {
            remove(&place)
            let room = min(added, CompactLimits.largestItemByteCount)
            link(ElementBlock.allocate(key: key, type, room: room, era: era), at: &place)
        }
        // Borrowing the key from a variable would move that variable to the heap.
        let original = presentEntry(place)
        var entry = original
        precondition(original.type == type, "a \(original.type) taken for a \(type)")
        undo?.value.willInsert(byteCount: element.count, at: position, of: entry)
        willChange(entry)
        let needed = entry.isCompact ? ElementBlock(entry).usedByteCount + added : 0
        if entry.isCompact, !compactLimits.admit(order, element, to: entry, byteCount: needed) {
            entry = spreadCollection(original, at: place)
        }
        if entry.isCompact {
            // A long list is often a queue, whose elements are moved whenever its spare room is used up.
            let leastSpare = type == .list && needed > 2048 ? needed / 16 : 0
            if needed + leastSpare > entry.valueCapacity {
                ElementBlock(entry).closeGap()
                entry = move(entry, intoRoomFor: needed + needed / 8, at: place)
            }
            ElementBlock(entry).insert(
                element, order: type == .sortedSet ? order : nil, at: position)
        } else {
            change(entry) { $0.insert(order, element, at: position) }
        }
        // Smaller elements can't make a queue long by their bytes.
        if Elements(entry).count % LongQueue.leastCount == 0
            || element.count >= LongQueue.leastByteCount / LongQueue.leastCount
        {
            noteIfLongQueue(entry)
        }
        refresh(&place, entry: entry)
    }

    /// Replaces a compact collection by a spread one, and returns that. `place` must still be refreshed.
    mutating func spreadCollection(_ entry: Entry, at place: borrowing Place) -> Entry {
        let spread = CollectionValue.spreadCopy(
            of: entry, named: entry.key, secret: hashSecret, era: era)
        spread.deadline = entry.deadline
        replace(entry, with: spread, at: place)
        return spread
    }

    // MARK: Freeing

    /// Has freed, a part at a time, what a living collection has cut off.
    mutating func buryCutOff(of entry: Entry) {
        guard entry.collection.elements.hasCutOff, let cut = entry.collection.elements.takeCutOff()
        else { return }
        bury(cutOff: cut)
    }

    /// Queues blocks of a collection to be freed incrementally.
    mutating func bury(cutOff cut: consuming BlockTree) {
        bury(Entry.allocate(key: Span(), .list, boxing: SpreadCollection(cutOff: cut), era: era))
    }

    /// Takes note of a key, if it has a sorted set with stale rows (``MemberIndex``).
    mutating func sweepLater(_ entry: Entry) {
        if entry.hasStaleRows { unsweptKeys.append([UInt8](copying: entry.key)) }
    }

    /// Looks at `limit` rows of the last of ``unsweptKeys``.
    mutating func sweep(limit: Int) {
        guard let key = unsweptKeys.last else { return }
        guard let entry = locate(key.span, now: .min).entry, entry.hasStaleRows else {
            return _ = unsweptKeys.removeLast()
        }
        change(entry) { $0.sweep(limit: limit) }
    }
}

extension Entry {
    fileprivate var hasStaleRows: Bool {
        !isCompact && type == .sortedSet && collection.hasStaleRows
    }
}
