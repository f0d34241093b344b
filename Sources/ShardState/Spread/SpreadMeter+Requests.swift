import Commands
import Keyspace
import Primitives
import Telemetry
import Topology

/// Finds the rules that a request's costs count under.
extension SpreadMeter {
    /// Counts an error reply if it is a ``CommandError/unservable(_:rule:)``.
    @inline(never)
    package mutating func note(error text: String) {
        guard let (objection, rule) = CommandError.parts(ofUnservable: text) else { return }
        noteRefusal(by: rule, objection: objection)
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

    /// Counts a request that the home shard runs on keys of other shards, with the values that it has borrowed.
    /// It has no value of a shipped key.
    package mutating func noteRequest(for keys: [[UInt8]], on home: ReplicatedState) {
        let database = home.numberedDatabases[0]
        noteRequest(for: keys, by: home.spreadRules) {
            database.keyspace.transferredByteCount(at: database.keyspace.locate($0.span, now: .min))
        }
    }

    /// Counts an atomic request across shards. Moving keys are left out, because they cost a loan only once.
    package mutating func noteRequest(
        for keys: [[UInt8]], by rules: SpreadRules, borrowedByteCount: ([UInt8]) -> Int = { _ in 0 }
    ) {
        var parts: [(rule: String, bytes: [UInt8], keyCount: Int, byteCount: Int)] = []
        for key in keys {
            if rules.isChanging {
                guard case .spread = rules.placement(of: key.span) else { continue }
            }
            // Most keys of a request share a rule, and looking one up allocates.
            var index = parts.firstIndex { key.starts(with: $0.bytes) || $0.rule == "*" }
            if index == nil, let rule = rules.prefix(matching: key.span) {
                index = parts.firstIndex { $0.rule == rule } ?? parts.count
                if index == parts.count { parts.append((rule, Array(rule.utf8), 0, 0)) }
            }
            guard let index else { continue }
            parts[index].keyCount += 1
            parts[index].byteCount += borrowedByteCount(key)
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

    /// The refusal of a request that a rule makes impossible.
    package static func unservable(_ objection: String, rule: String?) -> Self {
        CommandError("\(unservableCode)\(objection)\(unservableRemedy)\(rule ?? "PREFIX")'")
    }

    fileprivate static func parts(ofUnservable text: String) -> (objection: String, rule: String)? {
        guard text.hasPrefix(unservableCode), let remedy = text.firstRange(of: unservableRemedy)
        else { return nil }
        return (
            String(text[..<remedy.lowerBound].dropFirst(unservableCode.count)),
            String(text[remedy.upperBound...].dropLast())
        )
    }
}
