package import Primitives

/// A random `FT.SEARCH`, the reads of all keys that it can find, and a model that derives its reply from theirs.
///
/// The model shares no code with the query parser or the index.
package struct DrawnSearch {
    /// One of two indexes with the same fields: the tags `t` and the number `n`. `FT.ALTER` adds `u`, which is `t` with its case.
    package struct Index: Sendable {
        static let ofHashes = Index(name: "hashes", isJSON: false, prefixes: ["x:", "y:"])
        static let ofDocuments = Index(name: "documents", isJSON: true, prefixes: ["x:"])
        package static let all = [ofHashes, ofDocuments]

        package let name: String
        let isJSON: Bool
        let prefixes: [String]

        package var creation: String {
            "FT.CREATE \(name) ON \(isJSON ? "JSON" : "HASH") PREFIX \(prefixes.count) "
                + "\(prefixes.joined(separator: " ")) SCHEMA \(identifier("t")) AS t TAG INDEXMISSING "
                + "\(identifier("n")) AS n NUMERIC"
        }

        var alteration: String {
            "FT.ALTER \(name) SCHEMA ADD \(identifier("t")) AS u TAG CASESENSITIVE"
        }

        var keys: [String] {
            DrawnSearch.keys.filter { key in prefixes.contains { key.hasPrefix($0) } }
        }

        func identifier(_ field: String) -> String { isJSON ? "$.\(field)" : field }
    }

    private struct Row {
        let key: String
        /// `nil` without the field.
        let tags: [String]?
        let number: Int?
    }

    private struct Condition {
        let text: String
        let matches: (Row) -> Bool
    }

    /// Sorted. No index covers `z:`.
    static let keys = (0..<8).map { "x:\($0)" } + (0..<3).map { "y:\($0)" } + ["z:0", "z:1"]
    static let tags = ["red", "Red", "green", "grey", "blue"]
    static let numberCount = 8

    package let index: Index
    private var condition = Condition(text: "*") { _ in true }
    /// 1 or -1 for `SORTBY n`; 0 without it.
    private var direction = 0
    private var page = 0..<100

    /// Finds all keys of the index.
    package init(allOf index: Index) { self.index = index }

    package init(of index: Index, _ random: inout SeededGenerator) {
        self.index = index
        if random.chance(percent: 85) { condition = Self.condition(depth: 2, &random) }
        direction = random.number(in: -1...1)
        if random.chance(percent: 25) { page = random.below(3)..<2 + random.below(4) }
    }

    package var search: [String] {
        let order = direction == 0 ? [] : ["SORTBY", "n", direction > 0 ? "ASC" : "DESC"]
        let limit = ["LIMIT", "\(page.lowerBound)", "\(page.count)"]
        return ["FT.SEARCH", index.name, condition.text, "NOCONTENT", "DIALECT", "2"] + order
            + limit
    }

    /// They must run atomically, and in this order.
    package var commands: [[String]] {
        let read = index.isJSON ? "JSON.GET" : "HGET"
        let reads: [[String]] = index.keys.flatMap { key -> [[String]] in
            [
                ["TYPE", key], [read, key, index.identifier("t")],
                [read, key, index.identifier("n")],
            ]
        }
        return [["FT._LIST"], search] + reads
    }

    /// What is wrong with the replies to ``commands``.
    package func fault(in replies: [Reply]) -> String? {
        let rows = self.rows(in: Array(replies.dropFirst(2)))
        let found = replies[1]
        if case .error(let text) = found {
            let isListed = replies[0].words.contains(index.name)
            let expected = isListed ? "ERR Unknown field" : "No such index"
            let mayFail = !isListed || condition.text.contains("u")
            if mayFail, text.starts(with: expected.utf8) { return nil }
        }
        let matches = rows.filter(condition.matches).sorted(by: precedes)
        let shown = matches.dropFirst(page.lowerBound).prefix(page.count)
        let keys: [Reply] = shown.map { .bulk(Array($0.key.utf8)) }
        let expected = Reply.array([.integer(Int64(matches.count))] + keys)
        guard found != expected else { return nil }
        return
            "\(search.joined(separator: " ")) gave \(found), but a scan gives \(expected) of \(rows)"
    }

    // MARK: Model

    /// The keys that have the index's type, and no value that it can't index.
    private func rows(in replies: [Reply]) -> [Row] {
        let type = Reply.simple(Array((index.isJSON ? "ReJSON-RL" : "hash").utf8))
        var rows: [Row] = []
        for (position, key) in index.keys.enumerated() where replies[3 * position] == type {
            let text = Self.values(replies[3 * position + 2])?.first
            let number = text.flatMap { Int($0) }
            guard text == nil || number != nil else { continue }
            rows.append(Row(key: key, tags: Self.values(replies[3 * position + 1]), number: number))
        }
        return rows
    }

    /// The values in a hash's field, or in the matches of a path.
    private static func values(_ reply: Reply) -> [String]? {
        guard let text = reply.words.first, text != "[]" else { return nil }
        return text.split { "[],\"".contains($0) }.map(String.init)
    }

    private func precedes(_ left: Row, _ right: Row) -> Bool {
        guard direction != 0, left.number != right.number else { return left.key < right.key }
        guard let one = left.number, let other = right.number else { return right.number == nil }
        return direction * one < direction * other
    }

    private static func condition(depth: Int, _ random: inout SeededGenerator) -> Condition {
        guard depth > 0, random.chance(percent: 50) else { return comparison(&random) }
        let left = condition(depth: depth - 1, &random)
        let right = condition(depth: depth - 1, &random)
        switch random.below(3) {
        case 0: return Condition(text: "-(\(left.text))") { !left.matches($0) }
        case 1:
            return Condition(text: "(\(left.text) | \(right.text))") {
                left.matches($0) || right.matches($0)
            }
        default:
            return Condition(text: "(\(left.text) \(right.text))") {
                left.matches($0) && right.matches($0)
            }
        }
    }

    private static func comparison(_ random: inout SeededGenerator) -> Condition {
        func anyTag(_ text: String, _ matches: @escaping (String) -> Bool) -> Condition {
            Condition(text: text) { $0.tags?.contains(where: matches) ?? false }
        }
        let (tag, other) = (random.choice(of: tags), random.choice(of: tags))
        let (low, high) = (random.below(numberCount), random.below(2 * numberCount))
        switch random.below(10) {
        case 0: return Condition(text: "ismissing(@t)") { $0.tags == nil }
        case 1: return anyTag("@u:{\(tag)}") { $0 == tag }
        case 2: return anyTag("@t:{gre*}") { $0.hasPrefix("gre") }
        case 3...5:
            let wanted = [tag.lowercased(), other.lowercased()]
            return anyTag("@t:{\(tag) | \(other)}") { wanted.contains($0.lowercased()) }
        case 6, 7:
            return Condition(text: "@n:[\(low) \(high)]") { row in
                row.number.map { low <= $0 && $0 <= high } ?? false
            }
        default:
            return Condition(text: "@n:[(\(low) +inf]") { row in
                row.number.map { low < $0 } ?? false
            }
        }
    }
}
