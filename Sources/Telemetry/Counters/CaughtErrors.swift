import Primitives

/// Counts the errors that scripts get from commands and don't pass on. As in Redis, `INFO` includes them.
package struct CaughtErrors: Sendable {
    /// By error code.
    package private(set) var counts = SortedMap<String, Int>()
    private var lastCode: String?

    /// - Parameter text: The beginning of the error.
    @inline(never)
    package mutating func note(_ text: String) {
        let code = String(text.prefix { $0 != " " })
        counts[code, default: 0] += 1
        lastCode = code
    }

    /// Takes back the last error, because it has become the script's reply, which is counted.
    @inline(never)
    package mutating func notePassedOn() {
        guard let code = lastCode.take(), let count = counts[code] else { return }
        counts[code] = count > 1 ? count - 1 : nil
    }

    package mutating func add(_ other: Self) {
        for (code, count) in other.counts { counts[code, default: 0] += count }
    }
}
