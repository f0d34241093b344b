import Primitives

/// A parsed path in either of Redis's syntaxes. Selection follows RFC 9535.
package struct JSONPath: Equatable, Sendable {
    struct Segment: Equatable, Sendable {
        let selectors: [Selector]
        /// Whether the selectors apply to all descendants too, as after `..`.
        let descends: Bool
        var wildcardCount: Int

        init(selectors: [Selector], descends: Bool) {
            (self.selectors, self.descends) = (selectors, descends)
            wildcardCount = selectors.count { if case .wildcard = $0 { true } else { false } }
        }
    }

    enum Selector: Equatable, Sendable {
        /// A canonical string, with its quotes.
        case name([UInt8])
        case index(Int)
        case slice(start: Int?, end: Int?, step: Int)
        case wildcard
        /// Filters are numbered, so that their verdicts can be kept.
        case filter(Filter, number: Int)
    }

    indirect enum Filter: Equatable, Sendable {
        case any([Filter])
        case all([Filter])
        case not(Filter)
        case exists(Operand)
        case comparison(Operand, Comparison, Operand)
        /// `!=` from ``FeatureVersion/pathFilters`` on, which also holds if a value is missing.
        case differs(Operand, Operand)
        case matches(Operand, pattern: Operand)
    }

    enum Comparison: Sendable { case equal, notEqual, less, lessOrEqual, greater, greaterOrEqual }

    enum Operand: Equatable, Sendable {
        /// Canonical text.
        case literal([UInt8])
        /// A path from `@`.
        case relative([Segment])
        /// A path from `$`. Such operands are numbered, so that each is evaluated only once.
        case absolute([Segment], number: Int)
    }

    /// The work of parsing one byte, in the units of ``WorkMeter``.
    package static let workPerByte = 64
    /// `.`, the default path of all commands.
    package static let legacyRoot = JSONPath(segments: [], isLegacy: true)

    var segments: [Segment]
    /// Whether the path is in the syntax without `$`, for which commands return one result instead of an array.
    package let isLegacy: Bool
    var absoluteOperandCount = 0
    var filterCount = 0
    /// Whether a value that the path reaches many times is examined only once. That changes the work, never the selection.
    var sharesWork = false
    /// The lowest feature version at which the path's text has this meaning.
    package internal(set) var minimumFeatureVersion = FeatureVersion.json

    package var isRoot: Bool { segments.isEmpty }

    /// How many containers can enclose a match.
    package var depths: ClosedRange<Int> {
        segments.count...segments.count + (segments.contains { $0.descends } ? JSONLimits.depth : 0)
    }

    /// The path without its last segment, and that segment's name, if the path ends with one plain name.
    var parentAndName: (parent: JSONPath, name: [UInt8])? {
        guard let last = segments.last, !last.descends, last.selectors.count == 1,
            case .name(let name) = last.selectors[0]
        else { return nil }
        var parent = self
        parent.segments.removeLast()
        return (parent, name)
    }
}

extension JSONPath {
    /// Parses `text` with the syntax and meaning that it has at a feature version.
    package init(parsing text: Span<UInt8>, featureVersion: UInt16) throws(JSONError) {
        guard text.count <= JSONLimits.pathByteCount else { throw .pathTooLong }
        var parser = PathParser(text, featureVersion: featureVersion)
        self = try parser.path()
    }

    /// Refuses a path that is too long or too deep, or has a bad regular expression. It parses only those expressions.
    ///
    /// A command with many paths calls it for all of them before it parses the first.
    package static func precheck(_ text: Span<UInt8>) throws(JSONError) {
        guard text.count <= JSONLimits.pathByteCount else { throw .pathTooLong }
        guard text.occurrences(of: UInt8(ascii: "?")) > 0 else { return }
        // The depth outside each open bracket or parenthesis. Only the innermost can be without a filter.
        var outerDepths = [Int](repeating: 0, count: JSONLimits.pathDepth + 2)
        var (offset, depth, openCount) = (0, 0, 0)
        while offset < text.count {
            let byte = text[offset]
            offset += 1
            switch Unicode.Scalar(byte) {
            case "[", "(":
                openCount += 1
                guard openCount < outerDepths.count else { throw .pathTooDeep }
                outerDepths[openCount] = depth
                if byte != ASCII.openBracket { depth += 1 }
            case "]", ")": (depth, openCount) = (outerDepths[openCount], max(0, openCount - 1))
            case ",": depth = outerDepths[openCount]
            case "&", "|": depth = outerDepths[openCount] + 1
            // Elsewhere, it is part of a name.
            case "?": if openCount > 0, depth == outerDepths[openCount] { depth += 1 }
            case "!": if text.byte(at: offset) != UInt8(ascii: "=") { depth += 1 }
            case "~": try PathParser.checkPattern(in: text, at: offset)
            case "'", "\"":
                while offset < text.count, text[offset] != byte {
                    offset += text[offset] == ASCII.backslash ? 2 : 1
                }
                offset += 1
            default: continue
            }
            guard depth <= JSONLimits.pathDepth else { throw .pathTooDeep }
        }
    }

    /// Whether `text` is `$` or `.`, without parsing it.
    @inline(__always)
    package static func isRoot(_ text: Span<UInt8>) -> Bool {
        text.count == 1 && (text[0] == UInt8(ascii: "$") || text[0] == UInt8(ascii: "."))
    }

    /// `false` if `text` certainly selects at most one value, without parsing it.
    package static func maySelectSeveral(_ text: Span<UInt8>) -> Bool {
        for index in text.indices {
            switch text[index] {
            case UInt8(ascii: "*"), UInt8(ascii: "?"), ASCII.colon, ASCII.comma: return true
            case ASCII.period where text.byte(at: index + 1) == ASCII.period: return true
            default: continue
            }
        }
        return false
    }
}
