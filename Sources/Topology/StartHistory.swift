package import Primitives

/// How far a node's data directory had come: which start of its process it was, and how long that one had run.
package struct ProcessStart: Equatable, Sendable {
    /// From 1, in the order of the directory's starts.
    package var ordinal: UInt64
    /// Drawn at random for this start.
    package var number: UInt64
    /// How many minutes the process had run, as far as its directory has them on disk.
    package var minutes: UInt32

    package init(ordinal: UInt64, number: UInt64, minutes: UInt32 = 0) {
        self.ordinal = ordinal
        self.number = number
        self.minutes = minutes
    }

    /// Whether both are of one process.
    package func isSameProcess(as other: Self) -> Bool {
        (ordinal, number) == (other.ordinal, other.number)
    }

    package func encode(into bytes: inout [UInt8]) {
        bytes.append(littleEndian: ordinal)
        bytes.append(littleEndian: number)
        bytes.append(littleEndian: minutes)
    }

    package init(reading reader: inout ByteReader) throws(DecodingFailure) {
        ordinal = try reader.read(UInt64.self, "ordinal of a start")
        number = try reader.read(UInt64.self, "number of a start")
        minutes = try reader.read(UInt32.self, "minutes of a start")
    }
}

/// The starts of a node's process, as its data directory has kept them.
///
/// By them an old copy of the directory is recognised: other nodes know how far the node had come, and the copy had not
/// come so far, or has gone on from there by itself.
package struct StartHistory: Equatable, Sendable {
    /// Older starts are forgotten.
    static let keptCount = 128

    private struct Start: Equatable, Sendable {
        var number: UInt64
        var minutes: UInt32
    }

    /// How many starts there were in all.
    private var count: UInt64 = 0
    /// The newest last.
    private var kept: [Start] = []

    package init() {}

    /// The present one, as soon as the process has begun one.
    package var latest: ProcessStart {
        ProcessStart(
            ordinal: count, number: kept.last?.number ?? 0, minutes: kept.last?.minutes ?? 0)
    }

    package mutating func begin(_ number: UInt64) {
        if kept.count == Self.keptCount { kept.removeFirst() }
        kept.append(Start(number: number, minutes: 0))
        count += 1
    }

    /// The process has run for another minute.
    package mutating func countMinute() {
        guard !kept.isEmpty else { return }
        kept[kept.count - 1].minutes += 1
    }

    /// Whether a directory with this history has been where `start` says. A start that was forgotten here counts as known.
    package func contains(_ start: ProcessStart) -> Bool {
        guard start.ordinal >= 1, start.ordinal <= count else { return false }
        let age = count - start.ordinal
        guard age < UInt64(kept.count) else { return true }
        let same = kept[kept.count - 1 - Int(age)]
        return same.number == start.number && same.minutes >= start.minutes
    }

    package func encode(into bytes: inout [UInt8]) {
        bytes.append(littleEndian: count)
        for start in kept {
            bytes.append(littleEndian: start.number)
            bytes.append(littleEndian: start.minutes)
        }
    }

    package init(reading reader: inout ByteReader) throws(DecodingFailure) {
        count = try reader.read(UInt64.self, "number of starts")
        for _ in 0..<min(count, UInt64(Self.keptCount)) {
            kept.append(
                Start(
                    number: try reader.read(UInt64.self, "number of a start"),
                    minutes: try reader.read(UInt32.self, "minutes of a start")))
        }
    }
}
