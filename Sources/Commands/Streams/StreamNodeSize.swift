import Primitives

/// How many entries Redis would keep in a node of a stream, which is the unit of trimming with `~`.
///
/// Replicas learn of `CONFIG SET` at different times, so the leader logs any other size than the standard one.
package struct StreamNodeSize: Equatable, Sendable {
    package static var standard: Self { Self(entryCount: 100) }
    /// About what the smallest entry takes in Redis.
    private static let entryByteCount = 10

    /// At least 1.
    let entryCount: UInt32

    private init(entryCount: UInt32) { self.entryCount = max(entryCount, 1) }

    /// From `stream-node-max-entries` and `stream-node-max-bytes`, where 0 means no limit.
    package init(entryLimit: Int, byteLimit: Int) {
        let fitting = byteLimit > 0 ? byteLimit / Self.entryByteCount : Int.max
        self.init(entryCount: UInt32(clamping: entryLimit > 0 ? min(entryLimit, fitting) : fitting))
    }

    /// The default of `LIMIT`.
    var removalLimit: Int { min(100 * Int(entryCount), 1_000_000) }

    package var bytes: [UInt8] {
        var bytes: [UInt8] = []
        bytes.append(littleEndian: entryCount)
        return bytes
    }

    package init?(_ bytes: Span<UInt8>) {
        guard bytes.count == 4 else { return nil }
        self.init(entryCount: bytes.littleEndian(UInt32.self, at: 0))
    }
}
