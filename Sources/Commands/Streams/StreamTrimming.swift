import Keyspace

/// Which entries `XTRIM` and `XADD` remove: the first ones, as long as there are too many or they are too old.
package struct StreamTrimming {
    enum Limit {
        case none
        case count(Int)
        /// Entries before this one go.
        case id(StreamID)
    }

    var limit = Limit.none
    var references = StreamReferences.keep
    /// `~`: see ``excess(in:)``.
    var isApproximate = false
    /// The most entries that go at once; `nil`: any number.
    var mostRemoved: Int?
    var nodeSize = StreamNodeSize.standard

    /// How many entries are looked at before some are removed.
    private static let sliceCount = 1000
    /// See ``CommandReport/work``.
    private static let workByEntry = 64

    /// How many of the first entries are to go.
    ///
    /// An approximate trimming leaves some, as in Redis, which then removes whole nodes only. Here there are none:
    /// it goes by where they would begin if each had been filled up to ``nodeSize``, which
    /// follows from the state that all replicas share.
    package func excess(in stream: borrowing Stream) -> Int {
        let excess: Int
        switch limit {
        case .none: return 0
        case .count(let most): excess = stream.count - most
        case .id(let id): excess = stream.position(of: id)
        }
        guard isApproximate, excess > 0 else { return max(excess, 0) }
        let allowed = min(excess, mostRemoved ?? .max)
        if allowed == stream.count { return allowed }
        let passed = stream.addedCount &- UInt64(stream.count) &+ UInt64(allowed)
        return max(allowed - Int(passed % UInt64(nodeSize.entryCount)), 0)
    }

    /// Whether trimming visits entries one by one: for their references, or for a script's undo log.
    @inline(__always)
    package func mayTakeLong(_ context: borrowing ExecutionContext) -> Bool {
        references != .keep || context.isInScript
    }

    /// Announces the work of trimming a stream after `addedCount` more entries.
    package func announce(
        for stream: borrowing Stream, adding addedCount: Int, _ context: inout ExecutionContext
    ) throws(CommandError) {
        guard context.inlineWork < .max else { return }
        var count = min(excess(in: stream), stream.count)
        if case .count(let most) = limit, stream.count >= most {
            count = min(count + addedCount, stream.count)
        }
        guard count > 0 else { return }
        var work = 0
        switch references {
        case .keep: break
        case .remove:
            let (last, inlineWork) = (stream.entryID(at: count - 1), context.inlineWork)
            for group in 0..<stream.groupCount {
                stream[group: group].forEachPending(in: .smallest...last) { _, _ in
                    work += Stream.workByEntry
                    return work <= inlineWork
                }
            }
        case .respect:
            let last = lastRemovable(in: stream)
            let readCount = stream.count(in: .smallest...last)
            count = min(count, readCount)
            let cutCount = Self.countBeforeReferences(in: stream, upTo: last, limit: count)
            guard cutCount < count else { break }
            var visitedCount = count
            for group in 0..<stream.groupCount { visitedCount += stream[group: group].pendingCount }
            work =
                (min(visitedCount, readCount) - cutCount) * stream.groupCount * Stream.workByEntry
        }
        if context.isInScript { work += count * (Self.workByEntry + stream.averageEntryByteCount) }
        try context.willWork(work)
    }

    /// Removes the entries.
    ///
    /// - Parameters:
    ///   - stream: Where they are.
    ///   - report: Is told what was looked at.
    /// - Returns: How many went.
    /// - Complexity: O(log n), but for entries that groups refer to, where that matters.
    package func trim(_ stream: inout Stream, _ report: inout CommandReport) -> Int {
        let excess = excess(in: stream)
        guard excess > 0 else { return 0 }
        var work = 0
        defer { report.add(commonWork: work) }
        if stream.groupCount > 0 {
            switch references {
            case .keep: break
            case .remove:
                for group in 0..<stream.groupCount {
                    removeReferences(to: excess, in: &stream, group, &work)
                }
            case .respect: return removeUnneeded(excess, from: &stream, &work)
            }
        }
        stream.removeFirstEntries(excess)
        return excess
    }

    /// Removes the first `count` entries from what a group has as pending.
    private func removeReferences(
        to count: Int, in stream: inout Stream, _ group: Int, _ work: inout Int
    ) {
        let last = stream.entryID(at: count - 1)
        var first = StreamID.smallest
        var found: [StreamID] = []
        repeat {
            found.removeAll(keepingCapacity: true)
            stream[group: group].forEachPending(in: first...last) { id, _ in
                found.append(id)
                return found.count < Self.sliceCount
            }
            work += found.count * Self.workByEntry
            for id in found {
                if stream.hasEntry(id) {
                    _ = stream[group: group].removePending(id)
                    if stream.isCapturing { stream[group: group].noteMissed(1) }
                }
                first = id.next ?? id
            }
        } while found.count == Self.sliceCount && first <= last
    }

    /// Removes up to `count` entries that no group needs any more, the first ones first.
    private func removeUnneeded(
        _ count: Int, from stream: inout Stream, _ work: inout Int
    ) -> Int {
        let last = lastRemovable(in: stream)
        var removedCount = Self.countBeforeReferences(in: stream, upTo: last, limit: count)
        stream.removeFirstEntries(removedCount)
        var first = StreamID.smallest
        while removedCount < count, first <= last {
            var seenCount = 0
            var unneeded: [StreamID] = []
            stream.forEachEntry(in: first...last) { id, _ in
                if !stream.isNeeded(id) { unneeded.append(id) }
                seenCount += 1
                first = id.next ?? id
                return seenCount < Self.sliceCount && removedCount + unneeded.count < count
            }
            work += seenCount * stream.groupCount * Self.workByEntry
            for id in unneeded { _ = stream.removeEntry(id) }
            removedCount += unneeded.count
            if seenCount < Self.sliceCount { break }
        }
        return removedCount
    }

    /// The greatest ID that the limit covers and all groups have read.
    private func lastRemovable(in stream: borrowing Stream) -> StreamID {
        var last = StreamID.largest
        if case .id(let id) = limit { last = id.previous ?? id }
        for group in 0..<stream.groupCount { last = min(last, stream[group: group].lastID) }
        return last
    }

    /// How many entries up to `last` come before the first that a group has as pending: most often, all.
    private static func countBeforeReferences(
        in stream: borrowing Stream, upTo last: StreamID, limit: Int
    ) -> Int {
        guard let first = stream.firstEntryID, first <= last else { return 0 }
        var count = min(limit, last.next.map { stream.position(of: $0) } ?? stream.count)
        for group in 0..<stream.groupCount {
            if let kept = stream[group: group].firstKept(in: first...last) {
                count = min(count, stream.position(of: kept))
            }
        }
        return count
    }
}

extension Stream {
    /// See ``CommandReport/work``.
    package static let workByEntry = 256

    /// How many entries `range` has.
    package func count(in range: ClosedRange<StreamID>) -> Int {
        let end = range.upperBound.next.map { position(of: $0) } ?? count
        return range.lowerBound == .smallest ? end : end - position(of: range.lowerBound)
    }
}
