package import Primitives

extension Setting {
    /// The part of the key before the dot; empty for a key of its own.
    package var section: String {
        guard let dot = key.firstIndex(of: ".") else { return "" }
        return String(key[..<dot])
    }

    /// The part of the key after the dot.
    package var name: String {
        guard let dot = key.firstIndex(of: ".") else { return key }
        return String(key[key.index(after: dot)...])
    }

    /// How the names of all variables of the environment begin that are settings.
    package static let variablePrefix = "MARTLET_"

    /// The variable of the environment that gives this setting: `MARTLET_CLUSTER_SEEDS` for `cluster.seeds`.
    package var variable: String { Self.variable(ofKey: key) }

    static func variable(ofKey key: String) -> String {
        variablePrefix + key.uppercased().map { ".-".contains($0) ? "_" : String($0) }.joined()
    }

    package var isSecret: Bool {
        guard case .secret = kind else { return false }
        return true
    }

    /// What a value must be, as an error and the documentation say it.
    package var expectation: String {
        switch kind {
        case .text(let lengths):
            "\(lengths.lowerBound) to \(lengths.upperBound) characters, of letters, digits, '.', '_' and '-'"
        case .names(let lengths, let limit):
            "a name of \(lengths.lowerBound) to \(lengths.upperBound) letters, digits, '.', '_' and '-', or a list of up to \(limit) different names"
        case .secret(let lengths):
            "a text of \(lengths.lowerBound) to \(lengths.upperBound) bytes, or \"file:PATH\""
        case .path, .optionalPath:
            "a path as text"
        case .optionalText:
            "a text"
        case .integer(let range):
            "an integer from \(range.lowerBound) to \(range.upperBound)"
        case .byteCount(let range):
            "bytes from \(byteText(range.lowerBound)) to \(byteText(range.upperBound)), "
                + "as an integer or with a unit (\"64mb\")"
        case .optionalByteCount(let range):
            "\"auto\", or bytes from \(byteText(range.lowerBound)) to \(byteText(range.upperBound)), "
                + "as an integer or with a unit (\"64mb\")"
        case .milliseconds(let range):
            "a duration from \(durationText(range.lowerBound)) to "
                + "\(durationText(range.upperBound)), with its unit (\"300ms\")"
        case .flag:
            "true or false"
        case .choice(let choices):
            choices.map { "\"\($0)\"" }.joined(separator: " or ")
        case .databaseRules:
            "DATABASE:POLICY or DATABASE:POLICY:QUOTA, for each database once (\"1:noeviction 2:allkeys-lfu:1gb\")"
        case .listener:
            "a numeric address and port to listen on (\"127.0.0.1:7000\", \"[::1]:7000\")"
        case .optionalListener:
            "a numeric address and port to listen on (\"127.0.0.1:6379\"), or \"off\""
        case .optionalAddress:
            "an address and port (\"host:7000\")"
        case .optionalHost:
            "a host name or a numeric address, without a port"
        case .addresses:
            "a list of addresses and ports ([\"host:17000\"])"
        }
    }

    /// The value in TOML syntax; `nil` when there is none.
    package var literal: String? {
        switch (kind, value) {
        case (.byteCount, let count as Int), (.optionalByteCount, let count as Int):
            byteLiteral(count)
        case (.milliseconds, let count as Int): quoted(durationText(count))
        case (_, let number as Int): "\(number)"
        case (_, let flag as Bool): "\(flag)"
        case (_, let text as String): quoted(text)
        case (_, let address as Address): quoted("\(address)")
        case (_, let addresses as [Address]): list(addresses.map { "\($0)" })
        case (_, let names as [String]): names.count == 1 ? quoted(names[0]) : list(names)
        case (.optionalByteCount, _): quoted("auto")
        case (.optionalListener, _) where absence == nil: quoted("off")
        default: nil
        }
    }
}

private func list(_ texts: [String]) -> String { "[\(texts.map(quoted).joined(separator: ", "))]" }

private func quoted(_ text: String) -> String { "\"\(text)\"" }

private func byteLiteral(_ count: Int) -> String {
    let text = byteText(count)
    return text.last?.isNumber == true ? text : quoted(text)
}
