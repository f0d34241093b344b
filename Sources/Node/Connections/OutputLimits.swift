/// How much output a client may leave unread: one class of `client-output-buffer-limit`.
struct OutputLimits {
    var hardByteCount = Int.max
    /// It may have more than this for ``softSeconds``.
    var softByteCount = Int.max
    var softSeconds = 0
}

extension OutputLimits {
    /// Reads a class from the parameter, as `CONFIG GET` shows it. Smaller limits are raised to `floor`.
    init(_ text: String, class name: Substring, floor: Int = 0) {
        let numbers = text.split(separator: " ").drop { $0 != name }.dropFirst().prefix(3)
            .compactMap { UInt64($0) }.map { Int(clamping: $0) }
        self.init()
        guard numbers.count == 3 else { return }
        if numbers[0] > 0 { hardByteCount = max(numbers[0], floor) }
        if numbers[1] > 0 { softByteCount = max(numbers[1], floor) }
        softSeconds = numbers[2]
    }
}
