import Primitives

/// Why one value was refused: the place inside it (`[1]` of a list), and what was found there.
struct RefusedValue: Error {
    var place = ""
    var found: String
    var expected: String?
}

/// What reading the values has found besides them.
struct ReadingNotes {
    var warnings: [SettingWarning] = []
    /// By the key of the secret.
    var secretFiles = SortedMap<String, SecretFile>()
}

extension Setting {
    /// Replaces the value with what a file, variable or flag has.
    ///
    /// - Throws: ``RefusedValue`` for a wrong type or an impossible value.
    mutating func read(
        _ found: FoundValue, notes: inout ReadingNotes, files: SettingsFiles
    ) throws(RefusedValue) {
        switch kind {
        case .text(let lengths):
            let text = try text(found)
            guard lengths.contains(text.utf8.count), text.utf8.allSatisfy(isNameByte) else {
                throw refused(found)
            }
            value = text
        case .names(let lengths, let limit):
            value = try names(found, lengths: lengths, countLimit: limit)
        case .databaseRules:
            let text = try text(found)
            do {
                _ = try EvictionRules(except: text)
            } catch {
                throw RefusedValue(
                    found: found.description, expected: "rules for databases, but \(error.text)")
            }
            value = text
        case .secret(let lengths):
            let (secret, file) = try secret(found, lengths: lengths, files: files)
            value = secret
            notes.secretFiles[key] = file
            // A wrong key password needs no warning: the key fails to load.
            if key == "tls.key-file-pass" { break }
            setWarning(
                file == nil ? InlineSecret.warning(for: secret, files: files) : file?.warning,
                in: &notes)
        case .path, .optionalPath: value = try filePath(found, warningIn: &notes, files: files)
        case .optionalText:
            value = try nonEmpty(found)
        case .integer(let range):
            guard case .integer(let value) = found, range.contains(value) else {
                throw refused(found)
            }
            self.value = value
        case .byteCount(let range):
            value = try byteCount(found, range: range)
        case .optionalByteCount(let range):
            value = found == .text("auto") ? nil : try byteCount(found, range: range)
        case .milliseconds(let range):
            guard let value = parseMilliseconds(try text(found)) else {
                throw refused(found, units: "ms, s, m, h or d")
            }
            guard range.contains(value) else { throw refused(found) }
            self.value = value
        case .flag:
            guard case .flag(let value) = found else { throw refused(found) }
            self.value = value
        case .choice(let choices):
            let text = try text(found)
            guard choices.contains(text) else { throw refused(found) }
            value = text
        case .listener: value = try listener(found)
        case .optionalListener:
            value = found == .text("off") ? nil : try listener(found)
        case .optionalAddress:
            value = try address(found)
        case .optionalHost:
            let host = try nonEmpty(found)
            // A name with a colon is one with a port.
            guard
                HostKind(host) != .name || !host.utf8.contains(where: { isBlank($0) || $0 == 0x3A })
            else { throw refused(found) }
            value = host
        case .addresses:
            value = try addresses(found)
        }
    }

    /// What a flag's text stands for; a text that doesn't fit stays one, and is then refused.
    func value(ofFlag text: String) -> FoundValue {
        switch kind {
        case .integer: Int(text).map(FoundValue.integer) ?? .text(text)
        case .flag: Bool(text).map(FoundValue.flag) ?? .text(text)
        case .addresses, .names:
            // Only "[]" is an empty list: a variable that was never filled in would found a cluster of its own.
            .list(
                text == "[]"
                    ? []
                    : text.split(separator: ",", omittingEmptySubsequences: false)
                        .map { FoundValue.text(trimmed($0)) })
        case .text, .secret, .path, .optionalPath, .optionalText, .byteCount, .optionalByteCount,
            .milliseconds,
            .choice, .databaseRules, .listener, .optionalListener, .optionalAddress, .optionalHost:
            .text(text)
        }
    }

    private func refused(_ found: FoundValue) -> RefusedValue {
        RefusedValue(found: isSecret ? found.concealedDescription : found.description)
    }

    private func refused(_ found: FoundValue, units: String) -> RefusedValue {
        RefusedValue(
            found: found.description,
            expected: "\(expectation); write a whole number and one unit: \(units)")
    }

    /// Also drops the warning about a value that this one overrides.
    private func setWarning(_ reason: String?, in notes: inout ReadingNotes) {
        notes.warnings.removeAll { $0.key == key }
        if let reason { notes.warnings.append(SettingWarning(key: key, reason)) }
    }

    private func filePath(
        _ found: FoundValue, warningIn notes: inout ReadingNotes, files: SettingsFiles
    ) throws(RefusedValue) -> String {
        let path = files.expandingTilde(in: try nonEmpty(found))
        setWarning(
            path.hasPrefix("~")
                ? "\(path) is used literally, relative to the working directory; write ./\(path) if that is intended"
                : nil, in: &notes)
        return path
    }

    private func listener(_ found: FoundValue) throws(RefusedValue) -> Address {
        let address = try address(found)
        guard HostKind(address.host) != .name else { throw refused(found) }
        return address
    }

    private func text(_ found: FoundValue) throws(RefusedValue) -> String {
        guard case .text(let text) = found else { throw refused(found) }
        return text
    }

    private func names(_ found: FoundValue, lengths: ClosedRange<Int>, countLimit: Int)
        throws(RefusedValue) -> [String]
    {
        let values = if case .list(let values) = found { values } else { [found] }
        guard 1...countLimit ~= values.count else { throw refused(found) }
        var names: [String] = []
        for value in values {
            let name = try text(value)
            guard lengths.contains(name.utf8.count), name.utf8.allSatisfy(isNameByte),
                !names.contains(name)
            else { throw refused(value) }
            names.append(name)
        }
        return names
    }

    private func nonEmpty(_ found: FoundValue) throws(RefusedValue) -> String {
        let text = try text(found)
        guard !text.isEmpty, !text.utf8.contains(0) else { throw refused(found) }
        return text
    }

    private func byteCount(
        _ found: FoundValue, range: ClosedRange<Int>
    ) throws(RefusedValue) -> Int {
        let count: Int? =
            switch found {
            case .integer(let value): value
            case .text(let text): parseByteCount(text)
            case .number, .flag, .list, .table, .moment: nil
            }
        guard let count else {
            throw refused(found, units: "kb, mb, gb (powers of 1024) or k, m, g (powers of 1000)")
        }
        guard range.contains(count) else { throw refused(found) }
        return count
    }

    private func address(_ found: FoundValue) throws(RefusedValue) -> Address {
        guard let address = Address(try text(found)), !address.host.utf8.contains(where: isBlank)
        else { throw refused(found) }
        return address
    }

    private func addresses(_ found: FoundValue) throws(RefusedValue) -> [Address] {
        guard case .list(let values) = found else { throw refused(found) }
        var addresses: [Address] = []
        for (index, value) in values.enumerated() {
            do throws(RefusedValue) {
                addresses.append(try address(value))
            } catch {
                throw RefusedValue(
                    place: "[\(index)]", found: error.found,
                    expected: "an address and port (\"host:17000\")")
            }
        }
        return addresses
    }

    private func secret(
        _ found: FoundValue, lengths: ClosedRange<Int>, files: SettingsFiles
    ) throws(RefusedValue) -> (String, file: SecretFile?) {
        let text = try text(found)
        guard text.hasPrefix("file:") else {
            guard lengths.contains(text.utf8.count) else { throw refused(found) }
            return (text, nil)
        }
        let path = files.expandingTilde(in: String(text.dropFirst("file:".count)))
        do throws(FileFailure) {
            let file = try SecretFile(path, lengths: lengths, files: files)
            return (file.first, file)
        } catch {
            throw RefusedValue(found: error.reason)
        }
    }
}

private func trimmed(_ text: Substring) -> String {
    var text = text.drop(while: \.isWhitespace)
    while text.last?.isWhitespace == true { text.removeLast() }
    return String(text)
}

private func isBlank(_ byte: UInt8) -> Bool { byte <= 0x20 || byte == 0x7F }

private func isNameByte(_ byte: UInt8) -> Bool {
    switch byte {
    case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "A")...UInt8(ascii: "Z"),
        UInt8(ascii: "0")...UInt8(ascii: "9"), UInt8(ascii: "."), UInt8(ascii: "_"),
        UInt8(ascii: "-"):
        true
    default: false
    }
}
