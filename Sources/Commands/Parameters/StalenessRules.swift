import Primitives

/// The value of `max-staleness-users`: pairs of a user's name and the bound on its reads' staleness, in milliseconds.
package struct StalenessRules: Sendable {
    /// The largest bound: one hour.
    package static let millisecondLimit = 3_600_000

    package private(set) var bounds = SortedMap<UserName, Int>()

    package init() {}

    package init(_ text: String) throws(ParameterError) {
        let words = text.utf8.split(separator: UInt8(ascii: " ")).map { [UInt8]($0) }
        guard words.count % 2 == 0 else {
            throw ParameterError(
                "argument must be pairs of a user and milliseconds, such as \"reports 500\"")
        }
        for position in stride(from: 0, to: words.count, by: 2) {
            let user = UserName(words[position])
            guard let bound = Int(String(decoding: words[position + 1], as: UTF8.self)),
                0...Self.millisecondLimit ~= bound
            else {
                throw ParameterError(
                    "the bound of user '\(user)' must be 0 to \(Self.millisecondLimit) milliseconds"
                )
            }
            guard bounds[user] == nil else { throw ParameterError("user '\(user)' is named twice") }
            bounds[user] = bound
        }
    }

    var text: String { bounds.map { "\($0.0) \($0.1)" }.joined(separator: " ") }
}
