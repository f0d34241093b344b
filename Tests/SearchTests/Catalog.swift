import JSON
import Primitives
import Search

/// A few hashes under one schema, for evaluating queries without a keyspace.
enum Catalog {
    static let schema = """
        i SCHEMA t TAG INDEXMISSING c TAG CASESENSITIVE SEPARATOR ; INDEXEMPTY n NUMERIC g GEO \
        hidden TAG NOINDEX body TEXT v VECTOR FLAT 2 DIM 4
        """

    private static let hashes: KeyValuePairs<String, [String: String]> = [
        "a": ["t": "Red, blue", "c": "Up;x,y", "n": "1", "g": "10,50"],
        "b": ["t": "green", "c": "", "n": "2", "g": "10,51"],
        "c": ["t": "me@x.org,two words,a|b,star*,ÄRGER", "n": "-0.5"],
        "d": ["c": #"C:\dir"#, "n": "inf"],
    ]

    static func request(
        _ query: String, _ options: String = "", featureVersion: UInt16 = FeatureVersion.newest
    )
        throws(SearchError)
        -> SearchRequest
    {
        try SearchRequest(
            words: [Array(query.utf8)] + words(options),
            for: try IndexDefinition(words: words(schema), featureVersion: featureVersion),
            featureVersion: featureVersion
        ) { 111_200 * ($0.latitude - $1.latitude).magnitude }
    }

    /// The keys that match, joined.
    static func find(
        _ query: String, _ options: String = "", featureVersion: UInt16 = FeatureVersion.newest
    )
        throws -> String
    {
        let (query, definition) = (
            try request(query, options, featureVersion: featureVersion).query,
            try IndexDefinition(words: words(schema), featureVersion: featureVersion)
        )
        var (builder, meter, found) = (RecordBuilder(), WorkMeter(), "")
        for (key, fields) in hashes {
            let name = Array(key.utf8)
            builder.begin(key: name.span, due: .max)
            for field in definition.fields {
                guard let text = fields[String(decoding: field.identifier, as: UTF8.self)] else {
                    try builder.add(nil, of: field, meter: &meter)
                    continue
                }
                let value = Array(text.utf8)
                try builder.add(value.span, of: field, meter: &meter)
            }
            let bytes = builder.bytes
            if try query.matches(IndexRecord(bytes.span), meter: &meter) { found += key }
        }
        return found
    }
}

func words(_ line: String) -> [[UInt8]] { line.utf8.split(separator: 0x20).map { Array($0) } }

/// The message of the ``SearchError`` that `body` throws.
func refusal(of body: () throws -> Any) -> String {
    do {
        _ = try body()
        return "accepted"
    } catch {
        return (error as? SearchError)?.message ?? "\(error)"
    }
}
