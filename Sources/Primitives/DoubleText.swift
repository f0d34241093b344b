import CPrimitives

/// Numbers of 64 bits as the C library reads and writes them, which is how Redis does. Both round exactly, so all
/// replicas agree.
package enum DoubleText {
    /// What `strtod` reads, and whether that was too large or too small for it; `nil` if it isn't all of `text`.
    package static func read(_ text: Span<UInt8>) -> (value: Double, isOutOfRange: Bool)? {
        var ended: [UInt8] = []
        ended.reserveCapacity(text.count + 1)
        ended.append(copying: text)
        ended.append(0)
        let read = unsafe martlet_read_double(ended)
        return read.byteCount == text.count ? (read.value, read.isOutOfRange != 0) : nil
    }

    /// With up to 17 digits, as by `%.17g`.
    package static func write(_ value: Double) -> [UInt8] {
        let capacity = 32
        var text = [UInt8](repeating: 0, count: capacity)
        let count = unsafe martlet_write_double(value, &text, capacity)
        text.removeLast(capacity - Int(count))
        return text
    }
}
