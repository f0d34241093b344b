import Primitives

/// What a name stands for in `FT.*` commands. Indexes and aliases share one namespace.
///
/// Stored as a kind byte and words, each behind its 32-bit length: the arguments of `FT.CREATE`, or the alias and its index.
/// Kind 1 is an index, 2 an alias, and 3 an index whose paths need ``FeatureVersion/pathFilters``. The kind selects the feature version at which
/// the words are parsed, so an upgrade never changes what an index contains.
package enum CatalogEntry: Sendable {
    case index(IndexDefinition)
    case alias(name: [UInt8], index: [UInt8])

    package var name: [UInt8] {
        switch self {
        case .index(let definition): definition.name
        case .alias(let name, _): name
        }
    }

    package var bytes: [UInt8] {
        let (kind, words): (UInt8, [[UInt8]]) =
            switch self {
            case .index(let definition):
                (definition.minimumFeatureVersion > FeatureVersion.search ? 3 : 1, definition.words)
            case .alias(let name, let index): (2, [name, index])
            }
        return [kind] + [UInt8](sizedWords: words)
    }

    /// The feature version that a stored entry needs.
    package static func minimumFeatureVersion(of bytes: Span<UInt8>) -> UInt16 {
        !bytes.isEmpty && bytes[0] == 3 ? FeatureVersion.pathFilters : FeatureVersion.search
    }

    /// `nil` unless the bytes are those of an entry.
    package init?(_ bytes: Span<UInt8>) {
        guard bytes.count > 1, bytes.count <= 2 * SearchLimits.definitionByteCount + 16 else {
            return nil
        }
        guard let words = [UInt8](copying: bytes.extracting(1...)).sizedWords else { return nil }
        let featureVersion = Self.minimumFeatureVersion(of: bytes)
        if bytes[0] == 1 || bytes[0] == 3,
            let definition = try? IndexDefinition(words: words, featureVersion: featureVersion),
            definition.minimumFeatureVersion == featureVersion
        {
            self = .index(definition)
        } else if bytes[0] == 2, words.count == 2 {
            self = .alias(name: words[0], index: words[1])
        } else {
            return nil
        }
    }
}
