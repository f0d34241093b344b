package import JSON

/// One attribute of an index's schema.
package struct IndexField: Sendable {
    package enum Kind: String, Sendable {
        case tag = "TAG"
        case numeric = "NUMERIC"
        case geo = "GEO"
        // These can be declared, but their contents can't be queried.
        case text = "TEXT"
        case vector = "VECTOR"
        case geoShape = "GEOSHAPE"
    }

    package enum Flag: String, CaseIterable, Sendable {
        case caseSensitive = "CASESENSITIVE"
        case sortable = "SORTABLE"
        case unnormalized = "UNF"
        case noStem = "NOSTEM"
        case noIndex = "NOINDEX"
        case suffixTrie = "WITHSUFFIXTRIE"
        case indexesEmpty = "INDEXEMPTY"
        case indexesMissing = "INDEXMISSING"
    }

    /// A hash field's name, or the text of a path.
    package let identifier: [UInt8]
    /// What queries call the field.
    package let name: [UInt8]
    package let kind: Kind
    /// `nil` in an index of hashes.
    package let path: JSONPath?
    package private(set) var separator: UInt8?
    package private(set) var flags: [Flag] = []
    /// Names and values that only `FT.INFO` uses.
    package private(set) var details: [(name: String, value: [UInt8])] = []

    package func has(_ flag: Flag) -> Bool { flags.contains(flag) }

    /// Whether a record keeps the text that `SORTBY` compares.
    package var keepsSortText: Bool { (kind == .tag || kind == .text) && has(.sortable) }

    /// Whether that text is in lower case.
    var foldsSortText: Bool {
        keepsSortText && path == nil && !has(.unnormalized) && !has(.caseSensitive)
    }

    /// Whether a record needs anything of the field's value.
    package var isRecorded: Bool {
        kind == .tag || kind == .numeric || kind == .geo || keepsSortText || has(.indexesMissing)
    }

    init(reading reader: inout WordReader, isJSON: Bool, featureVersion: UInt16) throws(SearchError)
    {
        let identifier = try reader.word(of: "SCHEMA")
        let name = reader.take("AS") ? try reader.word(of: "AS") : identifier
        guard let kind = Kind(rawValue: reader.keyword) else {
            throw SearchError(
                "'\(name.excerpt)' is neither an option nor a field with a type: TAG, NUMERIC, GEO, TEXT, VECTOR or GEOSHAPE"
            )
        }
        _ = reader.take(kind.rawValue)
        do throws(JSONError) {
            path =
                isJSON
                ? try JSONPath(parsing: identifier.span, featureVersion: featureVersion) : nil
        } catch {
            throw SearchError("field '\(name.excerpt)': \(error.message)")
        }
        (self.identifier, self.name, self.kind) = (identifier, name, kind)
        if kind == .tag, !isJSON { separator = UInt8(ascii: ",") }
        if kind == .text { details = [("WEIGHT", [UInt8(ascii: "1")])] }
        if kind == .vector { try readVector(&reader) }
        while try readOption(&reader) {}
    }

    /// Returns false at a word that is no option of this field. It begins the next field.
    private mutating func readOption(_ reader: inout WordReader) throws(SearchError) -> Bool {
        if let flag = Flag(rawValue: reader.keyword) {
            _ = reader.take(flag.rawValue)
            flags = Flag.allCases.filter { $0 == flag || has($0) }
        } else if kind == .tag, reader.take("SEPARATOR") {
            let word = try reader.word(of: "SEPARATOR")
            guard word.count == 1 else {
                throw SearchError("SEPARATOR must be a single character, not '\(word.excerpt)'")
            }
            separator = word[0]
        } else if kind == .text, reader.take("WEIGHT") {
            details = [("WEIGHT", Array(try reader.number(of: "WEIGHT").shortText.utf8))]
        } else if kind == .text, reader.take("PHONETIC") {
            _ = try reader.word(of: "PHONETIC")
        } else {
            return kind == .geoShape && (reader.take("FLAT") || reader.take("SPHERICAL"))
        }
        return true
    }

    private mutating func readVector(_ reader: inout WordReader) throws(SearchError) {
        details = [("algorithm", try reader.word(of: "VECTOR"))]
        var pairs = WordReader(try reader.list(of: "VECTOR"))
        while !pairs.isAtEnd {
            let option = pairs.keyword
            _ = try pairs.word(of: "VECTOR")
            let value = try pairs.word(of: "VECTOR's \(option)")
            let listed = ["TYPE", "DIM", "DISTANCE_METRIC", "M", "EF_CONSTRUCTION", "EF_RUNTIME"]
            guard listed.contains(option) else { continue }
            details.append(
                (
                    option == "TYPE" ? "data_type" : option == "M" ? option : option.lowercased(),
                    value
                ))
        }
    }
}

extension Double {
    /// Without a fraction if the number is whole.
    package var shortText: String { Int(exactly: self).map(String.init) ?? description }
}
