import JSON
import Primitives
import Search

/// Input, in lines: the arguments of `FT.CREATE`, a query, the options of `FT.SEARCH`, and values to index.
///
/// A value is a document, or the text of every field of a hash.
enum SearchFuzz {
    static func run(_ input: inout FuzzInput) throws(Finding) {
        let lines = input.rest().split(separator: 0x0A, omittingEmptySubsequences: false).map {
            Array($0)
        }
        guard lines.count >= 3,
            let definition = try? IndexDefinition(
                words: FuzzSeeds.words(of: lines[0]), featureVersion: FeatureVersion.newest)
        else { return }
        let stored = CatalogEntry.index(definition).bytes
        let decoded = CatalogEntry(stored.span)
        try expect(decoded?.bytes == stored, "a stored definition can't be read")
        let options = lines[2].isEmpty ? [] : FuzzSeeds.words(of: lines[2])
        let request = try? SearchRequest(
            words: [lines[1]] + options, for: definition, featureVersion: FeatureVersion.newest
        ) {
            111_200 * ($0.latitude - $1.latitude).magnitude
        }
        guard let request else { return }
        var ranking = Ranking(page: request.page, isDescending: false)
        // Keeps each run short.
        var meter = WorkMeter(pauseLimit: 4 << 20)
        for value in lines.dropFirst(3) {
            guard let bytes = record(of: value, for: definition, meter: &meter) else { continue }
            let record = IndexRecord(bytes.span)
            try expect(record.key.isSame(as: value.span), "a record has another key")
            guard (try? request.query.matches(record, meter: &meter)) == true else { continue }
            ranking.add(value.span, hasValue: false, number: 0, text: Span())
        }
        let expectedCount = request.page.clamped(to: 0..<ranking.count).count
        let keys = ranking.keys()
        try expectEqual(keys.count, expectedCount, "the size of the page")
    }

    private static func record(
        of value: [UInt8], for definition: IndexDefinition, meter: inout WorkMeter
    ) -> [UInt8]? {
        var builder = RecordBuilder()
        builder.begin(key: value.span, due: .max)
        do {
            if definition.isJSON {
                let text = try JSONValue(parsing: value.span).text
                var document = JSONDocument(text.span, meter: meter)
                try builder.add(&document, of: definition.fields)
            } else {
                for field in definition.fields {
                    try builder.add(value.span, of: field, meter: &meter)
                }
            }
        } catch {
            return nil
        }
        return builder.bytes
    }

    static var seeds: [[UInt8]] {
        [
            #"""
            i PREFIX 1 a: SCHEMA t TAG SEPARATOR ; SORTABLE INDEXEMPTY n NUMERIC b TEXT WEIGHT 2
            @t:{a\ b | Ä* | *1 | w'?x*' | "" | $p} -@n:[(1 +inf] | @n>=$p
            PARAMS 2 p 1 SORTBY t DESC LIMIT 1 5 FILTER n -inf (9 DIALECT 2
            1
            A B;äx;
            """#,
            #"""
            i ON JSON SCHEMA $..t AS t TAG INDEXMISSING $.g AS g GEO $.v VECTOR FLAT 2 DIM 4
            (ismissing(@t) | @t:{true}) ~@t:{x} @g:[10 50 5 km]
            RETURN 3 $.t AS x GEOFILTER g 10 50 1 mi NOCONTENT
            {"t": ["x", 1, true, null], "g": "10,50"}
            {"g": ["10 50", 7]}
            """#,
        ].map { Array($0.utf8) }
    }
}
