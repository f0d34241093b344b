/// The parts of the docs that are made of the table.
package enum ParameterDocuments {
    /// For `docs/configuration.md`: the parameters that do something.
    package static var effective: String {
        table { $0 == .works }
            + "\nThese hold on the node that is asked, until it is restarted or gets SIGHUP. Each stands for the setting of its name "
            + "in `[tls]`.\n" + table { $0 == .ofNode }
    }

    /// For `docs/parameters.md`: all others.
    package static var withoutEffect: String {
        "\n## Can be set, and change nothing\n" + table { $0 == .kept }
            + "\n## Can't be changed\n" + table { ![.works, .ofNode, .kept].contains($0) }
    }

    private static func table(_ takes: (Parameter.Effect) -> Bool) -> String {
        var text = "\n| parameter | default | takes | |\n|---|---|---|---|\n"
        for parameter in ParameterTable.all where takes(parameter.effect) {
            let alias = parameter.alias.map { ", `\($0)`" } ?? ""
            text +=
                "| `\(parameter.name)`\(alias) | `\"\(parameter.standard)\"` | "
                + "\(parameter.kind.expectation) | \(parameter.note) |\n"
        }
        return text
    }
}

extension ParameterKind {
    /// For the docs.
    var expectation: String {
        switch self {
        case .yesNo: "yes or no"
        case .integer(let range): "an integer, \(Self.bounds(range))"
        case .memory(let range): "bytes, \(Self.bounds(range))"
        case .memoryOrPercent: "bytes, or a percentage"
        case .choice(let words): words.joined(separator: ", ")
        case .text: "text"
        case .saveTimes: "pairs of seconds and changes"
        case .eventClasses: "letters of `Ag$lshzxeKEtmdn`"
        case .percentiles: "numbers from 0 to 100"
        case .databaseRules: "DATABASE:POLICY or DATABASE:POLICY:QUOTA; once or more"
        case .outputLimits: "a class of clients, two sizes and seconds; once or more"
        }
    }

    private static func bounds<Number: FixedWidthInteger>(_ range: ClosedRange<Number>) -> String {
        range.upperBound == Number.max
            ? "at least \(range.lowerBound)" : "\(range.lowerBound) to \(range.upperBound)"
    }
}
