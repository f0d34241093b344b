/// Sine, cosine and arcsine with the same bits on every machine.
///
/// Those of the C library differ in the last bit between versions and processors, so replicas would store different
/// distances. These use only operations that IEEE 754 defines exactly. They work with about 68 bits, so the result is nearly
/// always the nearest `Double`. A change to any result needs a new feature version.
enum Trigonometry {
    private static let halfPi = Wide(0x1.921fb54442d18p0, 0x1.1a62633145c07p-54)
    private static let rowsPerRadian = 128.0

    /// For the angles from 0 to π/2, by Taylor's series.
    private static let table: [(sine: Wide, cosine: Wide)] = (0...201).map { row in
        let angle = Wide(Double(row) / rowsPerRadian)
        var (sine, cosine, term) = (Wide(0), Wide(0), Wide(1))
        for power in stride(from: 1.0, to: 40, by: 2) {
            cosine = cosine + term
            term = term * angle / power
            sine = sine + term
            term = term * angle / -(power + 1)
        }
        return (sine, cosine)
    }

    /// Of an angle from -π to π.
    static func sine(_ angle: Double) -> Double {
        let size = Wide(angle.magnitude)
        let result = wideSine(size.high > halfPi.high ? halfPi + halfPi - size : size).high
        return angle < 0 ? -result : result
    }

    /// Of an angle from -π to π.
    static func cosine(_ angle: Double) -> Double {
        let rest = halfPi - Wide(angle.magnitude)
        return rest.high < 0 ? -wideSine(-rest).high : wideSine(rest).high
    }

    /// Of a number from 0 on. Rounding may have made it more than 1; it counts as 1 then.
    static func arcsine(_ value: Double) -> Double {
        if value <= 0.5 { return wideArcsine(Wide(value)).high }
        if value >= 1 { return halfPi.high }
        // asin x = π/2 - 2 asin √((1 - x) / 2)
        let square = (1 - value) / 2
        let root = square.squareRoot()
        let error = (Wide(square) - Wide(root) * Wide(root)).high / (2 * root)
        let angle = wideArcsine(Wide(root, error))
        return (halfPi - angle - angle).high
    }

    /// From 0 to π/2: sin(a + r) = sin a cos r + cos a sin r, where a is the nearest angle of the table.
    private static func wideSine(_ angle: Wide) -> Wide {
        let row = Int(angle.high * rowsPerRadian + 0.5)
        let (sine, cosine) = table[row]
        let rest = Wide(sumOf: angle.high - Double(row) / rowsPerRadian, angle.low)
        let square = rest.high * rest.high
        let sineTerms: Double = 1.0 / 6 - square * (1.0 / 120 - square / 5040)
        let cosineTerms: Double = 0.5 - square * (1.0 / 24 - square / 720)
        let small = square * (sine.high * cosineTerms + cosine.high * rest.high * sineTerms)
        return sine + cosine * rest - Wide(small)
    }

    /// From 0 to 1/2: the start of the series, improved by Newton's method.
    private static func wideArcsine(_ value: Wide) -> Wide {
        let square = value.high * value.high
        let slope = (1 - square).squareRoot()
        let terms: Double = 1.0 / 6 + square * (0.075 + square * (5.0 / 112))
        var angle = Wide(value.high + value.high * square * terms)
        for _ in 0..<3 {
            let step = (value - wideSine(angle)).high / slope
            angle = angle + Wide(step)
            if step.magnitude <= angle.high * 0x1p-36 { break }
        }
        return angle
    }
}

/// A number as the sum of the nearest `Double` and the rest ("double-double" arithmetic).
private struct Wide {
    let high: Double
    let low: Double

    init(_ high: Double, _ low: Double = 0) {
        self.high = high
        self.low = low
    }

    /// The exact sum.
    init(sumOf one: Double, _ other: Double) {
        high = one + other
        let added = high - one
        low = (one - (high - added)) + (other - added)
    }

    static prefix func - (number: Wide) -> Wide { Wide(-number.high, -number.low) }

    static func + (left: Wide, right: Wide) -> Wide {
        let sum = Wide(sumOf: left.high, right.high)
        return Wide(sumOf: sum.high, sum.low + (left.low + right.low))
    }

    static func - (left: Wide, right: Wide) -> Wide { left + -right }

    static func * (left: Wide, right: Wide) -> Wide {
        let (one, other) = (left.halves, right.halves)
        let product = left.high * right.high
        var error = one.upper * other.upper - product
        error += one.upper * other.lower
        error += one.lower * other.upper
        error += one.lower * other.lower
        return Wide(product, error + (left.high * right.low + left.low * right.high))
    }

    static func / (left: Wide, right: Double) -> Wide {
        let quotient = left.high / right
        return Wide(sumOf: quotient, (left - Wide(quotient) * Wide(right)).high / right)
    }

    /// ``high`` in two parts of 26 bits, whose products are exact.
    private var halves: (upper: Double, lower: Double) {
        let scaled = high * (0x1p27 + 1)
        let upper = scaled - (scaled - high)
        return (upper, high - upper)
    }
}
