import Expectations
import Primitives
import Testing

@testable import JSON

@Suite("Outlines of documents") struct OutlineTests {
    /// A document, and an outline that has followed its changes.
    private struct Subject {
        var random: RandomText
        var text: [UInt8]
        var outline: JSONOutline
        let runByteCount: Int
        private(set) var followedCount = 0

        init(seed: UInt64, runByteCount: Int) {
            var random = RandomText(generator: SeededGenerator(seed: seed))
            let text = Array("[\(random.object(depth: 3)),\(random.array(depth: 3))]".utf8)
            (self.random, self.text, self.runByteCount) = (random, text, runByteCount)
            outline = JSONOutline(text.span, runByteCount: runByteCount)
        }

        /// Applies one of the commands' operations to a few values.
        mutating func change() throws {
            let former = text
            var document = JSONDocument(former.span, outline: outline, meter: WorkMeter())
            let all = [JSONNode.root] + (try document.select(path("$..*")))
            var nodes = (0..<random.choice(of: [1, 1, 1, 2, 4, 12])).map { _ in
                random.choice(of: all)
            }
            let value = try parse(random.value(depth: random.generator.below(3)))
            var splices = JSONSplices()
            switch random.generator.below(former.count > 6000 ? 8 : 6) {
            case 0:
                let patch = try parse(random.object(depth: 2))
                let targets = try document.targets(
                    of: path(random.choice(of: ["$[0]", "$[*]", "$..n1"])))
                splices = try document.merge(patch, at: targets)
            case 1:
                let name = "n\(random.generator.below(40))"
                splices = try document.set(value, at: document.targets(of: path("$[*].\(name)")))
            case 2, 3, 4:
                if document.kind(of: nodes[0]) == .number { nodes[0] = .root }
                for node in nodes { try grow(node, by: value, in: &document, &splices) }
            default: splices = try document.remove(nodes.filter { $0 != .root }).0
            }
            guard !splices.isEmpty else { return }
            _ = try splices.resolve(byteCount: former.count, meter: &document.meter)
            for step in splices.steps(in: former.span) {
                text.replaceSubrange(step.range, with: step.text)
                let result = text
                let isCanonical = JSONScanner.isCanonical(result.span)
                try require(isCanonical)
                if outline.follow(replacementOf: step.range, in: result.span) {
                    followedCount += 1
                } else {
                    outline = JSONOutline(result.span, runByteCount: runByteCount)
                }
            }
        }

        private mutating func grow(
            _ node: JSONNode, by value: JSONValue, in document: inout JSONDocument,
            _ splices: inout JSONSplices
        ) throws {
            guard node.depth + value.depth < JSONLimits.depth else { return }
            let range = try document.range(of: node)
            switch document.kind(of: node) {
            case .string:
                let end = range.upperBound - 1
                splices.replace(end..<end, with: Array(random.string().utf8.dropFirst().dropLast()))
            case .array:
                let index = random.generator.below(try document.childCount(of: node) + 1)
                _ = try document.insert(
                    JSONDocument.Insertion([value]), into: node, at: index, &splices)
            default: splices.replace(range, with: value.text)
            }
        }

        private func path(_ text: String) throws -> JSONPath {
            let bytes = Array(text.utf8)
            return try JSONPath(parsing: bytes.span, featureVersion: FeatureVersion.newest)
        }

        private func parse(_ text: String) throws -> JSONValue {
            let bytes = Array(text.utf8)
            return try JSONValue(parsing: bytes.span)
        }
    }

    /// What navigation finds within a node.
    private func explore(_ node: JSONNode, _ document: inout JSONDocument, into found: inout [Int])
        throws
    {
        let (range, kind) = (try document.range(of: node), document.kind(of: node))
        found.append(range.upperBound)
        if kind == .string { found.append(try document.byteCount(ofStringAt: range)) }
        guard kind == .array || kind == .object else { return }
        found.append(try document.childCount(of: node))
        let absent = Array(#""absent""#.utf8)
        if kind == .object { found.append(try document.member(absent.span, of: node)?.start ?? -1) }
        for (index, child) in try document.children(of: node).enumerated() {
            let name = kind == .object ? try document.copy(child.nameRange) : []
            let again =
                kind == .object
                ? try document.member(name.span, of: node) : try document.element(index, of: node)
            found.append(again?.start ?? -1)
            try explore(child, &document, into: &found)
        }
    }

    private func survey(_ text: [UInt8], _ outline: JSONOutline?) throws -> [Int] {
        var (document, found) = (
            JSONDocument(text.span, outline: outline, meter: WorkMeter()), [Int]()
        )
        try explore(.root, &document, into: &found)
        return found + [document.meter.work]
    }

    @Test(
        "an outline that follows changes gives the results and the work of scans",
        arguments: [4, 24, 100], 0..<4 as Range<UInt64>)
    func changes(runByteCount: Int, seed: UInt64) throws {
        var subject = Subject(seed: seed, runByteCount: runByteCount)
        for _ in 0..<150 {
            do { try subject.change() } catch let error as JSONError where error == .tooDeep {
                continue
            }
            let text = subject.text
            let fresh = JSONOutline(text.span, runByteCount: runByteCount)
            let shapes = [subject.outline, fresh].map {
                $0.branches.map { [$0.start, $0.end, $0.depth, $0.count] }
            }
            try require(shapes[0] == shapes[1])
            try require(try survey(text, subject.outline) == survey(text, nil))
        }
        expect(subject.followedCount, above: 50)
    }

    @Test("runs keep their size while one place grows and others shrink", arguments: [0, 500, -1])
    func runSizes(position: Int) throws {
        var text = Array(("[" + String(repeating: "1,", count: 999) + "1]").utf8)
        let outline = JSONOutline(text.span, runByteCount: 64)
        func replace(_ range: Range<Int>, with bytes: String) throws {
            text.replaceSubrange(range, with: bytes.utf8)
            let result = text
            let isKept = outline.follow(replacementOf: range, in: result.span)
            let runs = outline.branches[0].runs
            try require(isKept && runs.count <= text.count / 32 + 2)
            try require(zip(runs, runs.dropFirst()).allSatisfy { $1.offset - $0.offset <= 128 })
        }
        for _ in 0..<1000 {
            let offset = position < 0 ? text.count - 2 : 1 + 2 * position
            try replace(offset..<offset, with: "2,")
        }
        var generator = SeededGenerator(seed: 1)
        while text.count > 200 {
            let offset = 1 + 2 * generator.below(text.count / 2 - 1)
            try replace(offset..<offset + 2, with: "")
        }
    }

    @Test("a change that would renew a large branch gives the outline up") func renewal() {
        var text = Array("[[\(String(repeating: "1,", count: 200_000))1],[2]]".utf8)
        let (outline, end) = (JSONOutline(text.span), text.count - 2)
        text.replaceSubrange(end - 4..<end, with: ",3],[2,3".utf8)
        let isKept = outline.follow(replacementOf: end - 4..<end, in: text.span)
        expect(!isKept)
    }

    @Test("most runs of an object are ruled out for a name") func filters() {
        let members = (0..<5000).map { #""f\#($0)":"vvvvvvvvvvvvvvvvvvvvvvvv""# }
        let text = Array("{\(members.joined(separator: ","))}".utf8)
        let runs = JSONOutline(text.span).branches[0].runs
        var candidateCount = 0
        for number in 5000..<5200 {
            let name = Array(#""f\#(number)""#.utf8)
            let bits = OutlineBranch.NameBits(name.span, name.indices)
            candidateCount += runs.count { $0.mayContain(bits) }
        }
        expect(candidateCount, below: 200 * runs.count / 20)
    }
}
