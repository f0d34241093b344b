import Commands

/// How many registers of a HyperLogLog have each value, and how many elements that stands for.
struct RegisterHistogram {
    /// Four counts for each value, used in turn: neighbours often have the same value, and with one count each
    /// addition would wait for the one before.
    private var counts = InlineArray<256, Int32>(repeating: 0)

    /// Counts so many registers from `index` on.
    @inline(__always)
    mutating func add(_ value: UInt8, at index: Int, count: Int = 1) {
        counts[Int(value & 63) << 2 | index & 3] &+= Int32(truncatingIfNeeded: count)
    }

    /// The improved estimator of Otmar Ertl, "New cardinality estimation algorithms for HyperLogLog sketches" (2017),
    /// which Redis uses too. It needs only operations whose results IEEE 754 fixes.
    ///
    /// - Throws: When a register is higher than an element can make it, or the estimate needs more than 63 bits.
    func estimate() throws(CommandError) -> Int64 {
        let (total, highest) = (Double(Register.count), Register.highestValue)
        var sum = total * Self.tau(1 - count(of: highest) / total)
        for value in (1..<highest).reversed() { sum = (sum + count(of: value)) / 2 }
        sum += total * Self.sigma(count(of: 0) / total)
        guard (highest + 1..<64).allSatisfy({ count(of: $0) == 0 }),
            let estimate = Int64(exactly: (Self.alpha * total * total / sum).rounded())
        else { throw .corruptHyperLogLog }
        return estimate
    }

    /// 1 / (2 ln 2).
    private static let alpha = 0.721_347_520_444_481_7

    private func count(of value: Int) -> Double {
        Double((0..<4).reduce(0) { $0 + counts[value << 2 | $1] })
    }

    /// The correction for the share of registers that are 0.
    private static func sigma(_ share: Double) -> Double {
        guard share < 1 else { return .infinity }
        var (sum, power, weight) = (share, share * share, 1.0)
        while sum + power * weight != sum {
            sum += power * weight
            power *= power
            weight *= 2
        }
        return sum
    }

    /// The correction for registers that have the highest value, from the share of the others.
    private static func tau(_ share: Double) -> Double {
        guard share > 0 else { return 0 }
        var (sum, root, weight) = (1 - share, share, 1.0)
        while true {
            root.formSquareRoot()
            weight /= 2
            let next = sum - (1 - root) * (1 - root) * weight
            if next == sum { return sum / 3 }
            sum = next
        }
    }
}
