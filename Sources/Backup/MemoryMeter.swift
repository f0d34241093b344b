import Keyspace
import Primitives

/// Measures what the keys of a backup count toward `maxmemory`, by decoding them as a node does.
final class MemoryMeter {
    /// Small keys are dropped at this size, and the rest of a large value is extrapolated.
    private static let heldByteLimit = 32 << 20

    private final class Scratch {
        var decoder: SnapshotDecoder
        var decodedByteCount = 0
        var skippedByteCount = 0

        init(_ limits: CompactLimits) {
            decoder = SnapshotDecoder(
                hashSecret: .random(in: 0...UInt64.max), isWhole: true, compactLimits: limits)
        }

        var byteCount: Int { decoder.keyspace.memoryByteCount }

        func decode(_ piece: SnapshotPieces.Piece) throws(BackupFailure) {
            do throws(DecodingFailure) {
                try decoder.decode(piece.records, in: piece.records.indices)
            } catch {
                throw .corrupt("no readable \(error.what) in key \(quoted(key: piece.key))")
            }
            decodedByteCount += piece.records.count
        }

        func hasExpired(_ key: [UInt8], now: Int64) -> Bool {
            !decoder.keyspace.locate(key.span, now: now).isPresent
        }
    }

    private let limits: CompactLimits
    private let now: Int64
    /// By database, since names repeat between them.
    private var small: [DatabaseID: Scratch] = [:]
    private var large: [DatabaseID: Scratch] = [:]

    init(_ limits: CompactLimits, now: Int64) { (self.limits, self.now) = (limits, now) }

    /// Returns a key's bytes with its last piece; otherwise, or if it has expired, 0.
    func take(_ piece: SnapshotPieces.Piece, in database: DatabaseID) throws(BackupFailure) -> Int {
        guard piece.isFirst, piece.isLast else { return try takeLarge(piece, in: database) }
        let scratch = small[database] ?? Scratch(limits)
        let before = scratch.byteCount
        try scratch.decode(piece)
        small[database] =
            scratch.byteCount < Self.heldByteLimit / DatabaseID.all.count ? scratch : nil
        return scratch.hasExpired(piece.key, now: now) ? 0 : scratch.byteCount - before
    }

    private func takeLarge(_ piece: SnapshotPieces.Piece, in database: DatabaseID)
        throws(BackupFailure) -> Int
    {
        let scratch = large[database] ?? Scratch(limits)
        large[database] = piece.isLast ? nil : scratch
        if max(scratch.byteCount, scratch.decodedByteCount) < Self.heldByteLimit {
            try scratch.decode(piece)
        } else {
            scratch.skippedByteCount += piece.records.count
        }
        guard piece.isLast else { return 0 }
        guard scratch.skippedByteCount > 0 else {
            return scratch.hasExpired(piece.key, now: now) ? 0 : scratch.byteCount
        }
        // A string is in no keyspace until it is complete.
        let ratio = max(1, Double(scratch.byteCount) / Double(scratch.decodedByteCount))
        return Int(ratio * Double(scratch.decodedByteCount + scratch.skippedByteCount))
    }
}
