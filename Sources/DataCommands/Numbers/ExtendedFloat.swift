/// A floating-point number with a significand of 64 bits and an exponent of 15: x87's `long double`,
/// which Redis counts with, computed in integers so that every platform gets the same bits.
///
/// Parsing and addition round to nearest, ties to even; ``text`` has seventeen decimals at most.
struct ExtendedFloat: Equatable {
    /// The exponent of the smallest numbers.
    private static let leastExponent = -16445
    /// The exponent of the largest numbers; that of infinity is one more.
    private static let greatestExponent = 16320

    private let isNegative: Bool
    /// The number is `significand * 2^exponent`.
    let exponent: Int
    /// At least 2^63, but for numbers with the least exponent.
    let significand: UInt64

    private init(isNegative: Bool = false, exponent: Int, significand: UInt64) {
        self.isNegative = isNegative
        self.exponent = exponent
        self.significand = significand
    }

    static let zero = ExtendedFloat(exponent: leastExponent, significand: 0)
    static let greatest = ExtendedFloat(exponent: greatestExponent, significand: .max)
    static let least = -greatest
    static let infinity = ExtendedFloat(exponent: greatestExponent + 1, significand: 1 << 63)

    var isFinite: Bool { exponent <= Self.greatestExponent }

    /// The number nearest to `bits * 2^exponent`; infinite when that is too large.
    ///
    /// - Parameters:
    ///   - bits: Not 0. The lowest one may stand for any part of itself, as long as the highest is far
    ///     above it.
    ///   - exponent: The power of two that they are multiplied by.
    init(rounding bits: UInt128, exponent: Int) {
        let top = exponent - bits.leadingZeroBitCount
        let shift = max(64, Self.leastExponent - top)
        let significand = (bits << bits.leadingZeroBitCount).roundedShift(right: shift)
        let isNextPower = significand == 1 << 64
        if top + shift + (isNextPower ? 1 : 0) > Self.greatestExponent {
            self = .infinity
        } else if isNextPower {
            self.init(exponent: top + shift + 1, significand: 1 << 63)
        } else {
            self.init(exponent: top + shift, significand: UInt64(significand))
        }
    }

    // MARK: Arithmetic

    /// The rounded sum; the sum of two opposite infinities is infinite here, and refused like NaN.
    static func + (left: ExtendedFloat, right: ExtendedFloat) -> ExtendedFloat {
        let (large, small) = left.isSmaller(than: right) ? (right, left) : (left, right)
        guard large.isFinite else { return large }
        // Below the larger one's lowest bit are 63 more, the last of which stands for all that is lower.
        let distance = large.exponent - small.exponent
        let bits = UInt128(small.significand) << 63
        var addend = bits >> distance
        if addend << distance != bits { addend |= 1 }
        let sum =
            large.isNegative == small.isNegative
            ? UInt128(large.significand) << 63 + addend : UInt128(large.significand) << 63 - addend
        guard sum > 0 else { return .zero }
        let size = ExtendedFloat(rounding: sum, exponent: large.exponent - 63)
        return large.isNegative ? -size : size
    }

    static prefix func - (number: ExtendedFloat) -> ExtendedFloat {
        ExtendedFloat(
            isNegative: !number.isNegative, exponent: number.exponent,
            significand: number.significand)
    }

    static func < (left: ExtendedFloat, right: ExtendedFloat) -> Bool {
        guard left.isNegative == right.isNegative else {
            return left.isNegative && left.significand | right.significand > 0
        }
        return left.isNegative ? right.isSmaller(than: left) : left.isSmaller(than: right)
    }

    /// Whether it is nearer to 0.
    private func isSmaller(than other: ExtendedFloat) -> Bool {
        (exponent, significand) < (other.exponent, other.significand)
    }

    // MARK: Text

    /// As C's `%.17Lf` without the zeros at its end, and without the sign of zero.
    var text: FloatText {
        guard exponent > 0 else {
            // The number times 10^17, rounded to an integer, is all its digits.
            let scaled = UInt128(significand) * FloatText.unit
            return FloatText(scaled.roundedShift(right: -exponent), isNegative: isNegative)
        }
        guard isFinite else { return FloatText(Array("inf".utf8), isNegative: isNegative) }
        let digits = LongDecimal(UInt128(significand), exponent: exponent).digits
        return FloatText(digits, isNegative: isNegative)
    }
}

extension UInt128 {
    /// `self / 2^count`, rounded to nearest, ties to even.
    fileprivate func roundedShift(right count: Int) -> UInt128 {
        let quotient = self >> count
        let rest = self << (128 - count)
        let half: UInt128 = 1 << 127
        return rest > half || rest == half && quotient & 1 == 1 ? quotient + 1 : quotient
    }
}
