import JSON
import Primitives

/// What `FT.CREATE` has declared: the keys that an index covers, and their fields.
package final class IndexDefinition: Sendable {
    /// The arguments that made it, from the index's name on. They are what is stored.
    package let words: [[UInt8]]
    package let isJSON: Bool
    /// As declared; one empty prefix if all keys are covered.
    package let prefixes: [[UInt8]]
    package let fields: [IndexField]
    /// The options that only concern full-text search, for `FT.INFO`.
    package let textOptions: [String]
    package let score: Double
    /// `nil` unless `STOPWORDS` replaces Redis's default list.
    package let stopWords: [[UInt8]]?

    package var name: [UInt8] { words[0] }

    /// The lowest feature version at which the words have this meaning.
    package var minimumFeatureVersion: UInt16 {
        fields.reduce(FeatureVersion.search) { max($0, $1.path?.minimumFeatureVersion ?? 0) }
    }

    /// Parses the arguments of `FT.CREATE`. Stored definitions pass through here too, so it must never become stricter.
    package init(words: [[UInt8]], featureVersion: UInt16) throws(SearchError) {
        guard words.reduce(0, { $0 + $1.count + 4 }) <= SearchLimits.definitionByteCount else {
            throw SearchError(
                "the definition exceeds \(SearchLimits.definitionByteCount >> 10) KiB")
        }
        var reader = WordReader(words)
        _ = try reader.word(of: "the index's name")
        var (isJSON, prefixes, textOptions, score) = (false, [[UInt8]](), [String](), 1.0)
        var stopWords: [[UInt8]]?
        while !reader.take("SCHEMA") {
            guard !reader.isAtEnd else { throw SearchError("the definition has no SCHEMA") }
            let option = reader.keyword
            let word = try reader.word(of: option)
            switch option {
            case "ON":
                isJSON = reader.take("JSON")
                guard isJSON || reader.take("HASH") else {
                    throw SearchError("ON needs HASH or JSON")
                }
            case "PREFIX": prefixes += try reader.list(of: option)
            case "SCORE": score = try reader.number(of: option)
            case "MAXTEXTFIELDS", "NOOFFSETS", "NOHL", "NOFIELDS", "NOFREQS":
                textOptions.append(option)
            case "LANGUAGE", "LANGUAGE_FIELD", "SCORE_FIELD", "PAYLOAD_FIELD":
                _ = try reader.word(of: option)
            case "STOPWORDS": stopWords = try reader.list(of: option)
            // An index always equals a scan of its keys.
            case "SKIPINITIALSCAN": break
            case "FILTER", "TEMPORARY":
                throw SearchError("Martlet's FT.CREATE does not support \(option)")
            default: throw SearchError("unknown argument '\(word.excerpt)' before SCHEMA")
            }
        }
        guard prefixes.count <= SearchLimits.prefixCount else {
            throw SearchError("an index may have \(SearchLimits.prefixCount) prefixes")
        }
        fields = try Self.fields(reading: &reader, isJSON: isJSON, featureVersion: featureVersion)
        self.stopWords = stopWords
        self.prefixes = prefixes.isEmpty ? [[]] : prefixes
        (self.words, self.isJSON, self.textOptions, self.score) = (
            words, isJSON, textOptions, score
        )
    }

    /// The definition after `FT.ALTER`, whose arguments after the index's name are `words`.
    package func altered(by words: [[UInt8]], featureVersion: UInt16) throws(SearchError)
        -> IndexDefinition
    {
        var reader = WordReader(words)
        let start = reader.take("SKIPINITIALSCAN") ? 3 : 2
        guard reader.take("SCHEMA"), reader.take("ADD") else {
            throw SearchError("FT.ALTER needs SCHEMA ADD")
        }
        // The words must be fields by themselves, not options of the present last field.
        let added = try Self.fields(
            reading: &reader, isJSON: isJSON, featureVersion: featureVersion)
        let altered = try IndexDefinition(
            words: self.words + words[start...], featureVersion: featureVersion)
        guard altered.fields.dropFirst(fields.count).map(\.name) == added.map(\.name) else {
            throw SearchError("field '\(added[0].identifier.excerpt)' is named like an option")
        }
        return altered
    }

    /// The position of the field that queries call `name`.
    package func field(named name: [UInt8]) -> Int? { fields.firstIndex { $0.name == name } }

    private static let tooManyFields = SearchError(
        "an index may have \(SearchLimits.fieldCount) fields")

    /// Checks the limits before any path is parsed, by reading the fields as those of a hash.
    private static func precheck(fieldsOf words: WordReader, featureVersion: UInt16)
        throws(SearchError)
    {
        var (reader, count) = (words, 0)
        while !reader.isAtEnd {
            guard count < SearchLimits.fieldCount else { throw tooManyFields }
            let field = try IndexField(
                reading: &reader, isJSON: false, featureVersion: featureVersion)
            let path = field.identifier
            do { try JSONPath.precheck(path.span) } catch {
                throw SearchError("field '\(field.name.excerpt)': \(error.message)")
            }
            count += 1
        }
    }

    private static func fields(
        reading reader: inout WordReader, isJSON: Bool, featureVersion: UInt16
    )
        throws(SearchError)
        -> [IndexField]
    {
        if isJSON, featureVersion >= FeatureVersion.pathFilters {
            try precheck(fieldsOf: reader, featureVersion: featureVersion)
        }
        var fields: [IndexField] = []
        repeat {
            guard fields.count < SearchLimits.fieldCount else { throw tooManyFields }
            let field = try IndexField(
                reading: &reader, isJSON: isJSON, featureVersion: featureVersion)
            guard !fields.contains(where: { $0.name == field.name }) else {
                throw SearchError("Duplicate field in schema - \(field.name.excerpt)")
            }
            fields.append(field)
        } while !reader.isAtEnd
        return fields
    }
}
