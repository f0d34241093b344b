import Primitives

/// A file with a secret in its first line. That of the cluster may have others below, while it is being changed.
package struct SecretFile: Equatable, Sendable {
    package let first: String
    /// Without comments, and lines that can't be a secret.
    package let others: [String]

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
    }
}
