import Primitives

/// Scans for scripts. Their pages, order and cursors depend only on the replicated state and the cluster's hash secret.
///
/// A scan from cursor 0 until 0 is returned visits each element that was present throughout exactly once. Expired keys and fields
/// that have not been removed yet take their place in a page, so that a page's cost stays bounded.
extension Keyspace {
    /// Like Redis's compact encodings, values up to these sizes are returned in one page. The limits are fixed, since
    /// ``CompactLimits`` may differ between replicas.
    private enum SinglePage {
        static let memberCount = 128
        static let fieldOrIntegerCount = 512
        static let byteCount = 64 << 10
    }

    /// Visits about `count` keys of a whole database, and returns the next cursor.
    ///
    /// `visit` gets each key's name and type. The type is `nil` for a key that clients don't see.
    package func keyPage(
        from cursor: UInt64, count: Int, now: Int64, _ visit: (Span<UInt8>, ValueType?) -> Void
    ) -> UInt64 {
        precondition(isWhole, "a page of a sharded database")
        var page = PageSelection<Entry>(
            from: ShortCursor.position(of: cursor), count: count, of: keyCount, isBounded: true)
        page.offer(from: tables[0], secret: hashSecret)
        let next = page.finish(
            name: { [UInt8](copying: $0.key) },
            visit: { visit($0.key, $0.isShown(now: now) ? $0.type : nil) })
        return ShortCursor.cursor(ofPosition: next)
    }

    /// About how many elements a page of a present hash, set or sorted set examines when `count` are requested.
    package func pageSize(at place: borrowing Place, count: Int) -> Int {
        let entry = presentEntry(place)
        let total = entry.size.elementCount
        return Self.isSinglePage(entry) ? total : min(count, total)
    }

    /// Visits about `count` fields of a present hash with their values, and returns the next cursor.
    package func fieldPage(
        at place: borrowing Place, from cursor: UInt64, count: Int,
        _ visit: (Span<UInt8>, Span<UInt8>) -> Void
    ) -> UInt64 {
        let entry = presentEntry(place)
        let (start, now) = (ShortCursor.position(of: cursor), place.now)
        if Self.isSinglePage(entry) {
            HashValue.forEachField(of: entry) { name, value, deadline in
                if deadline > now, pagePosition(of: name) >= start { visit(name, value) }
            }
            return 0
        }
        if entry.isCompactHash {
            let block = FieldBlock(entry)
            var page = PageSelection<FieldBlock.Field>(
                from: start, count: count, of: block.count, isBounded: true)
            for field in block.all {
                page.offer(field, at: pagePosition(of: block.name(of: field)))
            }
            let next = page.finish(
                name: { [UInt8](copying: block.name(of: $0)) },
                visit: { visit(block.name(of: $0), block.value(of: $0)) })
            return ShortCursor.cursor(ofPosition: next)
        }
        let map = entry.fields
        var page = PageSelection<Entry>(from: start, count: count, of: map.count, isBounded: true)
        if map.table.isEmpty {
            for field in map.all(now: .min) { page.offer(field, at: pagePosition(of: field.key)) }
        } else {
            page.offer(from: map.table, secret: hashSecret)
        }
        let next = page.finish(
            name: { [UInt8](copying: $0.key) },
            visit: { if $0.deadline > now { visit($0.key, $0.value) } })
        return ShortCursor.cursor(ofPosition: next)
    }

    /// Visits about `count` members of a present set or sorted set with their scores, and returns the next cursor.
    package func memberPage(
        at place: borrowing Place, from cursor: UInt64, count: Int,
        _ visit: (Span<UInt8>, Double) -> Void
    ) -> UInt64 {
        let entry = presentEntry(place)
        guard entry.type == .set else {
            return sortedSetPage(of: entry, from: cursor, count: count, visit)
        }
        let elements = Elements(entry)
        let live = Elements(entry, now: place.now)
        var page = ScanPage(count: Self.isSinglePage(entry) ? elements.count : count)
        let first = elements.search(max(ShortCursor.setOrder(of: cursor), 1), Span()).position
        elements.forEach(at: first..<elements.count) { member, score in
            guard page.takes(ElementOrder.of(member: member)) else { return false }
            if !live.hides(member) { visit(member, score) }
            return true
        }
        return ShortCursor.cursor(ofSetOrder: page.next)
    }

    private func sortedSetPage(
        of entry: Entry, from start: UInt64, count: Int, _ visit: (Span<UInt8>, Double) -> Void
    ) -> UInt64 {
        let elements = Elements(entry)
        if Self.isSinglePage(entry) {
            elements.forEach(at: elements.positions) { member, score in
                if pagePosition(of: member) >= start { visit(member, score) }
                return true
            }
            return 0
        }
        let total = elements.count
        // After a range removal, skipping the index's stale rows can cost more than hashing all remaining members.
        if !entry.isCompact,
            entry.collection.index.value.rows.count / total * min(count, total) <= total
        {
            return entry.collection.index.value.page(
                from: start, count: count, in: entry.collection.elements
            ) { visit($1, ElementOrder.score(of: $0)) }
        }
        var page = PageSelection<Int>(from: start, count: count, of: total, isBounded: false)
        var rank = 0
        elements.forEach(at: elements.positions) { member, _ in
            page.offer(rank, at: pagePosition(of: member))
            rank += 1
            return true
        }
        return page.finish { rank in
            var name: [UInt8] = []
            elements.forEachOrdered(at: rank..<rank + 1) { name = [UInt8](copying: $1) }
            return name
        } visit: { rank in
            elements.forEachOrdered(at: rank..<rank + 1) { visit($1, ElementOrder.score(of: $0)) }
        }
    }

    private func pagePosition(of name: Span<UInt8>) -> UInt64 {
        Entry.hash(of: name, secret: hashSecret) >> 32
    }

    private static func isSinglePage(_ entry: Entry) -> Bool {
        let size = entry.size
        guard size.elementCount <= SinglePage.fieldOrIntegerCount,
            size.byteCount <= SinglePage.byteCount
        else { return false }
        if entry.type == .hash || size.elementCount <= SinglePage.memberCount { return true }
        return Elements(entry).areIntegers
    }
}
