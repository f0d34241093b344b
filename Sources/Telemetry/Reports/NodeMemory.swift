import Primitives

/// The figures of a node's `INFO memory`. A proxy holds no data, and shows those of the fullest node.
package struct NodeMemory: Sendable {
    private static var fields: [WritableKeyPath<LoopReport, Int>] {
        [
            \.memoryByteCount, \.memoryLimit, \.peakByteCount, \.keyspaceByteCount,
            \.entryByteCount, \.clientByteCount, \.garbageByteCount, \.garbageCount, \.scriptCount,
            \.functionCount, \.libraryCount, \.systemByteCount, \.startupByteCount,
        ]
    }

    /// In the order of ``fields``.
    private var values: [Int] = []
    /// 0 until it is measured.
    private var residentByteCount: Int
    private var databaseByteCounts: [Int] = []
    /// Set by the receiver.
    package var node = NodeID(0)

    package init(_ report: LoopReport) {
        values = Self.fields.map { report[keyPath: $0] }
        residentByteCount = report.usage?.residentByteCount ?? 0
        databaseByteCounts = report.databaseByteCounts
    }

    /// A report with only these figures.
    package var report: LoopReport {
        var report = LoopReport()
        for (field, value) in zip(Self.fields, values) { report[keyPath: field] = value }
        report.databaseByteCounts = databaseByteCounts
        if residentByteCount > 0 {
            report.usage = ProcessUsage(
                residentByteCount: residentByteCount, userMicroseconds: 0, systemMicroseconds: 0)
        }
        return report
    }

    /// Whichever uses more of its limit; without limits, more bytes.
    package func fuller(_ other: Self?) -> Self {
        guard let other, other.rank > rank else { return self }
        return other
    }

    private var rank: (Double, Int, NodeID) {
        let report = report
        let (used, limit) = (report.memoryByteCount, report.memoryLimit)
        return (limit > 0 ? Double(used) / Double(limit) : 0, used, node)
    }

    // MARK: Wire format

    package func encode(into bytes: inout [UInt8]) {
        for value in values + [residentByteCount] + databaseByteCounts {
            bytes.append(littleEndian: UInt64(clamping: value))
        }
    }

    package init(reading reader: inout ByteReader) throws(DecodingFailure) {
        for _ in Self.fields { values.append(try reader.readQuantity("memory figure")) }
        residentByteCount = try reader.readQuantity("resident size")
        for _ in DatabaseID.all {
            databaseByteCounts.append(try reader.readQuantity("database size"))
        }
    }
}
