/// How much output a client may leave unread: one class of `client-output-buffer-limit`.
package struct OutputLimits {
    package var hardByteCount: Int
    /// It may have more than this for ``softSeconds``.
    package var softByteCount: Int
    package var softSeconds: Int

    package init(hardByteCount: Int = Int.max, softByteCount: Int = Int.max, softSeconds: Int = 0) {
        self.hardByteCount = hardByteCount
        self.softByteCount = softByteCount
        self.softSeconds = softSeconds
    }
}

extension OutputLimits {
    /// Reads a class from the parameter, as `CONFIG GET` shows it. Smaller limits are raised to `floor`.
    package init(_ text: String, class name: Substring, floor: Int = 0) {
        let numbers = text.split(separator: " ").drop { $0 != name }.dropFirst().prefix(3)
            .compactMap { UInt64($0) }.map { Int(clamping: $0) }
        self.init()
        guard numbers.count == 3 else { return }
        if numbers[0] > 0 { hardByteCount = max(numbers[0], floor) }
        if numbers[1] > 0 { softByteCount = max(numbers[1], floor) }
        softSeconds = numbers[2]
    }
}
