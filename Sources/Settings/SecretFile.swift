import Primitives

/// A file with a secret in its first line. That of the cluster may have others below, while it is being changed.
package struct SecretFile: Equatable, Sendable {
    package let first: String
    /// Without comments, and lines that can't be a secret.
    package let others: [String]
    /// The comments below the first line.
    package let comments: [String]
    /// Set if the first line looks like a comment or a header. It is the secret all the same: skipping it would change the
    /// key of an existing cluster.
    package let warning: String?
    package let path: String

    /// The bytes of the cluster's secret.
    package static let lengths = 16...1024
    private static let otherLimit = 7

    /// - Throws: What is wrong, in words that can follow "found".
    package init(
        _ path: String, lengths: ClosedRange<Int> = lengths, files: SettingsFiles = .system
    ) throws(FileFailure) {
        let content: String
        do throws(FileFailure) {
            content = try files.read(path)
        } catch {
            throw FileFailure(reason: "the file \(path), which can't be read (\(error.reason))")
        }
        let lines = content.split(whereSeparator: \.isNewline)
            .filter { !$0.utf8.elementsEqual(ByteOrderMark.bytes) }.map(String.init)
        first = lines.first ?? ""
        guard lengths.contains(first.utf8.count) else {
            throw FileFailure(
                reason: "the file \(path), whose first line has \(first.utf8.count) bytes")
        }
        let secrets = lines.dropFirst().filter { line in
            lengths.contains(line.utf8.count) && line.first { !$0.isWhitespace } ?? "#" != "#"
        }
        others = Array(secrets.prefix(Self.otherLimit))
        comments = lines.dropFirst().filter { $0.drop(while: \.isWhitespace).hasPrefix("#") }
        self.path = path
        warning = Self.kind(ofFirstLine: first, isOnlyLine: lines.count == 1).map {
            "the first line of \(path) looks like \($0), but is used as the secret "
                + "(docs/security.md, Secret files)"
        }
    }

    /// What the line appears to be, if not a secret.
    private static func kind(ofFirstLine line: String, isOnlyLine: Bool) -> String? {
        let visible = line.drop { $0.isWhitespace || $0 == "\u{FEFF}" }
        if visible.isEmpty { return "a blank line" }
        if ["---", "$ANSIBLE_VAULT;"].contains(where: { visible.hasPrefix($0) }), !isOnlyLine {
            return "a header"
        }
        // A generated password may start with one of these, but is a single word on a single line.
        let hasMarker = ["#", ";", "// "].contains { visible.hasPrefix($0) }
        return hasMarker && (!isOnlyLine || visible.contains(" " as Character)) ? "a comment" : nil
    }
}
