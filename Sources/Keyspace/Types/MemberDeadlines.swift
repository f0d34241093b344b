import Primitives

/// The deadlines of a set's members, searchable by member and by time.
///
/// Both trees have one row for each member with a deadline. Snapshots hold the rows by member: the deadline as a
/// little-endian `Int64`, followed by the member, under the member's ``ElementOrder``.
struct MemberDeadlines: ~Copyable {
    /// The second number of a row's key in a snapshot. That of a member is 0.
    static var rowMark: UInt64 { 1 }
    private static var deadlineByteCount: Int { 8 }
    /// The two trees and their first blocks. Scripts can store `MEMORY USAGE`, so this must not depend on the platform.
    private static var emptyByteCount: Int { 448 }

    private var byMember = BlockTree(blockByteCount: 1024)
    /// The members in the order of their deadlines, then of their bytes.
    private var byTime = BlockTree(blockByteCount: 1024)

    var count: Int { byMember.count }

    /// The memory, estimated from the counts alone.
    var byteCount: Int {
        Self.emptyByteCount + (2 * byMember.totals.payloadByteCount + 8 * count) * 4 / 3
    }

    /// The memory, measured from the blocks.
    var memoryByteCount: Int {
        MemoryLayout<Self>.size + byMember.memoryByteCount + byTime.memoryByteCount
    }

    // MARK: Lookups

    var earliest: Int64 { byTime.firstKey.map(Self.time) ?? Entry.noDeadline }
    var latest: Int64 { byTime.lastKey.map(Self.time) ?? Entry.noDeadline }

    /// The member with the earliest deadline. There must be one.
    var earliestMember: [UInt8] { [UInt8](copying: byTime.payload(at: 0)) }

    /// How many deadlines are not later than `time`.
    func count(through time: Int64) -> Int {
        if time >= latest { return count }
        return time < earliest ? 0 : byTime.position(ofOrder: Self.order(of: time + 1))
    }

    func earliest(after time: Int64) -> Int64 {
        let position = count(through: time)
        return position < count ? Self.time(of: byTime.key(at: position)) : Entry.noDeadline
    }

    /// ``Entry/noDeadline`` if the member has none.
    func deadline(of member: Span<UInt8>) -> Int64 {
        let (position, isFound) = search(ElementOrder.of(member: member), member)
        return isFound ? Self.deadline(in: byMember.payload(at: position)) : Entry.noDeadline
    }

    /// The ascending positions in `members` of those that have not expired at `time`.
    ///
    /// - Complexity: O(log² n) for each of them, however many have expired.
    func livePositions(in members: borrowing BlockTree, at time: Int64) -> [Int] {
        var live: [Int] = []
        byTime.forEach(at: count(through: time)..<count, isReversed: false) { _, member in
            live.append(members.search(ElementOrder.of(member: member), member).position)
            return true
        }
        // Both trees have the same order. So a range has a member without a deadline if it has fewer rows than members.
        var ranges = [(positions: 0..<members.count, rows: 0..<count)]
        while let (positions, rows) = ranges.popLast() {
            if rows.isEmpty { live += positions }
            if rows.isEmpty || rows.count == positions.count { continue }
            let middle = positions.lowerBound + positions.count / 2
            let row = search(members.key(at: middle).high, members.payload(at: middle)).position
            ranges.append((positions.lowerBound..<middle, rows.lowerBound..<row))
            ranges.append((middle..<positions.upperBound, row..<rows.upperBound))
        }
        return live.sorted()
    }

    private func search(_ order: UInt64, _ member: Span<UInt8>) -> (position: Int, isFound: Bool) {
        let equals = byMember.position(ofOrder: order)..<byMember.position(ofOrder: order + 1)
        return equals.search { Self.member(in: byMember.payload(at: $0)).order(to: member) }
    }

    // MARK: Changes

    /// Sets a member's deadline, or removes it with ``Entry/noDeadline``. `member` must not point into these trees.
    mutating func set(_ deadline: Int64, of member: Span<UInt8>) {
        precondition(deadline > .min, "a member that has always been expired")
        let order = ElementOrder.of(member: member)
        let (position, isFound) = search(order, member)
        if isFound {
            let former = Self.deadline(in: byMember.payload(at: position))
            let row = byTime.search(Self.order(of: former), member)
            precondition(row.isFound, "a member's deadline \(former) is not indexed")
            byTime.remove(at: row.position..<row.position + 1)
            byMember.remove(at: position..<position + 1)
        }
        if deadline != Entry.noDeadline {
            var row = PackedBytes(capacity: Self.deadlineByteCount + member.count)
            for index in 0..<Self.deadlineByteCount {
                row.append(UInt8(truncatingIfNeeded: deadline >> (8 * index)))
            }
            row.append(member)
            byMember.insert(order, row.span, at: position)
            let time = Self.order(of: deadline)
            byTime.insert(time, member, at: byTime.search(time, member).position)
        }
        precondition(byMember.count == byTime.count, "the indexes of deadlines differ in size")
    }

    /// A copy in which each deadline has been passed through `convert`.
    func copy(converting convert: (Int64) -> Int64 = { $0 }) -> MemberDeadlines {
        var copy = MemberDeadlines()
        forEachRow { _, row in copy.set(convert(Self.deadline(in: row)), of: Self.member(in: row)) }
        return copy
    }

    /// See ``BlockTree/freeSome(limit:)``.
    mutating func freeSome(limit: Int) -> Int {
        let freed = byMember.freeSome(limit: limit)
        return freed + byTime.freeSome(limit: limit - freed)
    }

    // MARK: Snapshots

    func forEachRow(_ visit: (BlockTreeKey, Span<UInt8>) -> Void) {
        forEachRow(from: 0) { key, row in
            visit(key, row)
            return true
        }
    }

    func forEachRow(from position: Int, while visit: (BlockTreeKey, Span<UInt8>) -> Bool) {
        byMember.forEach(at: position..<count, isReversed: false) { key, row in
            visit(BlockTreeKey(key.high, Self.rowMark), row)
        }
    }

    /// See ``BlockTree/beginWalk()``.
    mutating func beginWalk() { byMember.beginWalk() }

    /// See ``BlockTree/continueWalk(byteBudget:_:)``.
    mutating func continueWalk(byteBudget: Int, _ visit: (BlockTreeKey, Int, Span<UInt8>) -> Void)
        -> Bool
    {
        byMember.continueWalk(byteBudget: byteBudget) {
            visit(BlockTreeKey($0.high, Self.rowMark), $1, $2)
        }
    }

    /// The blocks that were removed during a walk.
    mutating func takeCutOff() -> BlockTree? { byMember.takeCutOff() }

    /// Whether a command could have written this row.
    static func isValid(_ row: Span<UInt8>, order: UInt64) -> Bool {
        row.count >= deadlineByteCount && order == ElementOrder.of(member: member(in: row))
            && deadline(in: row) > .min && deadline(in: row) < Entry.noDeadline
    }

    static func deadline(in row: Span<UInt8>) -> Int64 {
        var deadline: Int64 = 0
        for index in 0..<deadlineByteCount { deadline |= Int64(row[index]) &<< (8 * index) }
        return deadline
    }

    @_lifetime(copy row)
    static func member(in row: Span<UInt8>) -> Span<UInt8> {
        row.extracting(deadlineByteCount..<row.count)
    }

    private static func order(of time: Int64) -> UInt64 { UInt64(bitPattern: time ^ .min) }
    private static func time(of key: BlockTreeKey) -> Int64 { Int64(bitPattern: key.high) ^ .min }
}
