import CPrimitives

/// Numbers of 64 bits as the C library reads and writes them, which is how Redis does. Both round exactly, so all
/// replicas agree.
package enum DoubleText {
    /// What `strtod` reads, and whether that was too large or too small for it; `nil` if it isn't all of `text`.
    package static func read(_ text: Span<UInt8>) -> (value: Double, isOutOfRange: Bool)? {
        let read = unsafe withUnsafeTemporaryAllocation(of: UInt8.self, capacity: text.count + 1) {
            ended in
            for index in text.indices { unsafe ended[index] = text[index] }
            unsafe ended[text.count] = 0
            return unsafe martlet_read_double(ended.baseAddress)
        }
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
