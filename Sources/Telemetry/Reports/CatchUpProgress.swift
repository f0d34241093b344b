import Primitives

/// How far a starting or lagging node is in its current phase.
package struct CatchUpProgress: Equatable, Sendable {
    /// The raw values go over the wire: append only.
    package enum Phase: UInt8, CaseIterable, Sendable {
        case readingWAL = 1
        case loadingSnapshots = 2
        case receivingSnapshot = 3
        case applyingLog = 4
        /// Nothing arrives: there is no leader, or it is still writing a snapshot.
        case waiting = 5

        /// The stable name in the admin API and the metrics.
        package var name: String {
            switch self {
            case .readingWAL: "reading-wal"
            case .loadingSnapshots: "loading-snapshots"
            case .receivingSnapshot: "receiving-snapshot"
            case .applyingLog: "applying-log"
            case .waiting: "waiting"
            }
        }
    }

    package var phase: Phase
    /// Entries while applying the log, 0 while waiting, otherwise bytes.
    package var done: Int
    package var total: Int
    /// The time left in this phase at the measured rate; `nil` without measurable progress.
    package var seconds: Int?

    package init(_ phase: Phase, done: Int = 0, total: Int = 0, seconds: Int? = nil) {
        self.phase = phase
        self.done = min(done, total)
        self.total = total
        self.seconds = seconds
    }

    package var percent: Int { total > 0 ? Int(100 * Double(done) / Double(total)) : 0 }

    /// Completes the sentence "The node is …".
    package var text: String {
        func megabytes(_ byteCount: Int) -> String {
            "\(byteCount >> 20).\(((byteCount & 0xF_FFFF) * 10) >> 20)"
        }
        let bytes = "\(megabytes(done)) of \(megabytes(total)) MB"
        let estimate = seconds.map { "about \(Self.span($0)) left" } ?? "no estimate"
        let rest = "(\(percent) %), \(estimate)"
        return switch phase {
        case .readingWAL: "reading the WAL and verifying snapshots, \(bytes) \(rest)"
        case .loadingSnapshots: "loading snapshots, \(bytes) \(rest)"
        case .receivingSnapshot: "receiving a snapshot, \(bytes) \(rest)"
        case .applyingLog: "applying the log, \(done) of \(total) entries \(rest)"
        case .waiting: "waiting for a leader to send its log or prepare a snapshot"
        }
    }

    /// A duration in seconds, or in minutes from two on.
    package static func span(_ seconds: Int) -> String {
        seconds < 120 ? "\(seconds) s" : "\((seconds + 30) / 60) min"
    }

    package func encode(into bytes: inout [UInt8]) {
        bytes.append(phase.rawValue)
        bytes.append(littleEndian: UInt64(clamping: done))
        bytes.append(littleEndian: UInt64(clamping: total))
        bytes.append(littleEndian: UInt32(clamping: seconds ?? .max))
    }

    package init(reading reader: inout ByteReader) throws(DecodingFailure) {
        // A later release may have more phases.
        let phase = Phase(rawValue: try reader.read(UInt8.self, "phase")) ?? .waiting
        let done = try reader.readQuantity("work done")
        let total = try reader.readQuantity("total work")
        let seconds = try reader.read(UInt32.self, "seconds left")
        self.init(phase, done: done, total: total, seconds: seconds == .max ? nil : Int(seconds))
    }
}
