import Primitives

/// What the spread rules have cost clients, as counted by one event loop, node or proxy, or by all of them.
package struct SpreadCosts: Equatable, Sendable {
    package struct Counts: Equatable, Sendable {
        /// Requests that the rule has made impossible.
        package var refusedCount = 0
        /// Atomic requests across shards, their keys with this prefix, and the size of the values that they borrowed.
        package var requestCount = 0
        package var keyCount = 0
        package var byteCount = 0
        /// Those of the requests that ``SpreadCosts/isCostly(keyCount:byteCount:)``.
        package var costlyCount = 0
        /// The reason for one of the latest refusals. It names no key.
        package var objection = ""

        package init() {}

        mutating func add(_ other: Self) {
            refusedCount = min(refusedCount + other.refusedCount, largestQuantity)
            requestCount = min(requestCount + other.requestCount, largestQuantity)
            keyCount = min(keyCount + other.keyCount, largestQuantity)
            byteCount = min(byteCount + other.byteCount, largestQuantity)
            costlyCount = min(costlyCount + other.costlyCount, largestQuantity)
            if !other.objection.isEmpty { objection = other.objection }
        }
    }

    /// A move that makes no progress.
    package struct Stall: Equatable, Sendable {
        package var seconds: Int
        /// Empty if it is unknown. It names no key.
        package var cause: String

        package init(seconds: Int, cause: String) { (self.seconds, self.cause) = (seconds, cause) }
    }

    /// Reports to other nodes cover this period.
    package static let recentMinutes = 10
    package static let costlyKeyCount = 100
    package static let costlyByteCount = 256 << 10
    /// How many rules such a report has at most.
    private static let reportedCount = 16

    /// By the rule's prefix.
    package private(set) var rules = SortedMap<String, Counts>()
    /// Only from the home shard's leader.
    package var stall: Stall?

    package init() {}

    /// A rule keeps the objection of the part with most of its refusals.
    package init(summing parts: [Self]) {
        for part in parts { add(part) }
        for prefix in rules.keys {
            let most = parts.compactMap { $0.rules[prefix] }.max {
                $0.refusedCount < $1.refusedCount
            }
            rules[prefix]?.objection = most?.objection ?? ""
        }
    }

    package static func isCostly(keyCount: Int, byteCount: Int) -> Bool {
        keyCount >= costlyKeyCount || byteCount >= costlyByteCount
    }

    package var isEmpty: Bool { rules.isEmpty && stall == nil }

    /// The worst first.
    package var ranked: [(prefix: String, counts: Counts)] {
        rules.map { (prefix: $0, counts: $1) }.sorted { left, right in
            let (first, second) = (left.counts, right.counts)
            return (second.refusedCount, second.costlyCount, second.keyCount, left.prefix)
                < (first.refusedCount, first.costlyCount, first.keyCount, right.prefix)
        }
    }

    mutating func add(_ counts: Counts, to prefix: String) {
        rules[prefix, default: Counts()].add(counts)
    }

    package mutating func add(_ other: Self) {
        for (prefix, counts) in other.rules { add(counts, to: prefix) }
        stall = stall ?? other.stall
    }

    mutating func keep(_ prefixes: [String]) {
        rules.removeAll { prefix, _ in !prefixes.contains(prefix) }
    }

    func encode(into bytes: inout [UInt8]) {
        let reported = ranked.prefix(Self.reportedCount)
        bytes.append(UInt8(reported.count))
        for (prefix, counts) in reported {
            bytes.append(sized: prefix)
            for number in [
                counts.refusedCount, counts.requestCount, counts.keyCount, counts.byteCount,
                counts.costlyCount,
            ] {
                bytes.append(littleEndian: UInt64(clamping: number))
            }
            bytes.append(sized: counts.objection)
        }
        bytes.append(stall == nil ? 0 : 1)
        guard let stall else { return }
        bytes.append(littleEndian: UInt64(clamping: stall.seconds))
        bytes.append(sized: stall.cause)
    }

    init(reading reader: inout ByteReader) throws(DecodingFailure) {
        for _ in 0..<(try reader.read(UInt8.self, "count of rules")) {
            let prefix = try reader.readText("rule")
            var counts = Counts()
            counts.refusedCount = try reader.readQuantity("refused requests")
            counts.requestCount = try reader.readQuantity("requests across shards")
            counts.keyCount = try reader.readQuantity("keys")
            counts.byteCount = try reader.readQuantity("borrowed bytes")
            counts.costlyCount = try reader.readQuantity("costly requests")
            counts.objection = try reader.readText("objection")
            add(counts, to: prefix)
        }
        guard try reader.read(UInt8.self, "stall") != 0 else { return }
        stall = Stall(
            seconds: try reader.readQuantity("duration"), cause: try reader.readText("cause"))
    }
}

extension MetricsText {
    /// The counters that proxies have too.
    static func addRequests(_ costs: SpreadCosts, to page: inout MetricsPage) {
        counter(
            "spread_refusals_total", costs, \.refusedCount,
            "Requests that a spread rule has made impossible.", to: &page)
        counter(
            "spread_atomic_requests_total", costs, \.requestCount,
            "Atomic requests across shards, by spread rule.", to: &page)
        counter(
            "spread_atomic_keys_total", costs, \.keyCount, "Spread keys of those requests.",
            to: &page)
    }

    static func add(_ costs: SpreadCosts, to page: inout MetricsPage) {
        addRequests(costs, to: &page)
        counter(
            "spread_borrowed_bytes_total", costs, \.byteCount,
            "Values that the home shard has borrowed, by spread rule.", to: &page)
        page.gauge(
            "spread_stalled_seconds", costs.stall?.seconds ?? 0,
            "Time without progress of a stalled move; 0 unless the node leads the home shard.")
    }

    private static func counter(
        _ name: String, _ costs: SpreadCosts, _ value: (SpreadCosts.Counts) -> Int, _ help: String,
        to page: inout MetricsPage
    ) {
        page.metric(name, "counter", help) {
            for (prefix, counts) in costs.rules {
                $0.sample(UInt64(clamping: value(counts)), [("prefix", prefix)])
            }
        }
    }
}
