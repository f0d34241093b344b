import Commands
import Keyspace

/// Changes of a few bytes of a string, and what they cost.
extension Keyspace {
    /// Adds zeros to a string until it has `byteCount` bytes, and makes it if it is absent. One that is long enough
    /// is not touched.
    mutating func extend(
        _ key: Span<UInt8>, to byteCount: Int, at place: inout Place,
        _ context: inout ExecutionContext
    ) throws(CommandError) {
        let length = stringOrEmpty(at: place).count
        if length > context.inlineWork, byteCount > 0 {
            try context.willWork(weight(ofWritingUpTo: byteCount, at: place))
        }
        let zeroCount = byteCount - length
        guard zeroCount > 0 else { return }
        try context.willMake(zeroCount)
        if !place.isPresent { setString(Span(), of: key, at: &place, deadline: Self.noDeadline) }
        overwrite(Span(), from: byteCount, of: key, at: &place, &context)
    }

    /// Overwrites a part of a string that is present, and counts it as work if the string has to be copied.
    mutating func overwrite(
        _ bytes: Span<UInt8>, from offset: Int, of key: Span<UInt8>, at place: inout Place,
        _ context: inout ExecutionContext
    ) {
        context.report.work += copiedByteCount(
            toWriteUpTo: offset + bytes.count, from: offset, at: place)
        overwrite(bytes, from: offset, of: key, at: &place)
    }

    /// How many bytes are made and copied to extend a string to `byteCount` bytes and then change some.
    func weight(ofWritingUpTo byteCount: Int, at place: borrowing Place) -> Int {
        guard place.isPresent else { return byteCount }
        return max(0, byteCount - string(at: place).count)
            + copiedByteCount(toWriteUpTo: byteCount, from: 0, at: place)
    }
}
