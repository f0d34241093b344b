import Commands
import Primitives
import RESP
import Topology

/// The options of a `SORT` that only reads, and whose patterns name other keys. The command itself checks their syntax.
package struct PatternSort {
    /// What a pattern after `BY` or `GET` gives for an element.
    package enum Source {
        case element
        case nothing
        /// The string at `prefix + element + suffix`, or a field of the hash there.
        case lookup(prefix: [UInt8], suffix: [UInt8], field: [UInt8]?)

        fileprivate init(_ text: Span<UInt8>) {
            guard let parts = SortPattern(text) else {
                self = text.equalsIgnoringCase(text: "#") ? .element : .nothing
                return
            }
            let field = text.extracting(droppingFirst: parts.keyEnd + 2)
            self = .lookup(
                prefix: [UInt8](copying: text.extracting(first: parts.star)),
                suffix: [UInt8](copying: text.extracting(parts.star + 1..<parts.keyEnd)),
                field: field.isEmpty ? nil : [UInt8](copying: field))
        }

        package var prefix: [UInt8]? {
            if case .lookup(let prefix, _, _) = self { prefix } else { nil }
        }
    }

    package let key: [UInt8]
    /// `.element` without `BY`, and `.nothing` if the elements keep their order.
    package private(set) var weight = Source.element
    package private(set) var outputs: [Source] = []
    /// The other words, such as `DESC` and `LIMIT` with its numbers.
    package private(set) var order: [[UInt8]] = []
    /// Of all patterns with a star. A shard also checks one that another `BY` overrides.
    private var prefixes: [[UInt8]] = []

    /// `nil` for another command, with `STORE`, or if no pattern has a star.
    package init?(_ request: borrowing Request, _ command: Command) {
        guard command.isSort, request.count > 3 else { return nil }
        key = request.copy(1)
        var (index, sorts) = (2, true)
        while index < request.count {
            let (word, rest) = (request[index], request.count - index - 1)
            var count = 2
            if rest >= 1, word.equalsIgnoringCase(text: "by") {
                weight = Source(request[index + 1])
                if let prefix = weight.prefix { prefixes.append(prefix) } else { sorts = false }
            } else if rest >= 1, word.equalsIgnoringCase(text: "get") {
                outputs.append(Source(request[index + 1]))
            } else if rest >= 1, word.equalsIgnoringCase(text: "store") {
                return nil
            } else {
                count = rest >= 2 && word.equalsIgnoringCase(text: "limit") ? 3 : 1
                for position in index..<index + count { order.append(request.copy(position)) }
            }
            index += count
        }
        prefixes += outputs.compactMap(\.prefix)
        guard !prefixes.isEmpty else { return nil }
        if !sorts { weight = .nothing }
    }

    /// Whether a single shard can serve it, whatever the elements are.
    package func staysOnOneShard(by rules: SpreadRules) -> Bool {
        prefixes.allSatisfy { prefix in
            let placement = rules.placement(ofKeysBeginning: prefix.span)
            if case .spread? = placement { return placement == rules.placement(of: key.span) }
            return placement == .home
        }
    }
}

extension Command {
    /// Whether it is `SORT` or `SORT_RO`.
    var isSort: Bool { behavior.reach == .anyKeys && categories.contains(.list) }
}
