import Commands
import Keyspace

/// A dialect of RDB files, named after the oldest server that it is meant for.
package enum RDBFormat: String, CaseIterable, Sendable {
    case redis70 = "redis-7.0"
    case redis74 = "redis-7.4"
    case redis88 = "redis-8.8"
    case redis812 = "redis-8.12"
    case valkey91 = "valkey-9.1"

    /// The consumer that gets pending entries which have none.
    package static let placeholderConsumer = "martlet-export"

    /// The newest dialect that the server loads which wrote a file with this header; `nil` if there is none.
    package init?(loadedByWriterOf header: [UInt8]) {
        let loaded = Self.allCases.last {
            header.starts(with: $0.header.utf8.prefix(5))
                && !header.lexicographicallyPrecedes($0.header.utf8)
        }
        guard let loaded else { return nil }
        self = loaded
    }

    var header: String {
        switch self {
        case .redis70: "REDIS0010"
        case .redis74: "REDIS0012"
        case .redis88: "REDIS0014"
        case .redis812: "REDIS0017"
        case .valkey91: "VALKEY080"
        }
    }

    var timedHashType: RDBType {
        switch self {
        case .redis70: .hash
        case .redis74, .redis88, .redis812: .hashWithDeadlines
        case .valkey91: .valkeyHashWithDeadlines
        }
    }

    var streamType: RDBType {
        switch self {
        case .redis70: .streamWithCounts
        case .redis74, .valkey91: .streamWithActiveTimes
        case .redis88, .redis812: .streamWithReturnedEntries
        }
    }

    /// See ``BackLength/init(_:isPadded:)``.
    var padsListpacks: Bool { self == .redis70 || self == .redis74 }

    /// Changes a scratch copy of a stream so that it can be encoded, and returns what the encoding loses.
    package func adapt(_ stream: inout Stream, now: Int64) -> [RDBLoss] {
        var losses: [RDBLoss] = []
        if stream.scheduledCount > 0 { losses.append(.scheduledEntries) }
        if stream.retention != StreamRetention() { losses.append(.retention) }
        if stream.isCapturing { losses.append(.capture) }
        if !streamType.includes(.streamWithProducers), RDBWriter.hasProducerState(stream, now: now)
        {
            losses.append(.producers)
        }
        stream.forEachEntry(in: .smallest ... .largest) { _, entry in
            if entry.isFor(Span()) { return true }
            losses.append(.redrivenEntries)
            return false
        }
        for number in 0..<stream.groupCount {
            let isQueue = stream[group: number].isQueue
            if isQueue { losses.append(.workQueue) }
            if isQueue || !streamType.includes(.streamWithReturnedEntries),
                Self.assignUnownedEntries(of: &stream[group: number], now: now)
            {
                losses.append(.unownedEntries)
            }
        }
        return losses
    }

    /// Keeps entries claimable that are behind the group's last ID, unacknowledged and without a consumer. That includes those
    /// which a work queue holds back and `XPENDING` doesn't show.
    ///
    /// - Returns: Whether there were any.
    private static func assignUnownedEntries(of group: inout StreamGroup, now: Int64) -> Bool {
        var unowned: [(id: StreamID, deliveryCount: Int)] = []
        var next: StreamID? = .smallest
        while let start = next, let id = group.firstKept(in: start ... .largest) {
            let entry = group.pending(id)
            if entry?.consumer == nil { unowned.append((id, entry?.deliveryCount ?? 0)) }
            next = id.next
        }
        guard !unowned.isEmpty else { return false }
        let name = Array(placeholderConsumer.utf8)
        var consumer = group.findConsumer(name.span)
        if consumer == nil { consumer = group.addConsumer(name.span, now: now) }
        for (id, count) in unowned {
            group.setPending(
                id, PendingEntry(consumer: consumer, deliveryTime: 0, deliveryCount: count))
        }
        return true
    }
}

/// What an RDB file doesn't preserve of a key.
package enum RDBLoss: Comparable, CaseIterable, Sendable {
    case lock
    case rateLimit
    case onceReply
    case document
    case searchIndex
    case fieldTTLs
    case memberTTLs
    case staleTime
    case scheduledEntries
    case retention
    case capture
    case workQueue
    case unownedEntries
    case redrivenEntries
    case producers
    case unportableListpack
    case partitioning
    case missingPartitions
    case orphanedPartition
}
