import Expectations
import Primitives
import Search
import Testing

@Suite("Index definitions") struct DefinitionTests {
    @Test("options and fields are read in any case") func parsing() throws {
        let line = "i on json prefix 2 a: b: NOHL schema $.t as t tag sortable $.n numeric"
        let definition = try IndexDefinition(
            words: words(line), featureVersion: FeatureVersion.newest)
        expect(definition.isJSON && definition.prefixes == words("a: b:"))
        expect(definition.fields.map(\.name), equals: words("t $.n"))
        expect(definition.fields.map(\.kind), equals: [.tag, .numeric])
        expect(definition.fields.map(\.flags), equals: [[.sortable], []])
        expectNil(definition.fields[0].separator)
    }

    @Test("the default is all hashes, with commas between tags") func defaults() throws {
        let definition = try IndexDefinition(
            words: words("i SCHEMA t TAG"), featureVersion: FeatureVersion.newest)
        expect(!definition.isJSON && definition.prefixes == [[]])
        expect(definition.fields[0].separator, equals: UInt8(ascii: ","))
    }

    @Test(
        "a bad definition is refused with its reason",
        arguments: [
            ("i ON HASH", "no SCHEMA"), ("i SCHEMA", "missing argument"),
            ("i ON SET SCHEMA t TAG", "HASH or JSON"), ("i SCHEMA t", "a field with a type"),
            ("i SCHEMA t TAG u AS t TAG", "Duplicate field"),
            ("i SCHEMA t TAG SEPARATOR ab", "single character"),
            ("i PREFIX 9 a SCHEMA t TAG", "fewer follow"),
            ("i ON JSON SCHEMA $[ TAG", "field '$['"),
            ("i FILTER x SCHEMA t TAG", "does not support"),
            ("i X SCHEMA t TAG", "unknown argument"),
        ])
    func refusals(line: String, message: String) {
        expect(
            refusal {
                try IndexDefinition(words: words(line), featureVersion: FeatureVersion.newest)
            }.contains(
                message))
    }

    @Test("fields are counted before a path is parsed") func earlyCount() {
        let line = words(
            "i ON JSON SCHEMA" + String(repeating: " $[ TAG", count: SearchLimits.fieldCount + 1))
        for (featureVersion, reason) in [
            (FeatureVersion.newest, "1024 fields"), (FeatureVersion.search, "invalid path"),
        ] {
            expect(
                refusal { try IndexDefinition(words: line, featureVersion: featureVersion) }
                    .contains(reason))
        }
    }

    @Test("fields, prefixes and bytes are limited", arguments: [0, 1]) func limits(excess: Int) {
        let prefixCount = SearchLimits.prefixCount + excess
        let fields = (0..<SearchLimits.fieldCount + excess).map { " f\($0) TAG" }.joined()
        let name = String(repeating: "i", count: SearchLimits.definitionByteCount - 26 + excess)
        for line in [
            "i SCHEMA" + fields, name + " SCHEMA t TAG",
            "i PREFIX \(prefixCount)\(String(repeating: " p", count: prefixCount)) SCHEMA t TAG",
        ] {
            let isAccepted =
                refusal {
                    try IndexDefinition(words: words(line), featureVersion: FeatureVersion.newest)
                }
                == "accepted"
            expect(isAccepted, equals: (excess == 0), "\(line.suffix(30))")
        }
    }

    @Test("FT.ALTER adds fields, and can't change the last one") func altering() throws {
        let definition = try IndexDefinition(
            words: words("i SCHEMA t TAG"), featureVersion: FeatureVersion.newest)
        let altered = try definition.altered(
            by: words("SKIPINITIALSCAN SCHEMA ADD n NUMERIC"), featureVersion: FeatureVersion.newest
        )
        expect(altered.words, equals: words("i SCHEMA t TAG n NUMERIC"))
        for added in ["t NUMERIC", "SORTABLE AS x TAG", "NOINDEX TAG"] {
            expect(
                refusal {
                    try definition.altered(
                        by: words("SCHEMA ADD \(added)"), featureVersion: FeatureVersion.newest)
                },
                differsFrom: "accepted")
        }
    }

    @Test("the stored bytes never change") func golden() throws {
        let index = CatalogEntry.index(
            try IndexDefinition(
                words: words("i SCHEMA t TAG"), featureVersion: FeatureVersion.newest))
        let alias = CatalogEntry.alias(name: [0x61], index: [0x69])
        for (entry, expected) in [
            (index, "01" + "0100000069" + "06000000534348454d41" + "0100000074" + "03000000544147"),
            (alias, "02" + "0100000061" + "0100000069"),
        ] {
            let bytes = entry.bytes
            expect(bytes.map { hexadecimal(UInt64($0), digitCount: 2) }.joined(), equals: expected)
            let decoded = CatalogEntry(bytes.span)
            expect(decoded?.bytes, equals: bytes)
            for count in bytes.indices {
                let truncated = CatalogEntry(bytes.span.extracting(first: count))
                expectNil(truncated)
            }
        }
    }
}
