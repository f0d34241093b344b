import Commands

extension ExtendedFloat {
    /// The longest text that Redis reads as a number (`MAX_LONG_DOUBLE_CHARS`).
    private static let textByteLimit = 5 * 1024

    /// The number that an argument or a value spells.
    static func argument(_ text: Span<UInt8>) throws(CommandError) -> ExtendedFloat {
        guard let number = ExtendedFloat(parsing: text) else { throw .notFloat }
        return number
    }

    /// Reads what C's `strtold` reads, if it is all of `text`: decimal or hexadecimal, with an
    /// exponent, or an infinity. `nil` for anything else, spaces, too large and too small included.
    init?(parsing text: Span<UInt8>) {
        guard 1..<Self.textByteLimit ~= text.count else { return nil }
        let isNegative = text[0] == UInt8(ascii: "-")
        let hasSign = isNegative || text[0] == UInt8(ascii: "+")
        let text = text.extracting((hasSign ? 1 : 0)...)
        if text.equalsIgnoringCase("inf") || text.equalsIgnoringCase("infinity") {
            self = isNegative ? -.infinity : .infinity
            return
        }
        let isHexadecimal =
            text.count > 2 && text[0] == UInt8(ascii: "0") && lowercased(text[1]) == 0x78
        guard let spelled = SpelledNumber(text, isHexadecimal: isHexadecimal) else { return nil }
        guard spelled.digits > 0 else {
            self = .zero
            return
        }
        let size =
            isHexadecimal
            ? ExtendedFloat(rounding: spelled.digits, exponent: spelled.exponent)
            : Self.nearest(to: spelled, text)
        guard size.isFinite, size != .zero else { return nil }
        self = isNegative ? -size : size
    }

    /// The number nearest to a decimal one, which `text` spells.
    private static func nearest(to spelled: SpelledNumber, _ text: Span<UInt8>) -> ExtendedFloat {
        let estimate = Estimate(spelled.digits).scaled(byTenTo: spelled.exponent)
        let low = ExtendedFloat(
            rounding: estimate.bits - Estimate.error, exponent: estimate.exponent)
        let high = ExtendedFloat(
            rounding: estimate.bits + Estimate.error, exponent: estimate.exponent)
        if low == high { return low }
        // It is so near to halfway between the two that all digits count.
        let middleExponent = low.exponent - 1
        var middle = LongDecimal(2 * UInt128(low.significand) + 1, exponent: middleExponent).digits
        var digits = SpelledNumber.digits(of: text)
        let missing = spelled.exponent - spelled.leftOutCount - min(middleExponent, 0)
        digits.append(contentsOf: repeatElement(UInt8(ascii: "0"), count: max(missing, 0)))
        middle.append(contentsOf: repeatElement(UInt8(ascii: "0"), count: max(-missing, 0)))
        if digits == middle { return low.significand & 1 == 0 ? low : high }
        let isBelow =
            digits.count == middle.count
            ? digits.lexicographicallyPrecedes(middle) : digits.count < middle.count
        return isBelow ? low : high
    }
}

/// Digits with an optional point and exponent.
private struct SpelledNumber {
    /// The first digits, as many as have room. The lowest bit is set when one of the others isn't 0.
    private(set) var digits: UInt128 = 0
    /// How many digits ``digits`` is without.
    private(set) var leftOutCount = 0
    /// The power of ten that ``digits`` is multiplied by; of two in hexadecimal.
    private(set) var exponent = 0

    init?(_ text: Span<UInt8>, isHexadecimal: Bool) {
        let radix: UInt8 = isHexadecimal ? 16 : 10
        // Below it there is room for another digit.
        let bound: UInt128 =
            isHexadecimal ? 1 << 124 : 10_000_000_000_000_000_000_000_000_000_000_000_000
        var hasDigits = false
        var pointIndex: Int?
        var index = isHexadecimal ? 2 : 0
        while index < text.count {
            if let digit = Self.digit(text[index]), digit < radix {
                hasDigits = true
                if digits < bound {
                    digits = digits * UInt128(radix) + UInt128(digit)
                } else {
                    leftOutCount += 1
                    if digit > 0 { digits |= 1 }
                }
            } else if text[index] == UInt8(ascii: "."), pointIndex == nil {
                pointIndex = index
            } else {
                break
            }
            index += 1
        }
        guard hasDigits else { return nil }
        let decimalCount = pointIndex.map { index - $0 - 1 } ?? 0
        exponent = (leftOutCount - decimalCount) * (isHexadecimal ? 4 : 1)
        guard index < text.count else { return }
        guard lowercased(text[index]) == UInt8(ascii: isHexadecimal ? "p" : "e"),
            let written = Self.exponent(text.extracting((index + 1)...))
        else { return nil }
        exponent += written
    }

    private static func exponent(_ text: Span<UInt8>) -> Int? {
        guard text.count > 0 else { return nil }
        let hasSign = text[0] == UInt8(ascii: "-") || text[0] == UInt8(ascii: "+")
        guard text.count > (hasSign ? 1 : 0) else { return nil }
        var exponent = 0
        for index in (hasSign ? 1 : 0)..<text.count {
            guard let digit = digit(text[index]), digit < 10 else { return nil }
            exponent = min(exponent * 10 + Int(digit), 1_000_000)
        }
        return text[0] == UInt8(ascii: "-") ? -exponent : exponent
    }

    private static func digit(_ byte: UInt8) -> UInt8? {
        let digit = byte &- UInt8(ascii: "0")
        if digit < 10 { return digit }
        let letter = (byte | 0x20) &- UInt8(ascii: "a")
        return letter < 6 ? letter + 10 : nil
    }

    /// All digits of a decimal number, in ASCII, without zeros in front.
    static func digits(of text: Span<UInt8>) -> [UInt8] {
        var digits: [UInt8] = []
        for index in text.indices where text[index] != UInt8(ascii: ".") {
            guard let digit = digit(text[index]), digit < 10 else { break }
            if digit > 0 || !digits.isEmpty { digits.append(text[index]) }
        }
        return digits
    }
}

/// A number that is known to within ``error``: `bits * 2^exponent`, with all bits in use.
private struct Estimate {
    /// More than ``bits`` may be off by after ``scaled(byTenTo:)``, either way: each of up to 5000 factors of
    /// ten, or of a tenth, adds less than 6. With more factors a number is infinite or 0, however far off.
    static let error: UInt128 = 1 << 16
    private(set) var bits: UInt128
    private(set) var exponent: Int

    init(_ value: UInt128, exponent: Int = 0) {
        bits = value << value.leadingZeroBitCount
        self.exponent = exponent - value.leadingZeroBitCount
    }

    private static let ten = Estimate(10)
    private static let tenth = Estimate(.max / 5 * 4, exponent: -131)

    static func * (left: Estimate, right: Estimate) -> Estimate {
        Estimate(
            left.bits.multipliedFullWidth(by: right.bits).high,
            exponent: left.exponent + right.exponent + 128)
    }

    /// Times a power of ten, with one bit less, so that ``error`` can be added.
    func scaled(byTenTo power: Int) -> Estimate {
        var result = self
        var factor = power < 0 ? Self.tenth : Self.ten
        var rest = power.magnitude
        while rest > 0 {
            if rest & 1 == 1 { result = result * factor }
            factor = factor * factor
            rest >>= 1
        }
        result.bits >>= 1
        result.exponent += 1
        return result
    }
}
