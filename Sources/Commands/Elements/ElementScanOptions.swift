import Keyspace
import Primitives
import RESP

/// The options of `HSCAN`, `SSCAN` and `ZSCAN`.
package struct ElementScanOptions {
    private var pattern: GlobPattern?
    package private(set) var count = 10
    package private(set) var withValues = true
    package private(set) var withScores: Bool

    package init(parsing request: borrowing Request, for type: ValueType, featureVersion: UInt16)
        throws(CommandError)
    {
        withScores = type == .sortedSet
        var index = 3
        while index < request.count {
            let word = request[index]
            let hasNext = index + 1 < request.count
            if hasNext, word.equalsIgnoringCase("count") {
                let count = try request[index + 1].integerArgument()
                guard count >= 1 else { throw .syntax }
                self.count = Int(count)
                index += 2
            } else if hasNext, word.equalsIgnoringCase("match") {
                pattern = try GlobPattern(argument: request[index + 1])
                index += 2
            } else if word.equalsIgnoringCase("novalues") {
                withValues = false
                index += 1
            } else if type == .sortedSet, featureVersion >= FeatureVersion.valkeyCommands,
                word.equalsIgnoringCase("noscores")
            {
                withScores = false
                index += 1
            } else {
                throw .syntax
            }
        }
    }

    package func matches(_ name: Span<UInt8>) -> Bool {
        pattern?.matches(name) ?? true
    }

    /// What ``matches(_:)`` takes at most; see ``CommandReport/work``.
    package func work(for name: Span<UInt8>) -> Int { pattern?.work(for: name.count) ?? 0 }
}
