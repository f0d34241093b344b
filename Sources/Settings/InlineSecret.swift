/// Detects a secret, given without `file:`, that was probably meant to refer to the real one.
enum InlineSecret {
    /// Why `text` looks unintended, without quoting it; `nil` if it looks like a secret.
    static func warning(for text: String, files: SettingsFiles) -> String? {
        if isPath(text) || files.exists(text) {
            return "the value looks like a path, but is itself used as the secret; "
                + "\"file:PATH\" reads a file (docs/security.md, Secret files)"
        }
        guard text.wholeMatch(of: /\$\{.+\}|\$\(.+\)|\$[A-Z_]{4,}|\{\{.+\}\}/) != nil else {
            return nil
        }
        return "the value looks like an unexpanded variable, but is itself used as the secret "
            + "(docs/security.md, Secret files)"
    }

    /// A leading slash is not enough: one Base64 secret in 64 has one.
    private static func isPath(_ text: String) -> Bool {
        text.prefixMatch(of: #/\s*@?(?:/[a-z]{3,}|\.\.?|~|\$\{?[A-Z_]{4,}\}?)//#) != nil
            || text.lowercased().prefixMatch(of: #/["'\s]*file\s*[:=]/#) != nil
    }
}
