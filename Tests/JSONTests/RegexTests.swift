import Expectations
import JSON
import Primitives
import Testing

@Suite("Regular expression filters") struct RegexTests {
    private func quoted(_ text: String) -> String {
        let bytes = Array(text.utf8)
        return String(decoding: JSONString.encode(bytes.span), as: UTF8.self)
    }

    private func select(
        _ path: String, in text: String, featureVersion: UInt16 = FeatureVersion.newest
    )
        throws(JSONError) -> (count: Int, work: Int)
    {
        let (bytes, pathBytes) = (Array(text.utf8), Array(path.utf8))
        var document = JSONDocument(bytes.span, meter: WorkMeter())
        let nodes = try document.select(
            JSONPath(parsing: pathBytes.span, featureVersion: featureVersion))
        return (nodes.count, document.meter.work)
    }

    private func match(_ pattern: String, _ subject: String) throws(JSONError) -> (
        count: Int, work: Int
    ) {
        try select("$[?(@ =~ \(quoted(pattern)))]", in: "[\(quoted(subject))]")
    }

    @Test(
        "a pattern matches the first string and not the second",
        arguments: [
            ("^a", "ann", "banana"), ("a$", "banana", "a\n"), ("n.n", "banana", "n\nn"),
            ("^.$", "😀", "ab"), ("^(ab|c|)d$", "d", "abcd"), ("^(?:ab)+c?$", "ababc", "aba"),
            ("^a{2,3}$", "aaa", "aaaa"), ("^a{2}b{2,}?$", "aabbb", "aab"), ("^(a*)*b{0}$", "", "b"),
            ("^[]a-c-]+$", "]b-", "d"), (#"^[^\d\s]$"#, "x", "٣"),
            (#"^\w+\W\S$"#, "é_1 x", "é-1 x"),
            (#"\bcat\B"#, "a cats", "écats"), (#"\Aa\.\*\z"#, "a.*", "ab*"),
            (#"\x41\u00e9\x{1F600}\t"#, "Aé😀\t", "aé😀\t"), ("\"", "say \"a\"", "\\"),
            ("(?i)^[a-c]Éς$", "BéΣ", "dÉς"), ("(?i:a)b|(?i)c(?-i)d", "Ab", "ABCD"),
            ("(?i)i", "I", "ı"), ("(?m)^b$", "a\nb\nc", "ab\n"), ("(?s)a.b", "a\nb", "ab"),
            ("(?P<x>a)(?<y>b)", "ab", "ba"),
        ])
    func matching(pattern: String, match accepted: String, other: String) throws {
        try expect(match(pattern, accepted).count, equals: 1)
        try expect(match(pattern, other).count, equals: 0)
    }

    @Test(
        "bad or unsupported syntax is refused, whatever the document holds",
        arguments: [
            ("(a", "expected ')'"), ("a)", "unmatched"), ("[a", "unexpected end"),
            ("\\", "unexpected end"), ("[b-a]", "bad range"), ("a{2,1}", "bad repetition"),
            ("a{", "expected a count"), ("a*+", "quantifier"), (#"\x{D800}"#, "character code"),
            ("(?=a)", "look-around"), (#"(a)\1"#, "backreferences"),
            (#"\p{L}"#, "Unicode properties"),
            ("[[:alpha:]]", "POSIX"), ("[a&&b]", "operations"), ("(?x)a", "flags"),
            (#"\<"#, "escape"),
            ("((){1000}){1000}", "exceeds"), (String(repeating: "(", count: 33), "32 levels"),
        ])
    func refusals(pattern: String, reason: String) {
        let error = #expect(throws: JSONError.self) {
            try select("$[?@ =~ \(quoted(pattern))]", in: "[]")
        }
        expect(error?.message.contains(reason), equals: true)
    }

    @Test("a pattern can come from the document, and only strings match") func operands() throws {
        let text = #"{"p":"^1","bad":"(","n":1,"l":["12","21",12,["1"],null]}"#
        for (pattern, count) in [("$.p", 1), ("$.n", 0), ("$.none", 0), ("'1'", 2)] {
            try expect(
                select("$.l[?(@ =~ \(pattern))]", in: text).count, equals: count, "\(pattern)")
        }
        for pattern in ["$.bad", "1", "/1/"] {
            #expect(throws: JSONError.self) { try select("$.l[?(@ =~ \(pattern))]", in: text) }
        }
    }

    @Test("the work is linear in the text, also where backtracking is exponential") func work()
        throws
    {
        let short = try match("^(a|aa)+(a*)*b", String(repeating: "a", count: 1000))
        let long = try match("^(a|aa)+(a*)*b", String(repeating: "a", count: 10_000))
        expect(long.work, above: 5 * short.work)
        expect(long.work, atMost: 10 * short.work)
    }

    @Test("below feature version 16, the operator is refused as before") func formerFeatureVersion()
    {
        let error = #expect(throws: JSONError.self) {
            try select("$[?(@ =~ 'a')]", in: "[]", featureVersion: FeatureVersion.json)
        }
        expect(
            error?.message,
            equals: "unsupported path at offset 6: Martlet has no regular expression filters")
    }
}
