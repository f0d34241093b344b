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
    private var errors = SortedMap<String, Int>()
    /// By name, because releases number their commands differently.
    private var calls = SortedMap<String, CommandCalls.Row>()

    package init(_ report: LoopReport) {
        totals = Self.fields.map { report[keyPath: $0] }
        errors = report.errors
        for row in report.calls?.rows ?? [] {
            calls[row.name, default: CommandCalls.Row(name: row.name)].add(row)
        }
    }

    package func add(to report: inout LoopReport) {
        for (field, total) in zip(Self.fields, totals) { report[keyPath: field] += total }
        for (code, count) in errors { report.errors[code, default: 0] += count }
        for row in calls.values { report.calls?.add(row) }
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
