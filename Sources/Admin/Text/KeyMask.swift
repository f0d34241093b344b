import Telemetry

/// Cuts key names before a session ID or token. Those are credentials, and the admin port has no passwords.
enum KeyMask {
    private static let tokenByteCount = 20
    /// A token's first characters may be a name, as in `session_…`.
    private static let shownByteCount = 8

    /// The name, with `…` in place of what may be a credential.
    ///
    /// - Parameters:
    ///   - name: A key's name, or its beginning.
    ///   - limit: The length at which the name's source truncates it.
    ///   - text: Converts the visible bytes.
    /// - Returns: The text to show.
    static func label(
        _ name: [UInt8], truncatedAt limit: Int, text: ([UInt8]) -> String = decoded
    ) -> String {
        let isTruncated = name.count >= limit
        let ends = [
            IdentifierPrefixes.end(in: name), startOfToken(in: name, isTruncated: isTruncated),
            isTruncated ? name.count : nil,
        ]
        return cut(name, at: ends.compactMap(\.self).min(), text: text)
    }

    /// The same for a stream. Developers choose those names, so a long word is no sign of a token.
    static func streamLabel(_ name: [UInt8], text: ([UInt8]) -> String = decoded) -> String {
        cut(name, at: IdentifierPrefixes.end(in: name), text: text)
    }

    static func decoded(_ name: [UInt8]) -> String { String(decoding: name, as: UTF8.self) }

    private static func cut(_ name: [UInt8], at end: Int?, text: ([UInt8]) -> String) -> String {
        end.map { text(Array(name.prefix($0))) + "…" } ?? text(name)
    }

    /// Where to cut the first long word with a digit or capital letter. A truncated word may be long.
    private static func startOfToken(in name: [UInt8], isTruncated: Bool) -> Int? {
        name.split { ":. ".utf8.contains($0) }.first { word in
            (word.count >= tokenByteCount || isTruncated && word.endIndex == name.count)
                && word.contains { 0x30...0x39 ~= $0 || 0x41...0x5A ~= $0 }
        }.map { $0.startIndex + shownByteCount }
    }
}
