import Primitives

/// What is generated from the settings table; a test compares the files in the repository with it.
package enum SettingsDocuments {
    /// `cluster.example.toml`: every setting with its default, so that it loads as the defaults.
    package static var exampleFile: String {
        var text = """
            # Every setting of a Martlet node, with its default. Start a node with
            #     martlet serve --config FILE
            # or give any setting as a flag: --cluster.name prod. See docs/reference/configuration.md.

            """
        var section = ""
        for setting in Setting.all {
            if setting.section != section {
                section = setting.section
                text += "\n" + comment(Setting.summary(ofSection: section))
                text += "[\(section)]\n"
            }
            text += "\n" + comment(setting.summary)
            text += comment("Takes \(setting.expectation).")
            if let literal = setting.literal {
                text += "\(setting.name) = \(literal)\n"
            } else {
                text += comment("Default: \(setting.absence ?? "none").")
                text += "#\(setting.name) = \(setting.example ?? "")\n"
            }
        }
        return text
    }

    /// The tables of `docs/reference/configuration.md`.
    package static var tables: String {
        var text = ""
        var section: String?
        for setting in Setting.all {
            if setting.section != section {
                section = setting.section
                text +=
                    "\n### \(setting.section.isEmpty ? "Top level" : "`[\(setting.section)]`")\n\n"
                text += Setting.summary(ofSection: setting.section) + "\n\n"
                text += "| key | default | values | description |\n|---|---|---|---|\n"
            }
            let standard =
                setting.literal.map { "`\($0)`" } ?? setting.absence ?? "none"
            text +=
                "| `\(setting.key)` | \(standard) | \(setting.expectation) | \(setting.summary) |\n"
        }
        return text
    }

    /// The flags of `martlet serve`, for its help and the manual page.
    package static var flags: String {
        Setting.all.map { setting in
            let standard = setting.literal ?? setting.absence ?? "none"
            return "  --\(setting.key)  (default: \(standard))\n"
                + lines(setting.summary, beginning: "     ", width: 78)
        }.joined(separator: "\n")
    }

    private static func comment(_ text: String) -> String {
        lines(text, beginning: "#", width: 98) + "\n"
    }

    /// Breaks a text into lines that begin alike.
    private static func lines(_ text: String, beginning: String, width: Int) -> String {
        var lines: [String] = []
        var line = beginning
        for word in text.split(separator: " ") {
            if line.count + word.count + 1 > width {
                lines.append(line)
                line = beginning
            }
            line += " \(word)"
        }
        return (lines + [line]).joined(separator: "\n")
    }
}
