import Commands
import Keyspace
import Primitives
import Telemetry
import Topology

/// Finds the rules that a request's costs count under.
extension SpreadMeter {
    private static var sampleCount: Int { 64 }

    /// Counts an error reply if it is a ``CommandError/unservable(_:rules:)``.
    @inline(never)
    package mutating func note(error text: String) {
        guard let (objection, rules) = CommandError.parts(ofUnservable: text) else { return }
        for rule in rules { noteRefusal(by: rule, objection: objection) }
    }

    /// Counts a refusal whose text may name no rule, under the rule of the request's first spread key.
    @inline(never)
    package mutating func note(_ refusal: CommandError, of keys: [[UInt8]], by rules: SpreadRules) {
        guard !refusal.text.hasPrefix("TRYAGAIN") else { return }
        guard CommandError.parts(ofUnservable: refusal.text) == nil else {
            return note(error: refusal.text)
        }
        let only = rules.goal.count == 1 ? rules.goal[0] : nil
        guard let rule = keys.lazy.compactMap({ rules.prefix(matching: $0.span) }).first ?? only
        else { return }
        let sentence = refusal.text.drop { $0 != " " }.dropFirst().prefix { $0 != "." && $0 != "(" }
        noteRefusal(by: rule, objection: sentence.split(separator: " ").joined(separator: " "))
    }

    /// Counts an atomic request across shards, with the values that `home` has borrowed for it. Moving keys are left out, because they
    /// cost a loan only once. Shipped keys may be millions, so a sample stands for them.
    package mutating func noteRequest(
        borrowing keys: [[UInt8]] = [], on home: ReplicatedState? = nil,
        shipping lists: [NameList], by rules: SpreadRules
    ) {
        var parts: [(rule: String, bytes: [UInt8], keyCount: Int, byteCount: Int)] = []
        func add(_ key: [UInt8], keyCount: Int, byteCount: Int) {
            if rules.isChanging {
                guard case .spread = rules.placement(of: key.span) else { return }
            }
            // Most keys of a request share a rule, and looking one up allocates.
            var index = parts.firstIndex { key.starts(with: $0.bytes) || $0.rule == "*" }
            if index == nil, let rule = rules.prefix(matching: key.span) {
                index = parts.firstIndex { $0.rule == rule } ?? parts.count
                if index == parts.count { parts.append((rule, Array(rule.utf8), 0, 0)) }
            }
            guard let index else { return }
            parts[index].keyCount += keyCount
            parts[index].byteCount += byteCount
        }
        if let database = home?.numberedDatabases[0] {
            for key in keys {
                let place = database.keyspace.locate(key.span, now: .min)
                add(key, keyCount: 1, byteCount: database.keyspace.transferredByteCount(at: place))
            }
        }
        let total = lists.reduce(0) { $0 + $1.count }
        // An odd step doesn't follow a transaction that alternates between two prefixes.
        let step = total / Self.sampleCount | 1
        var (position, sampled) = (0, 0)
        for list in lists {
            list.visit { key in
                if position == sampled {
                    add([UInt8](copying: key), keyCount: min(step, total - position), byteCount: 0)
                    sampled += step
                }
                position += 1
            }
        }
        for part in parts {
            noteRequest(under: part.rule, keyCount: part.keyCount, byteCount: part.byteCount)
        }
    }
}

extension CommandError {
    private static let unservableCode = "CROSSSLOT "
    private static let unservableRemedy =
        ". Nothing was written. To allow it, run martlet spread --remove '"
    private static let ruleSeparator = "' --remove '"

    /// The refusal of a request that these rules make impossible.
    package static func unservable(_ objection: String, rules: [String]) -> Self {
        let names = rules.isEmpty ? "PREFIX" : rules.joined(separator: ruleSeparator)
        return CommandError("\(unservableCode)\(objection)\(unservableRemedy)\(names)'")
    }

    fileprivate static func parts(ofUnservable text: String) -> (
        objection: String, rules: [String]
    )? {
        guard text.hasPrefix(unservableCode), let remedy = text.firstRange(of: unservableRemedy)
        else { return nil }
        return (
            String(text[..<remedy.lowerBound].dropFirst(unservableCode.count)),
            text[remedy.upperBound...].dropLast().split(separator: ruleSeparator).map { String($0) }
        )
    }
}
