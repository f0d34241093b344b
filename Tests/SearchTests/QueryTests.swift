import Expectations
import Primitives
@testable import Search
import Testing

@Suite("Queries") struct QueryTests {
    @Test(
        "tags match whole values, with escapes and wildcards",
        arguments: [
            ("*", "abcd"), ("", ""), ("@t:{red}", "a"), ("@t:{ BLUE | green }", "ab"),
            ("@t:{re}", ""), ("@t:{ärger}", "c"), (#"@t:{me\@x\.org}"#, "c"),
            (#"@t:{two\ words}"#, "c"), ("@t:{two words}", "c"), (#"@t:{a\|b}"#, "c"),
            ("@t:{a|b}", ""), (#"@t:{"a|b"}"#, "c"), (#"@t:{star\*}"#, "c"), (#"@t:{sta\*}"#, ""),
            ("@t:{gr*}", "b"), ("@t:{*ue}", "a"), ("@t:{*re*}", "ab"), ("@t:{w'?rger'}", "c"),
            ("@t:{w'g*e?'}", "b"), ("@c:{Up}", "a"), ("@c:{up}", ""), ("@c:{x,y}", "a"),
            (#"@c:{""}"#, "b"), ("ismissing(@t)", "d"),
        ])
    func tags(query: String, keys: String) throws {
        try expect(Catalog.find(query, "DIALECT 2"), equals: keys)
    }

    @Test(
        "numbers and points match their bounds",
        arguments: [
            ("@n:[1 2]", "ab"), ("@n:[(1 2]", "b"), ("@n:[1 (2]", "a"), ("@n:[2 1]", ""),
            ("@n:[-inf +inf]", "abcd"), ("@n:[0 (inf]", "ab"), ("@n:[(inf inf]", ""),
            ("@n:[-5e-1]", "c"), ("@n==2", "b"), ("@n!=2", "acd"), ("@n>1", "bd"), ("@n>=1", "abd"),
            ("@n<1", "c"), ("@n<=1", "ac"), ("@g:[10 50 100 km]", "a"), ("@g:[10 50 100 mi]", "ab"),
        ])
    func numbers(query: String, keys: String) throws {
        try expect(Catalog.find(query, "DIALECT 2"), equals: keys)
    }

    @Test(
        "the dialects differ in the precedence of | and -",
        arguments: [
            ("@n:[1 1] @t:{red} | @t:{green}", "a", "ab"),
            ("@t:{green} | @t:{red} @n:[1 1]", "a", "ab"), ("-@t:{red} @n:[1 2]", "bcd", "b"),
            ("-@t:{red} | @t:{green}", "cd", "bcd"), ("(-@t:{red}) @n:[1 2]", "b", "b"),
            ("@n:[1 2] ~@t:{red}", "ab", "ab"),
        ])
    func precedence(query: String, first: String, second: String) throws {
        try expect(Catalog.find(query), equals: first)
        try expect(Catalog.find(query, "DIALECT 2"), equals: second)
    }

    @Test(
        "in dialect 1, a negation ends at the next - or ~, and an optional part at the next ~",
        arguments: [
            ("@n:[-inf inf] -@t:{red} -@t:{green}", "cd", "bcd"),
            ("-@t:{red} -@t:{green} -@n:[-1 0]", "d", "bcd"),
            ("-@t:{red} @n:[1 1] -@t:{green}", "cd", "bcd"),
            ("-@t:{red} -@t:{green} @n:[9 9]", "bcd", "bcd"),
            ("@t:{red} | -@t:{green} -@n:[1 1]", "cd", "acd"),
            ("-@t:{red} ~@n:[1 2] ~@n:[1 1] @t:{none}", "bcd", "bcd"),
            ("-@t:{red} | -@n:[1 2] -@t:{green}", "", ""),
            ("~@t:{red} -@t:{green}", "abcd", "abcd"),
            ("-(@t:{red} -@t:{green})", "bcd", "bcd"),
        ])
    func negations(query: String, keys: String, formerKeys: String) throws {
        try expect(Catalog.find(query), equals: keys)
        try expect(Catalog.find(query, featureVersion: FeatureVersion.search), equals: formerKeys)
    }

    @Test(
        "AND and && between conditions mean the same as a space",
        arguments: [" AND ", " and ", " && ", "&&", " & "], ["DIALECT 1", "DIALECT 2"])
    func conjunctions(joint: String, dialect: String) throws {
        for parts in [
            ["@t:{red}", "@n:[1 2]"], ["@n>0", "@n<2"], ["-@t:{red}", "-@t:{green}"],
            ["-@t:{red}", "(@n:[1 2])"], ["@t:{green} | @t:{red}", "@n:[1 1]"],
        ] {
            let query = parts.joined(separator: joint)
            let expected = try Catalog.find(parts.joined(separator: " "), dialect)
            try expect(Catalog.find(query, dialect), equals: expected, "\(query)")
            let former = refusal {
                try Catalog.request(query, dialect, featureVersion: FeatureVersion.search)
            }
            expect(former, differsFrom: "accepted")
        }
    }

    @Test(
        "escapes and parameters in tags are resolved as in Redis",
        arguments: [
            ("@t:{$p}", #"me\@x\.org"#, "c", ""), ("@t:{$p*}", #"me\@x"#, "c", ""),
            ("@t:{*$p}", #"x\.org"#, "c", ""), ("@t:{$p}", #"star\*"#, "c", ""),
            ("@c:{$p}", #"C:\dir"#, "d", "d"), ("@c:{$p}", #"C\:\\dir"#, "d", ""),
            (#"@c:{"C:\dir"}"#, "x", "d", ""), (#"@t:{*"x.org"}"#, "x", "c", ""),
            ("@t:{*'s}", "x", "", ""),
            ("@t:{w'$p'}", "g*e?", "b", ""), ("@t:{w'$1*'}", "x", "", ""),
        ])
    func escapes(query: String, value: String, keys: String, formerKeys: String) throws {
        let options = "PARAMS 2 p \(value) DIALECT 2"
        try expect(Catalog.find(query, options), equals: keys)
        try expect(
            Catalog.find(query, options, featureVersion: FeatureVersion.search), equals: formerKeys)
    }

    @Test(
        "a parameter is a value, never syntax",
        arguments: [
            ("@t:{$p}", "a|b", "c"), ("@t:{$p}", "gr*", ""), ("@t:{$p*}", "gr", "b"),
            ("@n:[($p +inf]", "1", "bd"), ("@n:[-$p 1]", "0.5", "ac"),
        ])
    func parameters(query: String, value: String, keys: String) throws {
        try expect(Catalog.find(query, "PARAMS 2 p \(value) DIALECT 2"), equals: keys)
    }

    @Test(
        "options narrow the query",
        arguments: [
            ("FILTER n (1 2", "b"), ("GEOFILTER g 10 51 1 m", "b"), ("INKEYS 3 d x a", "ad"),
        ])
    func filters(options: String, keys: String) throws {
        try expect(Catalog.find("*", options), equals: keys)
    }

    @Test(
        "what needs text or vectors is refused as such, and so is bad syntax",
        arguments: [
            ("hello", "", "needs full-text search"), ("@body:hello", "", "needs full-text search"),
            ("@t:{red} | -hello", "", "needs full-text search"),
            ("*", "WITHSCORES", "needs full-text search"),
            ("*", "HIGHLIGHT", "needs full-text search"),
            ("*=>[KNN 3 @v $p AS score]", "SORTBY score DIALECT 2", "needs vector search"),
            ("@v:[VECTOR_RANGE 1 $p]", "DIALECT 2", "needs vector search"),
            ("@x:{a}", "", "Unknown field at offset 0"), ("@hidden:{a}", "", "NOINDEX"),
            ("ismissing(@n)", "", "INDEXMISSING"), (#"@t:{""}"#, "", "INDEXEMPTY"),
            ("@t:{red", "", "Syntax error at offset 7"), ("@t:{}", "", "expected a tag"),
            ("@n:[1 nan]", "", "expected a number"), ("@t:{a})", "", "unmatched"),
            ("@g:[0 90 1 km]", "", "invalid longitude"),
            ("@t:{$p}", "DIALECT 2", "No such parameter"),
            ("*", "PARAMS 4 p 1 p 2", "Duplicate parameter"), ("*", "SORTBY x", "not loaded"),
            ("*", "SORTBY g", "no order"), ("*", "LIMIT 0 1000001", "LIMIT needs"),
            ("*", "LIMIT -1 1", "LIMIT needs"), ("*", "DIALECT 5", "DIALECT needs"),
            ("@t:{a} OR @t:{b}", "", "the operators are"),
            ("@t:{a} NOT @t:{b}", "", "the operators are"),
            ("@t:{a} and*", "", "needs full-text search"),
            ("@t:{a} AND", "", "expected a condition"),
            ("@t:{a} || @t:{b}", "", "expected a condition"),
            ("@t:{two $p}", "PARAMS 2 p words", "a whole tag"),
            ("*", "RETURN 2 a", "fewer follow"), ("*", "NOTHING", "Unknown argument"),
        ])
    func refusals(query: String, options: String, message: String) {
        expect(refusal { try Catalog.request(query, options) }.contains(message))
    }

    @Test("nesting is limited", arguments: [("(", ")"), ("-", "")])
    func depth(opening: String, closing: String) {
        func outcome(_ count: Int) -> String {
            let text =
                String(repeating: opening, count: count) + "*"
                + String(repeating: closing, count: count)
            return refusal { try Catalog.request(text, "DIALECT 2") }
        }
        expect(outcome(SearchLimits.queryDepth - 1), equals: "accepted")
        expect(outcome(SearchLimits.queryDepth).contains("nested"))
    }

    /// The parser would stop at the unknown field.
    @Test("limits are checked before any condition is parsed") func earlyRefusal() {
        let large = "PARAMS 2 p \(String(repeating: "x", count: 1 << 16))"
        for (ending, options, reason) in [
            (String(repeating: "(", count: 256), "", "nested"),
            (String(repeating: "- ", count: 256) + "@t:{a}", "", "nested"),
            (String(repeating: "-@n>1|", count: 256) + "*", "", "nested"),
            ("@t:{" + String(repeating: "a|", count: 1 << 19) + "a}", "", "too expensive"),
            (String(repeating: "~(", count: 128), "", "nested"),
            (String(repeating: "@t:{$p} ", count: 256), large, "exceeds"),
        ] {
            let query = "@unknown:{a} " + ending
            expect(refusal { try Catalog.request(query, options) }.contains(reason), "\(reason)")
            let former = refusal {
                try Catalog.request(query, options, featureVersion: FeatureVersion.search)
            }
            expect(former.contains("Unknown field"))
        }
    }

    @Test(
        "parentheses and signs within a condition are not nesting",
        arguments: [
            "@t:{((a}", #"@t:{a | "}(("}"#, "@t:{w'}(('}", #"@t:{\}((}"#, "@n:[(1 (2]", "@n > -1",
            "ismissing(@t)",
        ])
    func notNested(condition: String) {
        let count = SearchLimits.queryDepth - 1
        let query =
            String(repeating: "(", count: count) + "\(condition) \(condition)"
            + String(repeating: ")", count: count)
        expect(refusal { try Catalog.request(query, "DIALECT 2") }, equals: "accepted")
    }

    @Test("the early check finds the same nesting as the parser", arguments: [1, 2])
    func exactNesting(dialect: Int) throws {
        var generator = SeededGenerator(seed: UInt64(dialect))
        func choice(_ all: String...) -> String { all[generator.below(all.count)] }
        func draw(_ depth: Int) -> String {
            switch depth > 0 ? generator.below(5) : 0 {
            case 0:
                choice(
                    "* ", "@n>=-1 ", "@n != -1 ", "@n<1&&~* ", "@n:[(1 (2]", "ismissing(@t)",
                    #"@t:{a\}( | "}("}"#, "@t:{**'(}", "@t:{*w'(}", "@t:{w'}('}")
            case 1: choice("-", "~") + draw(depth - 1)
            case 2: "(" + draw(depth - 1) + ")"
            default: draw(depth - 1) + choice("", "|", "&&", "AND ") + draw(depth - 1)
            }
        }
        let featureVersion = FeatureVersion.newest
        let definition = try IndexDefinition(
            words: words(Catalog.schema), featureVersion: featureVersion)
        for _ in 0..<1000 {
            let count = SearchLimits.queryDepth - 1 - generator.below(6)
            let core = draw(6)
            let text = Array(
                (String(repeating: "(", count: count) + core + String(repeating: ")", count: count))
                    .utf8)
            var parser = QueryParser(
                text, for: definition, dialect: dialect, parameters: try QueryParameters([]),
                featureVersion: featureVersion
            ) { _, _ in 0 }
            let early = refusal {
                try QueryPrecheck.checkStructure(of: text.span, dialect: dialect)
            }
            let exact = refusal { try parser.query() }
            expect(early, equals: exact, "\(core)")
        }
    }

    @Test(
        "tags that a search doesn't look up are not limited",
        arguments: ["-", "~", "* |", "@n!=1 |"])
    func unplannedTags(prefix: String) throws {
        let text = Array((prefix + "@t:{" + String(repeating: "a|", count: 1 << 19) + "a}").utf8)
        try QueryPrecheck.checkStructure(of: text.span, dialect: 2)
    }

    @Test("a query's size counts its parameters") func size() {
        let padded = String(repeating: " ", count: SearchLimits.queryByteCount - 7)
        expect(
            refusal { try Catalog.request("@t:{$p}" + padded, "PARAMS 2 p x") }.contains("exceeds"))
    }

    @Test("a label of RETURN is not checked as a path") func label() throws {
        let featureVersion = FeatureVersion.newest
        let definition = try IndexDefinition(
            words: words("i ON JSON SCHEMA $.t TAG"), featureVersion: featureVersion)
        let line = words("* RETURN 3 $.t AS $[?" + String(repeating: "(", count: 40))
        let request = try SearchRequest(
            words: line, for: definition, featureVersion: featureVersion
        ) { _, _ in 0 }
        expect(request.columns?.count, equals: 1)
    }

    @Test("repeating RETURN doesn't lift its limit") func columns() {
        let options = (0...3 * SearchLimits.fieldCount).map { "RETURN 1 f\($0)" }
        expect(
            refusal { try Catalog.request("*", options.joined(separator: " ")) }.contains(
                "RETURN may"))
    }
}
