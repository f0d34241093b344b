extension UInt64 {
    /// Reads bytes with a unit, as Redis's `memtoull`: no digits are 0, and too many the largest number.
    package init?(memoryText text: String) {
        let digits = text.prefix { "0"..."9" ~= $0 }
        guard let unit = Self.unit(text.dropFirst(digits.count).lowercased()) else { return nil }
        let number = digits.isEmpty ? 0 : UInt64(digits) ?? .max
        let (bytes, overflow) = number.multipliedReportingOverflow(by: unit)
        self = overflow ? .max : bytes
    }

    /// Redis's units: of bytes, and of 1000s or 1024s of them.
    private static func unit(_ word: String) -> UInt64? {
        switch word {
        case "", "b": 1
        case "k": 1000
        case "kb": 1024
        case "m": 1_000_000
        case "mb": 1 << 20
        case "g": 1_000_000_000
        case "gb": 1 << 30
        default: nil
        }
    }
}
