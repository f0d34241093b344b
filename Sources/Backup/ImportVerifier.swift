import Keyspace
import Primitives
import ShardState

/// Compares the keys of a file with those of a cluster in constant memory, by a partitioned hash join on their names.
struct ImportVerifier {
    struct Verdict: Equatable {
        var equalCount = 0
        var expiredCount = 0
        var differingCount = 0
        /// The fingerprints of a few differing keys.
        var examples: [UInt64] = []
    }

    private static let exampleLimit = 5

    private let partitionCount: Int
    /// Two pairs per key: its name and contents, and the times at which it changes and ends.
    private var expected: HashSpool
    /// Names and contents.
    private var found: HashSpool

    /// `keyCount` estimates the keys of the cluster after the import.
    init(keyCount: Int, keysPerPartition: Int = 1 << 16, directory: String) {
        partitionCount = keyCount / keysPerPartition + 1
        expected = HashSpool(
            partitionCount: partitionCount,
            bufferByteCount: keysPerPartition * 2 * HashSpool.pairByteCount, directory: directory)
        found = expected
    }

    var spillFailure: BackupFailure? { expected.spillFailure ?? found.spillFailure }

    /// Records a key of the file. See ``ImportedKey`` for the times.
    mutating func expect(name: UInt64, contents: UInt64, changesAt: Int64, endsAt: Int64) {
        let partition = partition(of: name)
        expected.append(name, contents, to: partition)
        expected.append(UInt64(bitPattern: changesAt), UInt64(bitPattern: endsAt), to: partition)
    }

    /// Records a key of the cluster.
    mutating func find(name: UInt64, contents: UInt64) {
        found.append(name, contents, to: partition(of: name))
    }

    /// Compares the keys. `time` is that of the latest snapshot, and `report` is given the progress in percent.
    func verdict(at time: Int64, report: (Int) -> Void) throws(BackupFailure) -> Verdict {
        var verdict = Verdict()
        for partition in 0..<partitionCount {
            let held = HashSet(try found.contents(of: partition))
            let bytes = try expected.contents(of: partition)
            let keys = bytes.span
            for offset in stride(from: 0, to: keys.count, by: 2 * HashSpool.pairByteCount) {
                let name = keys.littleEndian(UInt64.self, at: offset)
                let contents = keys.littleEndian(UInt64.self, at: offset + 8)
                let changesAt = keys.littleEndian(Int64.self, at: offset + 16)
                let endsAt = keys.littleEndian(Int64.self, at: offset + 24)
                // A snapshot may still hold an expired key.
                if endsAt > time, held.contains(contents) {
                    verdict.equalCount += 1
                } else if endsAt <= time || changesAt <= time && held.contains(name) {
                    verdict.expiredCount += 1
                } else {
                    verdict.differingCount += 1
                    if verdict.examples.count < Self.exampleLimit {
                        verdict.examples.append(contents)
                    }
                }
            }
            report((partition + 1) * 100 / partitionCount)
        }
        return verdict
    }

    private func partition(of name: UInt64) -> Int {
        Int(name.multipliedFullWidth(by: UInt64(partitionCount)).high)
    }
}

/// An open-addressing set of numbers that are already hashes, which `Set` would hash again. 0 marks a free slot.
private struct HashSet {
    private var slots: [UInt64]

    init(_ bytes: [UInt8]) {
        let count = bytes.count / 8
        slots = Array(repeating: 0, count: 2 << (Int.bitWidth - count.leadingZeroBitCount))
        for index in 0..<count {
            let hash = bytes.span.littleEndian(UInt64.self, at: index * 8)
            slots[slot(of: hash)] = hash
        }
    }

    func contains(_ hash: UInt64) -> Bool { slots[slot(of: hash)] != 0 }

    private func slot(of hash: UInt64) -> Int {
        var slot = Int(truncatingIfNeeded: hash) & (slots.count - 1)
        while slots[slot] != 0, slots[slot] != hash { slot = (slot + 1) & (slots.count - 1) }
        return slot
    }
}
