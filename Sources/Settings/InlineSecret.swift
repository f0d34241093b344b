package import Primitives

/// Detects a secret, given without `file:`, that was probably meant to refer to the real one.
enum InlineSecret {
    /// Ends the warnings about values that a new cluster refuses.
    fileprivate static let refusal = "A new cluster refuses it (docs/security.md, Secret files)"
    /// A shorter password may be an ordinary word that happens to name a file.
    private static let unambiguousNameLength = 16

    /// Why `text` looks unintended, without quoting it; `nil` if it looks like a secret.
    static func warning(for text: String, files: SettingsFiles) -> String? {
        if isPath(text) || files.exists(text) {
            let isClear = isPath(text) || text.count >= unambiguousNameLength
            return
                "the value looks like a path, but is itself used as the secret; \"file:PATH\" reads a file"
                + (isClear ? ". \(refusal)" : " (docs/security.md, Secret files)")
        }
        guard text.wholeMatch(of: /\$\{.+\}|\$\(.+\)|\$[A-Z_]{4,}|\{\{.+\}\}/) != nil else {
            return nil
        }
        return
            "the value looks like an unexpanded variable, but is itself used as the secret. \(refusal)"
    }

    /// A leading slash is not enough: one Base64 secret in 64 has one.
    private static func isPath(_ text: String) -> Bool {
        text.prefixMatch(of: #/\s*@?(?:/[a-z]{3,}|\.\.?|~|\$\{?[A-Z_]{4,}\}?)//#) != nil
            || text.lowercased().prefixMatch(of: #/["'\s]*file\s*[:=]/#) != nil
    }
}

extension NodeSettings {
    /// Why these settings must not bootstrap a cluster: a secret is a literal path or variable. Existing clusters only warn.
    package var bootstrapObjection: String? {
        warnings.first { $0.text.hasSuffix(InlineSecret.refusal) }?.text
    }
}
