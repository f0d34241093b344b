import Expectations
import JSON
import Primitives
import Testing

func canonical(_ text: String) throws(JSONError) -> String {
    let bytes = Array(text.utf8)
    return String(decoding: try JSONValue(parsing: bytes.span).text, as: UTF8.self)
}

@Suite("JSON scanner") struct ScannerTests {
    @Test(
        "text becomes canonical",
        arguments: [
            (" [ 1.50 ,\n-0 , { } ] ", "[1.50,-0,{}]"),
            (#""\u00e9\/\u0022\u000A\u001F\ud83d\ude00""#, #""é/\"\n\u001f😀""#),
            (#"{"a":1,"b":{"c":1,"c":2},"\u0061":[3]}"#, #"{"a":[3],"b":{"c":2}}"#),
        ])
    func rewrites(text: String, expected: String) throws {
        try expect(canonical(text), equals: expected)
        let bytes = Array(expected.utf8)
        let isCanonical = JSONScanner.isCanonical(bytes.span)
        expect(isCanonical)
    }

    @Test(
        "an error names its offset",
        arguments: [
            ("", 0), ("[1,]", 3), ("01", 1), ("1.", 2), ("-", 1), ("[1e999]", 1), ("{1:2}", 1),
            (#"{"a" 1}"#, 5), (#""\ud800""#, 1), (#""\x""#, 1), ("\"a\n\"", 2), ("\"ab", 3),
            ("nul", 0), (String(repeating: "[", count: 129), 128),
        ])
    func errors(text: String, offset: Int) {
        let error = #expect(throws: JSONError.self) { try canonical(text) }
        expect(error?.message.hasPrefix("invalid JSON at offset \(offset):"), equals: true)
    }

    @Test("a duplicate is found among any number of names", arguments: [1, 63, 64, 65, 300])
    func duplicates(count: Int) throws {
        let members = (0..<count).map { "\"a long name \($0)\":\($0)" }.joined(separator: ",")
        for repeated in [0, count - 1] {
            let text = "{\(members),\"a long name \(repeated)\":\(repeated)}"
            try expect(canonical(text), equals: "{\(members)}")
        }
    }

    @Test("doubles are printed in their shortest form, and parse to themselves") func doubles() {
        let texts = [42, 0.00001, 1e-7, 1e16, -2.5e300].map {
            String(decoding: JSONNumber.double($0).text, as: UTF8.self)
        }
        expect(texts, equals: ["42.0", "0.00001", "1e-7", "1e16", "-2.5e300"])
        var generator = SeededGenerator(seed: 1)
        for _ in 0..<1000 {
            let value =
                Double(generator.next()) / Double(1 + generator.next() >> generator.below(64))
            let text = JSONNumber.double(value).text
            let parsed = JSONNumber(text.span)
            expect(parsed, equals: .double(value))
        }
    }
}
