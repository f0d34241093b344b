import Keyspace

/// A work queue writes to its dead letters without a request. So dead letters are never lent without their stream, and both move together.
package enum KeyFamily {
    private static let suffix = Array(":dead".utf8)
    /// Dead letters can have a work queue of their own.
    private static let depth = 3

    package static func isDeadLetters(_ key: [UInt8]) -> Bool { isDeadLetters(key.span) }

    static func isDeadLetters(_ key: Span<UInt8>) -> Bool {
        key.extracting(last: suffix.count).isSame(as: suffix.span)
    }

    /// The keys that must be in a loan with `key`, streams before their dead letters.
    package static func members(of key: [UInt8], includingDeadLetters: Bool) -> [[UInt8]] {
        var keys = [key]
        while keys.count <= depth, let stream = stream(of: keys[0]) { keys.insert(stream, at: 0) }
        for _ in 0..<depth where includingDeadLetters {
            guard let last = keys.last, let dead = Keyspace.deadLetterKey(of: last.span) else {
                break
            }
            keys.append(dead)
        }
        return keys
    }

    /// Puts dead letters right behind their streams.
    package static func ordered(_ keys: [[UInt8]]) -> [[UInt8]] {
        guard keys.contains(where: isDeadLetters) else { return keys }
        return keys.map { (root: root(of: $0), key: $0) }.sorted {
            $0.root == $1.root
                ? $0.key.count < $1.key.count : $0.root.lexicographicallyPrecedes($1.root)
        }.map(\.key)
    }

    /// Whether two neighbors of an ``ordered(_:)`` list may travel separately.
    package static func maySeparate(_ first: [UInt8], _ second: [UInt8]) -> Bool {
        stream(of: second) != first
    }

    private static func root(of key: [UInt8]) -> [UInt8] {
        var end = key.count
        while key[..<end].suffix(suffix.count).elementsEqual(suffix) { end -= suffix.count }
        return end == key.count ? key : stream(of: Array(key[..<(end + suffix.count)])) ?? key
    }

    private static func stream(of key: [UInt8]) -> [UInt8]? {
        guard isDeadLetters(key) else { return nil }
        let name = Array(key.dropLast(suffix.count))
        return [name, Array(name.dropFirst().dropLast())].first {
            Keyspace.deadLetterKey(of: $0.span) == key
        }
    }
}
