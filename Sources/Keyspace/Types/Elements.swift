/// The elements of a collection (a list, a set or a sorted set), to be read. An absent key has none.
///
/// Each has a position, from 0 on, which is the same on all replicas whatever form the value has there. Members of a set count as
/// having the score 1.
///
/// A set's expired members keep their positions until they are removed, but are neither counted, visited nor found. So
/// ``positions`` may be longer than ``count``.
package struct Elements: ~Escapable {
    private let entry: Entry?
    private let type: ValueType
    private let storedCount: Int
    package private(set) var count: Int
    /// Members whose deadline is not later are hidden.
    private var now = Int64.min

    /// The caller says what keeps the entry as it is.
    @_lifetime(immortal)
    init(_ entry: Entry?) {
        self.entry = entry
        type = entry?.type ?? .list
        storedCount =
            entry.map { $0.isCompact ? ElementBlock($0).count : $0.collection.elements.count } ?? 0
        count = storedCount
    }

    /// The same without the members that have expired at `now`.
    @_lifetime(immortal)
    init(_ entry: Entry?, now: Int64) {
        self.init(entry)
        guard type == .set, let entry, entry.hasMemberDeadlines else { return }
        self.now = now
        count -= entry.collection.deadlines.value.count(through: now)
    }

    package var positions: Range<Int> { 0..<storedCount }

    package var hasExpiredMembers: Bool { count != storedCount }

    /// Of all stored elements, without their scores.
    package var byteCount: Int {
        if let entry, !entry.isCompact { return entry.collection.elements.totals.payloadByteCount }
        return byteCount(at: positions)
    }

    /// The same of some, each of which is looked at.
    package func byteCount(at positions: Range<Int>) -> Int {
        var sum = 0
        forEach(at: positions) { element, _ in
            sum += element.count
            return true
        }
        return sum
    }

    /// Whether it is a set of nothing but integers.
    package var areIntegers: Bool {
        var greatest: UInt64 = 0
        forEachOrdered(at: positions.suffix(1)) { order, _ in greatest = order }
        return type == .set && greatest < ElementOrder.firstHashed
    }

    // MARK: Hot path

    /// Calls `visit` with the elements at `positions` and their scores, in their order or from the last to the first, until it
    /// returns false.
    package func forEach(
        at positions: Range<Int>, isReversed: Bool = false, _ visit: (Span<UInt8>, Double) -> Bool
    ) {
        guard let entry else { return }
        let hasScores = type == .sortedSet
        guard entry.isCompact else {
            if hasExpiredMembers {
                return forEachLive(of: entry, at: positions, isReversed: isReversed, visit)
            }
            return entry.collection.elements.forEach(at: positions, isReversed: isReversed) {
                visit($1, hasScores ? ElementOrder.score(of: $0.high) : 1)
            }
        }
        let block = ElementBlock(entry)
        for step in 0..<positions.count {
            let bytes =
                block[isReversed ? positions.upperBound - 1 - step : positions.lowerBound + step]
            let goesOn =
                hasScores
                ? visit(ShortOrder.skip(bytes), ElementOrder.score(of: ShortOrder.read(bytes)))
                : visit(bytes, 1)
            if !goesOn { return }
        }
    }

    /// Calls `visit` with the ``ElementOrder`` and the bytes of the elements at `positions`.
    func forEachOrdered(at positions: Range<Int>, _ visit: (UInt64, Span<UInt8>) -> Void) {
        forEach(at: positions) { element, score in
            visit(order(of: element, score), element)
            return true
        }
    }

    func order(of element: Span<UInt8>, _ score: Double) -> UInt64 {
        if type == .list { return 0 }
        return type == .set ? ElementOrder.of(member: element) : ElementOrder.of(score: score)
    }

    /// Where a member of this order is or belongs.
    func search(_ order: UInt64, _ member: Span<UInt8>) -> (position: Int, isFound: Bool) {
        guard let entry else { return (0, false) }
        guard entry.isCompact else { return entry.collection.elements.search(order, member) }
        let (block, isSet) = (ElementBlock(entry), type == .set)
        var positions = positions
        if isSet, order >= ElementOrder.firstHashed {
            if let found = Self.narrow(&positions, of: block, to: order, member) {
                return (found, true)
            }
        } else {
            block.prefetch()
        }
        return positions.search { position in
            let bytes = block[position]
            let other = isSet ? ElementOrder.of(member: bytes) : ShortOrder.read(bytes)
            guard other == order else { return other < order ? -1 : 1 }
            return isSet ? bytes.order(to: member) : ShortOrder.skip(bytes).order(to: member)
        }
    }

    /// Hashes are spread evenly, so a member's tells about where it is. That needs half as many looks as a search by halves, which
    /// gets what is left after a few.
    ///
    /// - Returns: The member's position, if a look has met it.
    private static func narrow(
        _ positions: inout Range<Int>, of block: ElementBlock, to order: UInt64,
        _ member: Span<UInt8>
    ) -> Int? {
        var (least, most) = (ElementOrder.firstHashed, ElementOrder.firstHashed + 1 << 32)
        for _ in 0..<5 where !positions.isEmpty && order < most {
            let position =
                positions.lowerBound
                + Int((order - least) * UInt64(positions.count) / (most - least))
            let other = ElementOrder.of(member: block[position])
            if other == order { return block[position].isSame(as: member) ? position : nil }
            if other < order {
                (positions, least) = (position + 1..<positions.upperBound, max(least, other))
            } else {
                (positions, most) = (positions.lowerBound..<position, other)
            }
        }
        return nil
    }

    /// Loads what giving a sorted set's member a score will need, so that the cache misses overlap.
    package func prefetch(_ member: Span<UInt8>, score: Double?) {
        guard let entry, !entry.isCompact else { return }
        entry.collection.index.value.prefetchRow(of: member)
        if let score {
            entry.collection.elements.prefetchBlock(ofOrder: ElementOrder.of(score: score))
        }
    }

    /// The score of a member; `nil` when there is no such member.
    package func score(of member: Span<UInt8>) -> Double? {
        guard let entry else { return nil }
        guard type == .sortedSet else { return position(of: member) == nil ? nil : 1 }
        guard entry.isCompact else {
            let row = entry.collection.index.value.find(member, in: entry.collection.elements)
            return row.map { ElementOrder.score(of: $0.order) }
        }
        let block = ElementBlock(entry)
        for position in positions {
            let bytes = block[position]
            // Members often begin alike.
            if !member.isEmpty, bytes[bytes.count - 1] != member[member.count - 1] { continue }
            if ShortOrder.skip(bytes).isSame(as: member) {
                return ElementOrder.score(of: ShortOrder.read(bytes))
            }
        }
        return nil
    }

    /// The position of a member; `nil` when there is no such member.
    package func position(of member: Span<UInt8>) -> Int? {
        guard let score = type == .sortedSet ? score(of: member) : 1 else { return nil }
        let found = search(order(of: member, score), member)
        return found.isFound && !hides(member) ? found.position : nil
    }

    /// How many members of a sorted set have a lower score, or with `orEqual` no higher one.
    package func count(below score: Double, orEqual: Bool) -> Int {
        search(ElementOrder.of(score: score) + (orEqual ? 1 : 0), Span()).position
    }

    /// The same by their bytes, where all have one score.
    package func count(below member: Span<UInt8>, orEqual: Bool) -> Int {
        let found = positions.search { position in
            var sign = 0
            forEach(at: position..<position + 1) { other, _ in
                sign = other.order(to: member)
                return true
            }
            return sign
        }
        return found.position + (found.isFound && orEqual ? 1 : 0)
    }

    // MARK: Deadlines

    /// The estimated memory of the members' deadlines; 0 if there are none.
    package var deadlineByteCount: Int { entry?.memberDeadlineByteCount ?? 0 }

    /// The deadline of a set's member, or ``Keyspace/noDeadline``; `nil` when there is no such member.
    package func deadline(of member: Span<UInt8>) -> Int64? {
        position(of: member) == nil ? nil : storedDeadline(of: member)
    }

    /// The same for a member that is known to be there.
    @inline(never)
    package func storedDeadline(of member: Span<UInt8>) -> Int64 {
        guard let entry, entry.hasMemberDeadlines else { return Entry.noDeadline }
        return entry.collection.deadlines.value.deadline(of: member)
    }

    /// What finding a member in ``livePositions`` costs, counted in members that are passed one by one.
    package static var costOfLivePosition: Int { 16 }

    /// Whether so many members have expired that ``livePositions`` is cheaper than passing them all.
    package var isMostlyExpired: Bool { count * Self.costOfLivePosition < storedCount }

    /// The positions of the members that have not expired, in ascending order.
    package var livePositions: [Int] {
        guard let entry, hasExpiredMembers else { return Array(positions) }
        return entry.collection.deadlines.value.livePositions(
            in: entry.collection.elements, at: now)
    }

    @inline(never)
    private func forEachLive(
        of entry: Entry, at positions: Range<Int>, isReversed: Bool,
        _ visit: (Span<UInt8>, Double) -> Bool
    ) {
        guard count * Self.costOfLivePosition < positions.count, !isReversed else {
            return entry.collection.elements.forEach(at: positions, isReversed: isReversed) {
                hides($1) || visit($1, 1)
            }
        }
        var goesOn = true
        for position in livePositions where goesOn && positions.contains(position) {
            entry.collection.elements.forEach(at: position..<position + 1, isReversed: false) {
                goesOn = visit($1, 1)
                return goesOn
            }
        }
    }

    /// Whether a stored member has expired.
    @inline(__always)
    func hides(_ member: Span<UInt8>) -> Bool {
        hasExpiredMembers && storedDeadline(of: member) <= now
    }

    // MARK: Walks

    /// Calls `visit` with the next members of a walk, about `count` of them; a compact value has one page. A member that is
    /// there from the first page to the last is on one, whichever replica answers.
    ///
    /// - Returns: The cursor of the next page; 0 at the end.
    package func scan(
        from cursor: UInt64, count: Int, _ visit: (Span<UInt8>, Double) -> Void
    ) -> UInt64 {
        guard let entry, !entry.isCompact else {
            forEach(at: positions) { member, score in
                visit(member, score)
                return true
            }
            return 0
        }
        guard type == .set else {
            return entry.collection.index.value.scan(
                from: cursor, count: count, in: entry.collection.elements
            ) { visit($1, ElementOrder.score(of: $0)) }
        }
        var page = ScanPage(count: count)
        let rest = search(max(cursor, 1), Span()).position..<storedCount
        entry.collection.elements.forEach(at: rest, isReversed: false) { key, member in
            guard page.takes(key.high) else { return false }
            if !hides(member) { visit(member, 1) }
            return true
        }
        return page.next
    }
}
