/// The limits of indexes and queries. Writes are refused by them, so a change needs a new feature version.
package enum SearchLimits {
    /// Indexes and aliases in one database.
    package static let nameCount = 10_000
    package static let fieldCount = 1024
    package static let prefixCount = 1024
    /// The prefixes of all indexes in one database.
    package static let totalPrefixCount = 20_000
    /// The tags, numbers and points of one key in one index.
    package static let valueCount = 1_000_000
    /// The size of those values.
    package static let recordByteCount = 16 << 20
    /// All words of `FT.CREATE` and of later `FT.ALTER`s.
    package static let definitionByteCount = 256 << 10
    /// A query's text, with its parameters substituted.
    package static let queryByteCount = 16 << 20
    /// How deeply parentheses and negations may be nested in a query.
    package static let queryDepth = 256
    /// The count of `LIMIT`.
    package static let pageCount = 1_000_000
}
