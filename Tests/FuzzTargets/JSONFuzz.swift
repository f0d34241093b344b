import JSON
import Primitives

/// Input: a path, a line feed, and a JSON text.
enum JSONFuzz {
    static func run(_ input: inout FuzzInput) throws(Finding) {
        let bytes = input.rest()
        let pathText = Array(bytes.prefix { $0 != 0x0A })
        let text = Array(bytes.dropFirst(pathText.count + 1))
        let path = try? JSONPath(parsing: pathText.span, featureVersion: FeatureVersion.newest)
        guard let value = try? JSONValue(parsing: text.span) else { return }
        var results = [value.text]
        if let path, !path.isRoot { results += (try? changes(of: value, at: path)) ?? [] }
        for result in results {
            try expect(
                JSONScanner.isCanonical(result.span), "text that is not canonical: \(result)")
        }
    }

    private static func changes(of value: JSONValue, at path: JSONPath) throws(JSONError)
        -> [[UInt8]]
    {
        let text = value.text
        // Keeps each run short.
        var document = JSONDocument(text.span, meter: WorkMeter(pauseLimit: 4 << 20))
        let (nodes, targets) = (try document.select(path), try document.targets(of: path))
        var results: [[UInt8]] = []
        for var splices in [
            try document.remove(nodes).0, try document.clear(nodes).0,
            try document.set(value, at: targets), try document.merge(value, at: targets),
        ] {
            _ = try splices.resolve(byteCount: text.count, meter: &document.meter)
            results.append(splices.apply(to: text.span))
        }
        return results
    }

    static var seeds: [[UInt8]] {
        let text = #"{"a": [1, -2.5e3, {"b": null}], "b": {"c": "\u00e9\n", "c": true}}"#
        let paths = [
            "$..*", "a[-1].new", "$.a[2,0:2]", "$..[?(@.b == null || @ < $.a[0])]",
            #"$..[?(@.c != 1 && @ =~ "(?i)^[^a-c\\d]{1,2}(x|\\b.*)$" || @ =~ $.b.c)]"#,
        ]
        return paths.map {
            Array("\($0)\n\(text)".utf8)
        }
    }
}
