import BasicContainers
import JSON
import Primitives
import Search

/// The records and postings of one index. They follow from the keys, and are no part of the replicated state.
///
/// Invariant: a field's tree has one element for each distinct ``PostingOrder`` of each record, and no other. Postings only select
/// candidates; the record decides whether a query matches.
package final class SearchIndex {
    package let definition: IndexDefinition
    let build: IndexBuild
    /// How many records have ``IndexRecord/hasFailed``.
    package private(set) var failureCount = 0
    /// The latest failure on this replica.
    package private(set) var lastFailure: (key: [UInt8], reason: String)?
    private(set) var records = RecordTable()
    private var postings = UniqueArray<BlockTree>()
    /// The numbers of the incomplete records of hashes that expire. Losing a large field can make such a key match any query.
    private var unposted = SortedMap<UInt64, Void>()
    package private(set) var postingCount = 0
    /// How many postings have ever been added or removed.
    private(set) var postingChangeCount = 0
    /// What the index was expected to take when it was created. It differs between replicas.
    package var estimatedByteCount = 0
    private let secret: UInt64

    init(_ definition: IndexDefinition, build: IndexBuild, secret: UInt64) {
        (self.definition, self.build, self.secret) = (definition, build, secret)
        for _ in definition.fields { postings.append(BlockTree(blockByteCount: 2048)) }
    }

    package var documentCount: Int { records.tree.count - failureCount }
    /// From 0 to 1.
    package var builtShare: Double { build.cursor.map { Double($0 >> 32) / 0x1p32 } ?? 1 }
    package var isBuilt: Bool { build.cursor == nil }

    /// The contents' size, and half as much for the free room in blocks.
    package var byteCount: Int { (records.tree.byteCount + 16 * postingCount) * 3 / 2 }

    /// Whether a key with this hash is behind the scan, so that its changes must be followed.
    func hasScanned(_ hash: UInt64) -> Bool { build.cursor.map { hash < $0 } ?? true }

    // MARK: Changes

    /// Replaces a key's record by the builder's.
    func store(_ builder: borrowing RecordBuilder, hash: UInt64) {
        let bytes = builder.bytes
        let record = IndexRecord(bytes.span)
        let (number, isFound) = records.number(of: record.key, hash: hash)
        let former = isFound ? records.withRecord(number) { [UInt8](copying: $0.bytes) } : []
        guard former != bytes else { return }
        if let reason = builder.failure { lastFailure = ([UInt8](copying: record.key), reason) }
        records.set(number, to: bytes.span)
        if record.hasFailed { failureCount += 1 }
        let mayRecover =
            record.isIncomplete && !definition.isJSON && record.due != Keyspace.noDeadline
        unposted[number] = mayRecover ? () : nil
        guard isFound else { return post(record, number, by: 1) }
        let old = IndexRecord(former.span)
        if old.hasFailed { failureCount -= 1 }
        var (oldOffset, newOffset) = (old.firstOffset, record.firstOffset)
        for field in definition.fields.indices {
            let before = old.nextField(at: &oldOffset)
            let after = record.nextField(at: &newOffset)
            if before.block.isSame(as: after.block) { continue }
            post(before, field, number, by: -1)
            post(after, field, number, by: 1)
        }
    }

    /// Removes a key's record, if it has one.
    func remove(_ key: Span<UInt8>, hash: UInt64) {
        let (number, isFound) = records.number(of: key, hash: hash)
        guard isFound else { return }
        let former = records.withRecord(number) { [UInt8](copying: $0.bytes) }
        let old = IndexRecord(former.span)
        if old.hasFailed { failureCount -= 1 }
        post(old, number, by: -1)
        unposted[number] = nil
        records.remove(number)
    }

    /// The size of a key's record; 0 if it has none.
    func recordByteCount(of key: Span<UInt8>, hash: UInt64) -> Int {
        let (number, isFound) = records.number(of: key, hash: hash)
        return isFound ? records.withRecord(number) { $0.bytes.count } : 0
    }

    /// Adds a record's postings, or with -1 removes them.
    private func post(_ record: IndexRecord, _ number: UInt64, by difference: Int) {
        var offset = record.firstOffset
        for field in definition.fields.indices {
            post(record.nextField(at: &offset), field, number, by: difference)
        }
    }

    /// The same for one field.
    private func post(_ values: FieldValues, _ field: Int, _ number: UInt64, by difference: Int) {
        guard !definition.fields[field].has(.noIndex) else { return }
        let (kind, countBefore) = (definition.fields[field].kind, postings[field].count)
        func change(_ order: UInt64) {
            if difference > 0 {
                postings[field].set(BlockTreeKey(order, number), to: Span())
            } else {
                postings[field].remove(BlockTreeKey(order, number))
                postings[field].freeFewCutOff()
            }
        }
        if values.isMissing, definition.fields[field].has(.indexesMissing) {
            change(PostingOrder.missing)
        }
        _ = values.contains { value in
            change(
                kind == .tag
                    ? PostingOrder.of(tag: value, secret: secret)
                    : ElementOrder.of(score: value.recordedNumber()))
            return false
        }
        postingCount += postings[field].count - countBefore
        postingChangeCount += abs(postings[field].count - countBefore)
    }

    /// Frees up to `limit` blocks of an index that is used no more, and returns whether none are left.
    func freeSome(limit: Int) -> Bool {
        var rest = limit - records.freeSome(limit: limit)
        for field in postings.indices where rest > 0 {
            rest -= postings[field].freeSome(limit: rest)
        }
        return rest > 0
    }

    // MARK: Candidates

    /// The work of finding a place in a tree, in the units of ``WorkMeter``.
    static let lookupWork = 256

    private struct Plan {
        var ranges: [(field: Int, keys: ClosedRange<BlockTreeKey>)] = []
        var count = 0
    }

    /// Visits, in no defined order, at least the records that match `query`, now or after some of their fields have expired.
    ///
    /// - Complexity: O(log n) for each posting of the most selective condition, or O(n) if no condition selects.
    func forEachCandidate(
        of query: Query, meter: inout WorkMeter,
        _ visit: (IndexRecord, inout WorkMeter) throws(SearchError) -> Void
    ) throws(SearchError) {
        // A scan reads about four records in the time of one lookup.
        guard let plan = try plan(for: query, meter: &meter),
            plan.count <= records.tree.count / 4 + 16
        else {
            try meter.allow(byteCount: records.tree.byteCount)
            var failure: SearchError?
            records.tree.forEachFromFirst { _, bytes in
                do throws(SearchError) { try visit(IndexRecord(bytes), &meter) } catch {
                    failure = error
                }
                return failure == nil
            }
            if let failure { throw failure }
            return
        }
        var numbers = unposted.keys
        let count = plan.count + numbers.count
        try meter.allow(byteCount: 16 * count)
        try meter.spend(count * Self.lookupWork)
        numbers.reserveCapacity(count)
        for (field, keys) in plan.ranges {
            postings[field].forEach(in: keys) { key, _ in
                numbers.append(key.low)
                return true
            }
        }
        numbers.sort()
        for position in numbers.indices
        where position == 0 || numbers[position] != numbers[position - 1] {
            try records.withRecord(numbers[position]) { record throws(SearchError) in
                try meter.allow(byteCount: record.bytes.count)
                try visit(record, &meter)
            }
        }
    }

    /// The postings that cover a query; `nil` if it needs all records.
    private func plan(for query: Query, meter: inout WorkMeter) throws(SearchError) -> Plan? {
        switch query {
        // A field that expires becomes missing without a change of its postings.
        case .missing where !definition.isJSON, .not, .keys: return nil
        case .all(let parts):
            var best: Plan?
            for part in parts {
                guard let plan = try plan(for: part, meter: &meter) else { continue }
                if plan.count < best?.count ?? .max { best = plan }
            }
            return best
        case .any(let parts):
            var union = Plan()
            for part in parts {
                guard let plan = try plan(for: part, meter: &meter) else { return nil }
                union.ranges += plan.ranges
                union.count += plan.count
            }
            return union
        case .tags(let field, let tags, let patterns):
            let exact = tags.map { PostingOrder.of(tag: $0.span, secret: secret) }
            let prefixed = patterns.map { PostingOrder.range(ofTagsBeginning: $0.prefix) }
            return try plan(field, exact.map { $0...$0 } + prefixed, meter: &meter)
        case .numbers(let field, let range):
            return try plan(field, [PostingOrder.range(ofNumbers: range)], meter: &meter)
        case .circle(let field, let center, let meters, _):
            // A degree of latitude has over 111 km.
            let degrees = meters / 111_000 + 1e-9
            let band = center.latitude - degrees...center.latitude + degrees
            return try plan(field, [PostingOrder.range(ofNumbers: band)], meter: &meter)
        case .missing(let field):
            return try plan(field, [PostingOrder.missing...PostingOrder.missing], meter: &meter)
        }
    }

    private func plan(_ field: Int, _ orders: [ClosedRange<UInt64>], meter: inout WorkMeter)
        throws(SearchError) -> Plan
    {
        try meter.spend(orders.count * Query.planningWork)
        var plan = Plan()
        for range in orders {
            let keys = BlockTreeKey(range.lowerBound, 0)...BlockTreeKey(range.upperBound, .max)
            let end = postings[field].position(of: BlockTreeKey(range.upperBound + 1, 0))
            plan.ranges.append((field, keys))
            plan.count += end - postings[field].position(of: keys.lowerBound)
        }
        return plan
    }
}

/// Where a value is in its field's tree. Numbers have the order of a sorted set's scores, and points that of their latitudes.
private enum PostingOrder {
    /// Above those of all values.
    static let missing = UInt64.max - 1

    /// A tag's first four bytes, which serve prefix queries, and 31 bits of its hash.
    static func of(tag: Span<UInt8>, secret: UInt64) -> UInt64 {
        head(of: tag) | Entry.hash(of: tag, secret: secret) >> 33
    }

    static func range(ofTagsBeginning prefix: [UInt8]) -> ClosedRange<UInt64> {
        let first = head(of: prefix.span)
        return first...min(first | .max >> (8 * min(prefix.count, 4)), missing - 1)
    }

    static func range(ofNumbers range: ClosedRange<Double>) -> ClosedRange<UInt64> {
        ElementOrder.of(score: range.lowerBound)...ElementOrder.of(score: range.upperBound)
    }

    private static func head(of tag: Span<UInt8>) -> UInt64 {
        var head: UInt64 = 0
        for index in 0..<min(tag.count, 4) { head |= UInt64(tag[index]) << (56 - 8 * index) }
        return head
    }
}
