import Expectations
import Primitives
import Testing

@testable import JSON

@Suite("JSON navigation") struct NavigationTests {
    /// The ranges of a container's children with their names, found byte by byte.
    private func children(at start: Int, of text: [UInt8]) -> [Range<Int>] {
        var (found, childStart): ([Range<Int>], Int) = ([], start + 1)
        var (offset, depth, isInString) = (start + 1, 0, false)
        while depth >= 0 {
            switch (Unicode.Scalar(text[offset]), isInString) {
            case ("\\", true): offset += 1
            case ("\"", _): isInString.toggle()
            case ("[", false), ("{", false): depth += 1
            case ("]", false), ("}", false): depth -= 1
            case (",", false) where depth == 0:
                found.append(childStart..<offset)
                childStart = offset + 1
            default: break
            }
            offset += 1
        }
        return offset == start + 2 ? [] : found + [childStart..<offset - 1]
    }

    private func check(_ node: JSONNode, of text: [UInt8], _ document: inout JSONDocument) throws {
        guard text[node.start].opensContainer else { return }
        let expected = children(at: node.start, of: text)
        for (index, range) in expected.enumerated() {
            var found: [JSONNode?] = []
            if text[node.start] == ASCII.openBrace {
                let name = Array(text[range.lowerBound..<text.span.stringEnd(at: range.lowerBound)])
                found = [try document.member(name.span, of: node)]
            } else {
                for index in [index, index - expected.count] {
                    found.append(try document.element(index, of: node))
                }
            }
            try require(found.allSatisfy { $0?.memberStart == range.lowerBound })
            let child = try require(found[0])
            let end = try document.range(of: child).upperBound
            try require(end == range.upperBound && text.span.valueEnd(at: child.start) == end)
            try check(child, of: text, &document)
        }
        let (count, past) = (
            try document.childCount(of: node), try document.element(expected.count, of: node)
        )
        try require(count == expected.count && past == nil)
    }

    @Test("children are found as byte by byte, at every alignment", arguments: 0..<64)
    func navigation(padding: Int) throws {
        var random = RandomText(generator: SeededGenerator(seed: 1))
        for _ in 0..<6 {
            let first = "\"\(String(repeating: "x", count: padding))\""
            let text = Array("[\(first),\(random.object(depth: 3)),\(random.array(depth: 2))]".utf8)
            var document = JSONDocument(text.span, meter: WorkMeter())
            try check(.root, of: text, &document)
        }
    }

    @Test("a string's size is that of its contents") func sizes() {
        var random = RandomText(generator: SeededGenerator(seed: 2))
        for _ in 0..<2000 {
            let text = Array(random.string().utf8)
            let (byteCount, contents) = (
                JSONString.byteCount(of: text.span), JSONString.decode(text.span)
            )
            expect(byteCount, equals: contents.count)
        }
    }

    @Test("a merge by splices equals the rebuilt value", arguments: 0..<4 as Range<UInt64>)
    func merges(seed: UInt64) throws {
        var random = RandomText(generator: SeededGenerator(seed: seed))
        for _ in 0..<400 {
            let (text, patch) = (
                Array(random.object(depth: 3).utf8), Array(random.object(depth: 2).utf8)
            )
            var document = JSONDocument(text.span, meter: WorkMeter())
            var expected: [UInt8] = []
            try MergePatch.apply(patch.span, to: text.span, into: &expected, meter: &document.meter)
            var splices = try document.merge(
                JSONValue(parsing: patch.span), at: document.targets(of: .legacyRoot))
            let byteCount = try splices.resolve(byteCount: text.count, meter: &document.meter)
            var result = text
            for step in splices.steps(in: text.span) {
                result.replaceSubrange(step.range, with: step.text)
            }
            try require(!splices.isEmpty && result == expected && byteCount == expected.count)
        }
    }
}
