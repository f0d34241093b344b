/// Classes of keyspace events, and the channels that they go to (redis.io: "Redis keyspace notifications").
package struct EventClasses: OptionSet, Sendable {
    package let rawValue: UInt16

    package init(rawValue: UInt16) { self.rawValue = rawValue }

    /// Reads a value of `notify-keyspace-events`; other letters than those of classes mean nothing.
    package init(_ text: String) {
        self = text.contains("A") ? Self(Self.all) : []
        for (bit, letter) in (Self.all + Self.others).enumerated() where text.contains(letter) {
            insert(Self(rawValue: 1 << bit))
        }
    }

    static let generic = Self("g")
    package static let string = Self("$")
    package static let list = Self("l")
    package static let set = Self("s")
    package static let hash = Self("h")
    package static let sortedSet = Self("z")
    static let expired = Self("x")
    static let evicted = Self("e")
    package static let stream = Self("t")
    /// Here: JSON documents, locks, limits and the settings of streams.
    package static let module = Self("d")
    static let new = Self("n")
    package static let miss = Self("m")
    /// Whether events go to `__keyspace@0__:key`.
    package static let byKey = Self("K")
    /// Whether they go to `__keyevent@0__:event`.
    package static let byEvent = Self("E")

    /// Whether any event goes anywhere.
    package var areOn: Bool {
        !isDisjoint(with: [.byKey, .byEvent]) && !subtracting([.byKey, .byEvent]).isEmpty
    }

    /// Whether only `expired` and `evicted` are selected.
    package var areOnlyRemovals: Bool { isSubset(of: Self.removals) }
    private static let removals = Self("KExe")

    /// Reads `EVENTS` of `STREAM.SET`, which ignores the channels `K` and `E`.
    init(captured text: String) throws(CommandError) {
        self = Self(text).subtracting([.byKey, .byEvent])
        guard !isEmpty, text.allSatisfy({ (Self.all + "nAKE").contains($0) }) else {
            throw CommandError(
                "ERR EVENTS must be letters of 'Ag$lshzxetdn', as in notify-keyspace-events")
        }
    }

    /// The letters of the classes.
    package var text: String {
        let letters = (Self.all + Self.others).enumerated().filter {
            rawValue >> $0.offset & 1 == 1
        }
        return (try? Self.canonical(String(letters.map(\.element)))) ?? ""
    }

    /// In the order in which Redis shows them; `A` stands for those.
    private static let all = "g$lshzxetd"
    /// Of these, Redis doesn't show the first beside an `A`.
    private static let others = "nKEm"

    /// What `CONFIG GET` shows of classes that are kept as `text`.
    package static func shown(_ text: String) -> String {
        text.contains("A") ? text.filter { $0 != "n" } : text
    }

    /// The classes as they are kept.
    static func canonical(_ text: String) throws(ParameterError) -> String {
        guard text.allSatisfy({ (all + others + "A").contains($0) }) else {
            throw ParameterError("Invalid event class character. Use 'Ag$lshzxeKEtmdn'.")
        }
        if text.contains("A") || all.allSatisfy({ text.contains($0) }) {
            return "A" + others.filter { text.contains($0) }
        }
        return String((all + others).filter { text.contains($0) })
    }
}
