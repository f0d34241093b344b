import Commands
import Keyspace
import Primitives

/// The fast path of ``RDBFile``: converts runs of small keys to snapshot records in reused buffers.
///
/// It stops before anything else, including a malformed key, so that only the general path reports errors.
final class RDBTranscoder {
    private static let batchByteCount = 64 << 10
    private static let nameByteLimit = 1 << 10

    private var name = RDBStrings(byteLimit: nameByteLimit)
    private var value: RDBValue
    private var encoder: RecordEncoder

    struct Run {
        let batch: RecordBatch
        let expiredCount: Int
        let inputByteCount: Int
        /// Whether the next record needs the general path.
        let isInterrupted: Bool
    }

    init(_ batching: RDBFile.Batching) {
        value = RDBValue(byteLimit: batching.valueByteLimit)
        encoder = RecordEncoder(omitsValues: batching.omitsValues)
    }

    /// Converts the keys at the start of `bytes`, and omits those that have expired by `now`.
    func convert(_ bytes: Span<UInt8>, now: Int64) -> Run? {
        var reader = RDBReader(bytes)
        var (end, expiredCount) = (0, 0)
        while encoder.byteCount < Self.batchByteCount, let deadline = try? convertKey(&reader) {
            end = reader.offset
            guard deadline <= now else { continue }
            encoder.removeLast()
            expiredCount += 1
        }
        guard end > 0 else { return nil }
        return Run(
            batch: encoder.take(), expiredCount: expiredCount, inputByteCount: end,
            isInterrupted: reader.offset > end)
    }

    /// - Returns: The key's deadline, or `nil` if the key was not converted.
    private func convertKey(_ reader: inout RDBReader) throws(CommandError) -> Int64? {
        var deadline = Keyspace.noDeadline
        if reader.skip(if: RDBFile.Opcode.deadlineMilliseconds.rawValue) {
            deadline = try reader.signed(8)
        }
        if reader.skip(if: RDBFile.Opcode.idleSeconds.rawValue) { _ = try reader.length() }
        if reader.skip(if: RDBFile.Opcode.frequency.rawValue) { _ = try reader.byte() }
        // All later types are streams, or have deadlines of elements.
        guard let type = RDBType(rawValue: try reader.byte()),
            type.rawValue <= RDBType.setListpack.rawValue, type != .stream,
            type != .streamWithCounts, type != .module
        else { return nil }
        name.removeAll()
        try reader.string(into: &name)
        value.reset()
        try value.read(type, from: &reader)
        return value.encode(as: name, deadline: deadline, into: &encoder) ? deadline : nil
    }
}
