import Commands

/// The parts of the docs that are made of the table.
enum ParameterDocuments {
    /// For `docs/reference/configuration.md`: the parameters that do something.
    static var effective: String {
        table { $0.effect == .works }
            + "\nThese override the `[tls]` settings of the same names, until restart or SIGHUP, "
            + "[on one node or on all](scope.md#tls-parameters).\n" + table { $0.effect == .ofNode }
    }

    /// For `docs/reference/parameters.md`: all others.
    static var withoutEffect: String {
        var text = ""
        for reason in Parameter.Reason.allCases {
            text += "\n## \(reason.heading)\n" + table { $0.effect == .ignored(reason) }
        }
        return text + "\n## Read-only\n" + table { !$0.isStored && $0.effect != .ofNode }
    }

    private static func table(_ takes: (Parameter) -> Bool) -> String {
        var text = "\n| parameter | default | values | description |\n|---|---|---|---|\n"
        for parameter in ParameterTable.all where takes(parameter) {
            let alias = parameter.alias.map { ", `\($0)`" } ?? ""
            text +=
                "| `\(parameter.name)`\(alias) | `\"\(parameter.standard)\"` | "
                + "\(parameter.kind.expectation) | \(parameter.note) |\n"
        }
        return text
    }
}

extension Parameter.Reason {
    fileprivate var heading: String {
        switch self {
        case .tuning: "Ignored: tuning of Redis's internals"
        case .alwaysOn: "Ignored: the protection is always on"
        case .otherRole: "Ignored: only for Redis's replication and Redis Cluster"
        }
    }
}

extension ParameterKind {
    /// For the docs.
    var expectation: String {
        switch self {
        case .yesNo: "yes or no"
        case .integer(let range): "an integer, \(Self.bounds(range))"
        case .memory(let range): "bytes, \(Self.bounds(range))"
        case .memoryOrPercent: "bytes, a percentage, or auto"
        case .choice(let words): words.joined(separator: ", ")
        case .text: "text"
        case .version: "major.minor.patch"
        case .saveTimes: "pairs of seconds and changes"
        case .eventClasses: "letters of `Ag$lshzxeKEtmdn`"
        case .percentiles: "numbers from 0 to 100"
        case .databaseRules: "DATABASE:POLICY or DATABASE:POLICY:QUOTA; repeatable"
        case .durabilityRules: "DATABASE:periodic or DATABASE:sync; repeatable"
        case .stalenessRules: "pairs of a user and milliseconds"
        case .outputLimits: "a client class, two sizes and seconds; repeatable"
        }
    }

    private static func bounds<Number: FixedWidthInteger>(_ range: ClosedRange<Number>) -> String {
        range.upperBound == Number.max
            ? "at least \(range.lowerBound)" : "\(range.lowerBound) to \(range.upperBound)"
    }
}
