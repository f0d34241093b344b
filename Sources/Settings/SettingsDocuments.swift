import Primitives

/// What is generated from the settings table. The tests add the example file and the reference tables.
package enum SettingsDocuments {

    /// The flags of `martlet serve`, for its help and the manual page.
    package static var flags: String {
        Setting.all.map { setting in
            let standard = setting.literal ?? setting.absence ?? "none"
            return "  --\(setting.key)  (default: \(standard))\n"
                + lines(setting.summary, beginning: "     ", width: 78)
        }.joined(separator: "\n")
    }

    /// Breaks a text into lines that begin alike.
    package static func lines(_ text: String, beginning: String, width: Int) -> String {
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
