/// A natural number of any length, in decimal: the exact digits of what is kept in binary.
struct LongDecimal {
    /// Eighteen digits each, the lowest first.
    private var limbs: [UInt64] = []

    private static let limbDigitCount = 18
    private static let base: UInt128 = 1_000_000_000_000_000_000

    init(_ value: UInt128) {
        var rest = value
        while rest > 0 { rest = append(rest) }
    }

    /// The digits of `significand * 2^exponent`, the last `-exponent` of which are decimals.
    init(_ significand: UInt128, exponent: Int) {
        self = LongDecimal(significand) * .power(exponent < 0 ? 5 : 2, abs(exponent))
    }

    private static func power(_ base: UInt128, _ exponent: Int) -> LongDecimal {
        guard exponent > 25 else {
            return LongDecimal((0..<exponent).reduce(1) { power, _ in power * base })
        }
        let root = power(base, exponent / 2)
        return exponent.isMultiple(of: 2) ? root * root : root * root * LongDecimal(base)
    }

    static func * (left: LongDecimal, right: LongDecimal) -> LongDecimal {
        let (long, short) =
            left.limbs.count < right.limbs.count
            ? (right.limbs.span, left.limbs.span) : (left.limbs.span, right.limbs.span)
        precondition(short.count <= 340, "128 bits can't add up \(short.count) products")
        var product = LongDecimal(0)
        product.limbs.reserveCapacity(long.count + short.count)
        var sum: UInt128 = 0
        for place in 0..<max(long.count + short.count - 1, 0) {
            for index in max(0, place - long.count + 1)..<min(place + 1, short.count) {
                sum &+= UInt128(short[index]) &* UInt128(long[place - index])
            }
            sum = product.append(sum)
        }
        while sum > 0 { sum = product.append(sum) }
        return product
    }

    /// Appends what fits a limb, and returns what belongs to the next ones.
    private mutating func append(_ value: UInt128) -> UInt128 {
        let (quotient, limb) = value.quotientAndRemainder(dividingBy: Self.base)
        limbs.append(UInt64(limb))
        return quotient
    }

    /// In ASCII, without zeros in front.
    var digits: [UInt8] {
        var digits = [UInt8](repeating: UInt8(ascii: "0"), count: limbs.count * Self.limbDigitCount)
        for (place, limb) in limbs.enumerated() {
            var index = digits.count - place * Self.limbDigitCount
            var rest = limb
            while rest > 0 {
                index -= 1
                digits[index] += UInt8(rest % 10)
                rest /= 10
            }
        }
        digits.removeFirst(digits.firstIndex { $0 != UInt8(ascii: "0") } ?? digits.count)
        return digits
    }
}
