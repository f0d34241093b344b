extension String {
    /// The text with control and invisible formatting characters as `\xNN` bytes, so that it can't affect a terminal.
    package var escapedForTerminal: String {
        var escaped = ""
        for scalar in unicodeScalars {
            switch scalar.properties.generalCategory {
            case .control, .format, .lineSeparator, .paragraphSeparator:
                for byte in scalar.utf8 {
                    escaped += (byte < 16 ? "\\x0" : "\\x") + String(byte, radix: 16)
                }
            default: escaped.unicodeScalars.append(scalar)
            }
        }
        return escaped
    }
}
