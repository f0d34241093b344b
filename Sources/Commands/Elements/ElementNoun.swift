/// What a TTL command calls the elements of its key. Hashes and sets share their syntax but for these words.
package enum ElementNoun: String {
    case field
    case member

    /// `FIELDS` or `MEMBERS`.
    var keyword: String { self == .field ? "FIELDS" : "MEMBERS" }

    func isKeyword(_ word: Span<UInt8>) -> Bool {
        self == .field ? word.equalsIgnoringCase("fields") : word.equalsIgnoringCase("members")
    }

    var keywordTwice: CommandError {
        CommandError("ERR \(keyword) keyword specified multiple times")
    }

    var missingKeyword: CommandError { CommandError("ERR missing \(keyword) argument") }
}
