package import JSON

/// Why a definition, a query or a search was refused.
package struct SearchError: Error, Equatable, Sendable {
    /// The text of the error reply, without its code.
    package let message: String

    package init(_ message: String) { self.message = message }

    package init(_ error: JSONError) {
        self = error == .tooMuchWork ? .tooMuchWork : Self(error.message)
    }

    /// The work has passed ``WorkMeter/pauseLimit``. Clients never see this error.
    package static let paused = SearchError(JSONError.paused.message)
    static let tooMuchWork = SearchError(
        "the query is too expensive for an index of this size; use fewer terms or wildcards")
    package static let queryTooLong = SearchError(
        "the query exceeds \(SearchLimits.queryByteCount >> 20) MiB")
    static let queryTooDeep = SearchError(
        "the query is nested more than \(SearchLimits.queryDepth) levels deep")

    static func needsText(_ subject: String) -> SearchError {
        SearchError(
            "\(subject) needs full-text search, which Martlet does not have; query a TAG, NUMERIC or GEO field"
        )
    }

    static func needsVectors(_ subject: String) -> SearchError {
        SearchError("\(subject) needs vector search, which Martlet does not have")
    }
}

extension WorkMeter {
    /// ``charge(_:)`` for a search.
    @inline(__always)
    package mutating func spend(_ units: Int) throws(SearchError) {
        do { try charge(units) } catch { throw SearchError(error) }
    }

    /// ``admit(byteCount:)`` for a search.
    package mutating func allow(byteCount: Int) throws(SearchError) {
        do { try admit(byteCount: byteCount) } catch { throw SearchError(error) }
    }
}

extension [UInt8] {
    /// The beginning of a client's word, for an error message.
    package var excerpt: String { String(decoding: prefix(128), as: UTF8.self) }
}
