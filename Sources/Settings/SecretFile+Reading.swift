package import Primitives

extension SecretFile {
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
        self.init(path: path, first: lines.first ?? "")
        guard lengths.contains(first.utf8.count) else {
            throw FileFailure(
                reason: "the file \(path), whose first line has \(first.utf8.count) bytes")
        }
        let secrets = lines.dropFirst().filter { line in
            lengths.contains(line.utf8.count) && line.first { !$0.isWhitespace } ?? "#" != "#"
        }
        others = Array(secrets.prefix(Self.otherLimit))
        comments = lines.dropFirst().filter { $0.drop(while: \.isWhitespace).hasPrefix("#") }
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
