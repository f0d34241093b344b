import Primitives
import Settings

extension SettingsDocuments {
    /// `cluster.example.toml`: every setting with its default, so that it loads as the defaults.
    static var exampleFile: String {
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
    static var tables: String {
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

    private static func comment(_ text: String) -> String {
        lines(text, beginning: "#", width: 98) + "\n"
    }
}
