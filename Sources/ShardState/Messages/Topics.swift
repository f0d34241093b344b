import Commands
import Keyspace
import Primitives

/// Channels, patterns and prefixes that somebody listens to, each with a value.
package struct Topics<Value> {
    private var tables = [NameTable<Value>](
        repeating: NameTable(), count: TopicKind.allCases.count)
    private var patterns = Beginnings()
    private var prefixes = Beginnings()
    /// How many are channels of keyspace events.
    private(set) var eventChannelCount = 0

    package init() {}

    package subscript(kind: TopicKind) -> NameTable<Value> {
        _read { yield tables[Int(kind.rawValue)] }
    }

    package subscript(kind: TopicKind, valueAt index: Int) -> Value {
        _read { yield tables[Int(kind.rawValue)][valueAt: index] }
        _modify { yield &tables[Int(kind.rawValue)][valueAt: index] }
    }

    /// Adds a topic unless it is there. A pattern that is no ``GlobPattern`` matches nothing.
    package mutating func insert(
        _ kind: TopicKind, _ name: Span<UInt8>, _ value: @autoclosure () -> Value
    ) -> (index: Int, isNew: Bool) {
        let place = tables[Int(kind.rawValue)].insert(name, value())
        guard place.isNew else { return place }
        switch kind {
        case .pattern:
            if let glob = GlobPattern(name) { patterns.add(name, glob) }
        case .prefix: prefixes.add(name, nil)
        case .channel: if EventChannel.isOne(name) { eventChannelCount += 1 }
        case .shardChannel: break
        }
        return place
    }

    package mutating func remove(_ kind: TopicKind, _ name: Span<UInt8>) {
        guard tables[Int(kind.rawValue)].remove(name) != nil else { return }
        switch kind {
        case .pattern: patterns.remove(name, isPattern: true)
        case .prefix: prefixes.remove(name, isPattern: false)
        case .channel: if EventChannel.isOne(name) { eventChannelCount -= 1 }
        case .shardChannel: break
        }
    }

    /// Where the patterns are that match a channel's name, or the prefixes of a key.
    ///
    /// - Parameters:
    ///   - kind: `pattern` or `prefix`.
    ///   - name: The channel or the key.
    ///   - work: Grows by what it took, in bytes worked on.
    /// - Returns: Indices for ``subscript(_:valueAt:)``.
    package func indices(of kind: TopicKind, matching name: Span<UInt8>, work: inout Int) -> [Int] {
        guard !self[kind].isEmpty else { return [] }
        let found =
            kind == .pattern
            ? patterns.names(matching: name, work: &work)
            : prefixes.names(matching: name, work: &work)
        return found.compactMap { self[kind].index(of: $0.span) }
    }

    /// A loop's or a shard's part of the answer to `PUBSUB`.
    package func counts(for census: Census, _ count: (Value) -> Int) -> [Census.Count] {
        var items = self[census.kind].items
        switch census.form {
        case .names(let pattern?): items = items.filter { pattern.matches($0.name.span) }
        case .names(nil), .nameCount: break
        case .counts(let names):
            let indices = names.compactMap { self[census.kind].index(of: $0.span) }.sorted()
            items = indices.indices.filter { $0 == 0 || indices[$0] != indices[$0 - 1] }
                .map { items[indices[$0]] }
        }
        return items.map { Census.Count(name: $0.name, count: count($0.value)) }
            .filter { $0.count > 0 }
    }
}

extension Topics<Int> {
    /// The subscribers of a channel, and of the patterns that match it.
    func receivers(of channel: Span<UInt8>, _ kind: TopicKind, work: inout Int) -> Int {
        var count = self[kind].index(of: channel).map { self[kind, valueAt: $0] } ?? 0
        if kind == .channel, !self[.pattern].isEmpty {
            for index in indices(of: .pattern, matching: channel, work: &work) {
                count += self[.pattern, valueAt: index]
            }
        }
        return count
    }
}

/// Patterns or prefixes by the bytes that every match begins with, so that a name is compared with few of them.
private struct Beginnings {
    private var names = NameTable<NameTable<GlobPattern?>>()
    /// How many have a beginning of each length.
    private var lengths = SortedMap<Int, Int>()

    /// - Parameters:
    ///   - name: A pattern or a prefix.
    ///   - pattern: `nil` for a prefix.
    mutating func add(_ name: Span<UInt8>, _ pattern: GlobPattern?) {
        let length = Self.length(of: name, isPattern: pattern != nil)
        let index = names.insert(name.extracting(first: length), NameTable()).index
        names[valueAt: index].insert(name, pattern)
        lengths[length, default: 0] += 1
    }

    mutating func remove(_ name: Span<UInt8>, isPattern: Bool) {
        let length = Self.length(of: name, isPattern: isPattern)

        guard let index = names.index(of: name.extracting(first: length)),
            let position = names[valueAt: index].index(of: name)
        else { return }
        names[valueAt: index].remove(at: position)
        if names[valueAt: index].isEmpty { names.remove(at: index) }
        lengths[length, default: 0] -= 1
        if lengths[length] == 0 { lengths[length] = nil }
    }

    func names(matching name: Span<UInt8>, work: inout Int) -> [[UInt8]] {
        var found: [[UInt8]] = []
        for length in lengths.keys where length <= name.count {
            work += length
            guard let index = names.index(of: name.extracting(first: length)) else { continue }
            for item in names[valueAt: index].items {
                let (known, pattern) = (item.name, item.value)
                work += workOfComparison + (pattern?.work(for: name.count) ?? 0)
                if pattern?.matches(name)
                    ?? name.extracting(first: known.count).isSame(as: known.span)
                {
                    found.append(known)
                }
            }
        }
        return found
    }

    private static func length(of name: Span<UInt8>, isPattern: Bool) -> Int {
        let limit = min(name.count, beginningByteLimit)
        for index in 0..<limit where isPattern && "*?[\\".utf8.contains(name[index]) {
            return index
        }
        return limit
    }
}

/// The channels of keyspace events.
package enum EventChannel {
    package static func isOne(_ name: Span<UInt8>) -> Bool {
        name.extracting(first: 5).isSame(as: beginning.span)
    }

    /// Whether a pattern's literal beginning allows it to match one.
    package static func mayMatch(pattern: [UInt8]) -> Bool {
        zip(pattern.prefix { !"*?[\\".utf8.contains($0) }, beginning).allSatisfy(==)
    }

    /// By database number: what precedes a key, or an event's name, in a channel.
    static let keyPrefixes = (0...UInt8.max).map { Array("__keyspace@\($0)__:".utf8) }
    static let eventPrefixes = (0...UInt8.max).map { Array("__keyevent@\($0)__:".utf8) }

    private static let beginning = Array("__key".utf8)
}

/// A name is looked up once for each length up to this.
private let beginningByteLimit = 64
private let workOfComparison = 16
