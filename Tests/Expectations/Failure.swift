import FoundationEssentials
import Testing

/// A failed expectation, which is reported at the location of its call.
struct Failure {
    private static let longestCallLineCount = 8

    private let location: SourceLocation

    init(_ fileID: String, _ filePath: String, _ line: Int, _ column: Int) {
        location = SourceLocation(fileID: fileID, filePath: filePath, line: line, column: column)
    }

    func record<Value>(_ left: Value, _ relation: String, _ right: Value, _ comment: Comment?) {
        let values = [left, right].map { String(describingForTest: $0) }
        record("\(values[0]) \(relation) \(values[1])", comment)
    }

    func record(_ finding: String, _ comment: Comment?) {
        Issue.record(message(finding, comment), sourceLocation: location)
    }

    /// Records the failure, and throws the error that ends a test without a second issue.
    func raise<Value>(_ finding: String, _ comment: Comment?) throws -> Value {
        let required: Value? = nil
        return try #require(required, message(finding, comment), sourceLocation: location)
    }

    private func message(_ finding: String, _ comment: Comment?) -> Comment {
        Comment(rawValue: "\(call) → \(finding)" + (comment.map { "\n\($0)" } ?? ""))
    }

    /// The source text from the call's line until its parentheses are balanced.
    private var call: String {
        guard let file = try? String(contentsOfFile: location.filePath, encoding: .utf8) else {
            return "expectation"
        }
        let lines = file.split(separator: "\n", omittingEmptySubsequences: false)
        var parts: [Substring] = []
        var depth = 0
        for line in lines.dropFirst(location.line - 1).prefix(Self.longestCallLineCount) {
            parts.append(line.drop { $0 == " " })
            depth += line.count { $0 == "(" } - line.count { $0 == ")" }
            if depth <= 0 { break }
        }
        return parts.joined(separator: " ")
    }
}
