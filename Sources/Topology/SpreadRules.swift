package import Primitives

/// The key prefixes of database 0 that are spread over the hash slots (docs/internals/spread.md). All other keys are in ``homeSlot``.
///
/// A change takes many versions, in which a window passes over the hash slots.
package struct SpreadRules: Equatable, Sendable {
    package struct Failure: Error {
        package let text: String
    }

    /// Where a key lives. The slot is its hash slot.
    package enum Placement: Equatable, Sendable {
        case home
        case spread(SlotID)
        /// On the home shard or in its hash slot, never on both sides.
        case moving(SlotID, toHome: Bool)

        package var destination: SlotID {
            switch self {
            case .home, .moving(_, toHome: true): SpreadRules.homeSlot
            case .spread(let slot), .moving(let slot, toHome: false): slot
            }
        }
    }

    /// The metadata keeps ``text`` among the parameters, under this name.
    package static let parameter = "spread-rules"
    /// The refusal of a version that does not follow the present one.
    package static let conflict = "the spread rules have changed meanwhile"
    package static var database: DatabaseID { .whole(0) }
    package static var homeSlot: SlotID { SlotID(0) }
    /// With two bytes more for each prefix, the version and the window, this fits into a parameter.
    private static let byteLimit = 980

    /// 0 if the rules have never changed.
    package private(set) var version: UInt64 = 0
    /// During a change, the hash slots whose keys are moving. Lower slots follow ``nextPrefixes``, and higher ones ``prefixes``.
    package private(set) var window: Range<Int>?
    /// Whether the change is being undone, from the higher slots to the lower ones.
    package private(set) var isCancelled = false
    private var current: [[UInt8]] = []
    private var next: [[UInt8]] = []

    package init() {}

    package var prefixes: [String] { current.map { String(decoding: $0, as: UTF8.self) } }
    /// Equal to ``prefixes`` unless the rules are changing.
    package var nextPrefixes: [String] { next.map { String(decoding: $0, as: UTF8.self) } }
    /// The prefixes once all keys have moved.
    package var goal: [String] { isCancelled ? prefixes : nextPrefixes }
    package var isChanging: Bool { window != nil }
    /// Whether nodes must route by these rules.
    package var isActive: Bool { !current.isEmpty || !next.isEmpty }
    /// Whether only the home shard can have keys. That includes the first version of the first change, which some nodes may not know yet.
    package var areAllKeysHome: Bool { current.isEmpty && window?.isEmpty != false }

    /// Whether some keys may have to move to the home shard.
    package var movesKeysHome: Bool {
        let (source, goal) = isCancelled ? (next, current) : (current, next)
        return source.contains { !Self.matches($0.span, goal) }
    }

    /// The share of the hash slots that follow ``goal``.
    package var percentDone: Int {
        guard let window else { return 100 }
        return 100 * (isCancelled ? SlotID.count - window.upperBound : window.lowerBound)
            / SlotID.count
    }

    // MARK: Keys

    package func placement(of key: Span<UInt8>) -> Placement {
        let wasSpread = Self.matches(key, current)
        guard let window, Self.matches(key, next) != wasSpread else {
            return wasSpread ? .spread(SlotID(key: key)) : .home
        }
        let slot = SlotID(key: key)
        if window.contains(Int(slot.rawValue)) {
            return .moving(slot, toHome: wasSpread != isCancelled)
        }
        return (slot.rawValue < window.lowerBound) != wasSpread ? .spread(slot) : .home
    }

    /// Where requests for the key go.
    package func slot(of key: Span<UInt8>) -> SlotID {
        if case .spread(let slot) = placement(of: key) { slot } else { Self.homeSlot }
    }

    /// The placement of every key that begins with `start`; `nil` if they have several.
    package func placement(ofKeysBeginning start: Span<UInt8>) -> Placement? {
        if SlotID.hashTag(of: start).count < start.count { return placement(of: start) }
        return prefix(overlapping: start) == nil ? .home : nil
    }

    /// A rule that matches `key`. A current rule precedes one that is being added.
    package func prefix(matching key: Span<UInt8>) -> String? {
        guard Self.matches(key, current) || Self.matches(key, next) else { return nil }
        let found = (current + next).first { Self.matches(key, [$0]) }
        return found.map { String(decoding: $0, as: UTF8.self) }
    }

    /// A rule that matches some key that begins with `start`.
    package func prefix(overlapping start: Span<UInt8>) -> String? {
        prefixes(overlapping: start).first
    }

    /// All such rules, beginning with those that match every such key.
    package func prefixes(overlapping start: Span<UInt8>) -> [String] {
        let name = [UInt8](copying: start).drop { $0 == UInt8(ascii: "{") }
        let longer = all.filter { $0.starts(with: name) && !Self.matches(start, [$0]) }
        return prefixes(matching: start) + longer.map { String(decoding: $0, as: UTF8.self) }
    }

    package func prefixes(matching key: Span<UInt8>) -> [String] {
        all.filter { Self.matches(key, [$0]) }.map { String(decoding: $0, as: UTF8.self) }
    }

    /// A rule that may put `key` on another shard than a key that begins with `start`, or take both from the home shard.
    package func prefix(separating key: Span<UInt8>, fromKeysBeginning start: Span<UInt8>)
        -> String?
    {
        let own = all.first { Self.matches(key, [$0]) }
        return own.map { String(decoding: $0, as: UTF8.self) } ?? prefix(overlapping: start)
    }

    /// Leading braces are skipped, so that `{stream}:dead` stays with its stream. The prefix `*` matches every key.
    private static func matches(_ key: Span<UInt8>, _ prefixes: [[UInt8]]) -> Bool {
        var start = 0
        while start < key.count, key[start] == UInt8(ascii: "{") { start += 1 }
        for index in prefixes.indices {
            let bytes = prefixes[index]
            let prefix = bytes.span
            if prefix[0] == UInt8(ascii: "*") { return true }
            guard prefix.count <= key.count - start else { continue }
            var count = 0
            while count < prefix.count, key[start &+ count] == prefix[count] { count &+= 1 }
            if count == prefix.count { return true }
        }
        return false
    }

    // MARK: Changes

    /// The shell command that removes a rule.
    package static func command(removing prefix: String) -> String {
        let quoted = prefix.split(separator: "'", omittingEmptySubsequences: false)
            .joined(separator: #"'\''"#)
        return "martlet spread --remove\(prefix.hasPrefix("-") ? "=" : " ")'\(quoted)'"
    }

    /// The first version of a change. Its window is empty.
    package func changing(to prefixes: [String]) throws(Failure) -> Self {
        precondition(!isChanging, "version \(version) of the spread rules is not finished")
        var rules = self
        (rules.version, rules.window) = (version + 1, 0..<0)
        rules.next = Self.normalized(prefixes.map { Array($0.utf8) })
        try rules.validate()
        return rules
    }

    /// The next window of up to `width` slots, or the end of the change. Every moving key must be at its destination.
    package func advanced(by width: Int) -> Self {
        guard let window else {
            preconditionFailure("version \(version) of the spread rules is finished")
        }
        var rules = self
        rules.version += 1
        if isCancelled, window.lowerBound > 0 {
            rules.window = max(0, window.lowerBound - width)..<window.lowerBound
        } else if !isCancelled, window.upperBound < SlotID.count {
            rules.window = window.upperBound..<min(SlotID.count, window.upperBound + width)
        } else {
            let goal = isCancelled ? current : next
            (rules.current, rules.next, rules.window, rules.isCancelled) = (goal, goal, nil, false)
        }
        return rules
    }

    /// Cancels the change, or resumes a cancelled one.
    package func reversed() -> Self {
        precondition(isChanging, "version \(version) of the spread rules is finished")
        var rules = self
        (rules.version, rules.isCancelled) = (version + 1, !isCancelled)
        return rules
    }

    /// Whether the metadata may replace `former` with these rules. Skipping versions restores rules that only the shards still have.
    package func mayFollow(_ former: Self) -> Bool {
        guard version == former.version + 1 else { return version > former.version }
        guard former.isChanging else { return self == (try? former.changing(to: nextPrefixes)) }
        return self == former.reversed() || self == former.advanced(by: max(1, window?.count ?? 1))
    }

    private func validate() throws(Failure) {
        for prefix in all where prefix != [UInt8(ascii: "*")] {
            let name = String(decoding: prefix, as: UTF8.self).debugDescription
            guard !prefix.isEmpty, prefix.allSatisfy({ 0x21...0x7E ~= $0 }) else {
                throw Failure(
                    text: "\(name) is not a prefix: expected printable ASCII without spaces")
            }
            guard !prefix.contains(where: "*{}".utf8.contains) else {
                throw Failure(
                    text:
                        "\(name) is not a prefix: give the beginning of the keys without '*' or braces, as in cache:"
                )
            }
        }
        guard all.reduce(0, { $0 + $1.count + 2 }) <= Self.byteLimit else {
            throw Failure(
                text: "the prefixes exceed \(Self.byteLimit) bytes, counting two more for each")
        }
    }

    private var all: [[UInt8]] { Self.normalized(current + next) }

    private static func normalized(_ prefixes: [[UInt8]]) -> [[UInt8]] {
        prefixes.sorted { $0.lexicographicallyPrecedes($1) }.reduce(into: []) {
            if $0.last != $1 { $0.append($1) }
        }
    }

    // MARK: Format

    /// The version, the window, and each prefix behind `=` (kept), `+` (being added) or `-` (being removed), separated by spaces.
    /// The window is `0` for none, `first>end`, or `first<end` if the change is cancelled.
    package var text: String {
        let slots = window.map { "\($0.lowerBound)\(isCancelled ? "<" : ">")\($0.upperBound)" }
        return all.reduce("\(version) \(slots ?? "0")") { text, prefix in
            let mark = !current.contains(prefix) ? "+" : next.contains(prefix) ? "=" : "-"
            return "\(text) \(mark)\(String(decoding: prefix, as: UTF8.self))"
        }
    }

    /// Accepts only what ``text`` produces.
    package init?(text: String) {
        guard text.utf8.count <= 2 * Self.byteLimit else { return nil }
        let words = text.split(separator: " ")
        guard words.count >= 2, let version = UInt32(words[0]) else { return nil }
        self.version = UInt64(version)
        let bounds = words[1].split { $0 == "<" || $0 == ">" }.compactMap { Int($0) }
        if bounds.count == 2 {
            guard
                bounds == [0, 0]
                    || 0 <= bounds[0] && bounds[0] < bounds[1] && bounds[1] <= SlotID.count
            else { return nil }
            (window, isCancelled) = (bounds[0]..<bounds[1], words[1].contains("<"))
        }
        for word in words.dropFirst(2) {
            if word.first != "+" { current.append(Array(word.utf8.dropFirst())) }
            if word.first != "-" { next.append(Array(word.utf8.dropFirst())) }
        }
        guard (try? validate()) != nil, self.text == text, isChanging || current == next else {
            return nil
        }
    }
}

extension ClusterMetadata {
    package var spreadRules: SpreadRules {
        parameters[SpreadRules.parameter].flatMap(SpreadRules.init) ?? SpreadRules()
    }

    /// Why the metadata can't take these rules.
    func objection(toSpreadRules text: String) -> String? {
        guard let rules = SpreadRules(text: text) else { return "the spread rules are malformed" }
        if plainDatabaseZero.isSharded {
            return "every key is spread already, because \(DatabaseID.kindSetting) is \"sharded\""
        }
        return rules == spreadRules || rules.mayFollow(spreadRules)
            ? nil : SpreadRules.conflict
    }
}
