import Primitives

/// The counters of `INFO` that rise where a command executes, which may not be its client's node.
package struct ExecutionCounts: Sendable {
    private static var fields: [WritableKeyPath<LoopReport, Int>] {
        [
            \.statistics.keyspaceHits, \.statistics.keyspaceMisses, \.statistics.expiredKeys,
            \.statistics.evictedKeys, \.errorCount,
        ]
    }

    /// In the order of ``fields``.
    private var totals: [Int] = []
    /// Encoded by ``CounterSample``, because the format before feature version 15 lacks it.
    var expiredFields = 0
    private var errors = SortedMap<String, Int>()
    /// By name, because releases number their commands differently.
    private var calls = SortedMap<String, CommandCalls.Row>()

    package init() { totals = Self.fields.map { _ in 0 } }

    package init(_ report: LoopReport) {
        totals = Self.fields.map { report[keyPath: $0] }
        expiredFields = report.statistics.expiredFields
        errors = report.errors
        for row in report.calls?.rows ?? [] {
            calls[row.name, default: CommandCalls.Row(name: row.name)].add(row)
        }
    }

    package func add(to report: inout LoopReport) {
        for (field, total) in zip(Self.fields, totals) { report[keyPath: field] += total }
        report.statistics.expiredFields += expiredFields
        for (code, count) in errors { report.errors[code, default: 0] += count }
        for row in calls.values { report.calls?.add(row) }
    }

    /// Whether any counter is lower than in `other`.
    func isBelow(_ other: Self, withCalls: Bool) -> Bool {
        if zip(totals, other.totals).contains(where: { $0 < $1 }) { return true }
        if other.errors.contains(where: { errors[$0.0] ?? 0 < $0.1 }) { return true }
        return withCalls
            && other.calls.values.contains { (calls[$0.name]?.count.calls ?? 0) < $0.count.calls }
    }

    /// Raises each counter that is higher in `newer`, and adds the difference to `sum`.
    mutating func raise(to newer: Self, addingRiseTo sum: inout Self) {
        func raise<Count: FixedWidthInteger>(
            _ seen: inout Count, _ new: Count, _ sum: inout Count, limit: Int = largestQuantity
        ) {
            guard new > seen else { return }
            sum += min(new - seen, Count(limit) - sum)
            seen = new
        }
        for index in totals.indices {
            raise(&totals[index], newer.totals[index], &sum.totals[index])
        }
        raise(&expiredFields, newer.expiredFields, &sum.expiredFields)
        for (code, count) in newer.errors {
            raise(&errors[code, default: 0], count, &sum.errors[code, default: 0])
        }
        sum.errors.removeAll { $1 == 0 }
        for (name, row) in newer.calls {
            var seen = calls[name] ?? CommandCalls.Row(name: name)
            var total = sum.calls[name] ?? CommandCalls.Row(name: name)
            raise(&seen.count.calls, row.count.calls, &total.count.calls)
            raise(&seen.count.rejected, row.count.rejected, &total.count.rejected)
            raise(&seen.count.failed, row.count.failed, &total.count.failed)
            raise(
                &seen.count.nanoseconds, row.count.nanoseconds, &total.count.nanoseconds,
                limit: .max)
            for (bucket, count) in row.buckets.enumerated() where count > 0 {
                raise(&seen.buckets[bucket], count, &total.buckets[bucket])
            }
            calls[name] = seen
            sum.calls[name] = total
        }
    }

    // MARK: Wire format

    package func encode(into bytes: inout [UInt8]) {
        for total in totals { bytes.append(littleEndian: UInt64(clamping: total)) }
        bytes.append(littleEndian: UInt32(errors.count))
        for (code, count) in errors {
            bytes.append(sized: code)
            bytes.append(littleEndian: UInt64(clamping: count))
        }
        for row in calls.values {
            bytes.append(sized: row.name)
            let count = row.count
            for number in [count.calls, count.rejected, count.failed, count.nanoseconds] {
                bytes.append(littleEndian: number)
            }
            let used = row.buckets.enumerated().filter { $0.element > 0 }
            bytes.append(UInt8(used.count))
            for (bucket, count) in used {
                bytes.append(UInt8(bucket))
                bytes.append(littleEndian: count)
            }
        }
    }

    /// Reads to the end.
    package init(reading reader: inout ByteReader) throws(DecodingFailure) {
        for _ in Self.fields { totals.append(try reader.readQuantity("counter")) }
        for _ in 0..<(try reader.read(UInt32.self, "number of error codes")) {
            let code = try reader.readText("error code")
            errors[code] = try reader.readQuantity("error count")
        }
        while !reader.isAtEnd {
            var row = CommandCalls.Row(name: try reader.readText("command"))
            row.count.calls = UInt64(try reader.readQuantity("calls"))
            row.count.rejected = UInt64(try reader.readQuantity("rejected calls"))
            row.count.failed = UInt64(try reader.readQuantity("failed calls"))
            row.count.nanoseconds = try reader.read(UInt64.self, "duration")
            for _ in 0..<(try reader.read(UInt8.self, "number of buckets")) {
                let bucket = Int(try reader.read(UInt8.self, "bucket"))
                guard bucket < LatencyBuckets.count else {
                    throw DecodingFailure(what: "bucket", offset: reader.offset - 1)
                }
                row.buckets[bucket] = UInt64(try reader.readQuantity("bucket count"))
            }
            calls[row.name] = row
        }
    }
}
