import Commands
import Lua
import Primitives
import RESP
import Telemetry

/// The distinct key names of a request, transaction or script.
///
/// Beyond its limit it drops the name that is most like another, so one odd key among thousands of similar ones stays.
package struct SampledKeys: Sendable {
    private static let nameLimit = 16
    /// Of a command with more keys, about this many are read, evenly spaced.
    static let argumentLimit = 64

    /// Sorted.
    package private(set) var names: [[UInt8]] = []
    /// Those of a script's calls.
    private(set) var patterns = RefusableRequests()
    /// How many keys its commands name, counting repetitions.
    private(set) var useCount = 0
    /// Whether one of its commands is a script, or has keys in several hash slots and can't be split by key.
    private(set) var needsLoan = false
    /// How many leading bytes the last dropped name shared with another. No two kept names share more.
    private var droppedLength = Int.max

    package init() {}

    /// How many distinct keys it has. Once names were dropped, repetitions count too.
    var distinctCount: Int { droppedLength == .max ? names.count : max(names.count, useCount) }

    package mutating func add(_ key: Span<UInt8>) { add(name: KeySamples.name(of: key)) }

    /// Adds the keys of a request, and the patterns through which `SORT` reads others.
    mutating func add(keysOf request: borrowing Request, _ command: Command) {
        let indices = command.keys.positions.indices(in: request) ?? []
        let step = 1 + indices.count / Self.argumentLimit
        for position in stride(from: 0, to: indices.count, by: step) {
            add(request[indices[position]])
            if position > 0, !needsLoan, command.splitting == nil {
                needsLoan =
                    SlotID(key: request[indices[position]]) != SlotID(key: request[indices[0]])
            }
        }
        useCount += indices.count
        if command.categories.contains(.scripting) { needsLoan = true }
        if step > 1, let last = indices.last { add(request[last]) }
        guard command.isSort else { return }
        for index in stride(from: 3, to: min(request.count, Self.argumentLimit), by: 1) {
            let (isBy, isGet) = (
                request[index - 1].equalsIgnoringCase(text: "by"),
                request[index - 1].equalsIgnoringCase(text: "get")
            )
            let pattern = KeySamples.name(of: request[index])
            if isBy || isGet, pattern.contains(UInt8(ascii: "*")) { add(name: pattern) }
        }
    }

    mutating func add(_ others: [SampledPattern]) {
        for pattern in others { patterns.add(pattern, .pattern) }
    }

    mutating func add(name: [UInt8]) {
        var (position, end) = (0, names.count)
        while position < end {
            let middle = (position + end) / 2
            if names[middle] == name || Self.commonLength(names[middle], name) >= droppedLength {
                return
            }
            if names[middle].lexicographicallyPrecedes(name) {
                position = middle + 1
            } else {
                end = middle
            }
        }
        names.insert(name, at: position)
        guard names.count > Self.nameLimit else { return }
        var closest = (index: 1, length: 0)
        for index in 1..<names.count {
            let length = Self.commonLength(names[index - 1], names[index])
            if length > closest.length { closest = (index, length) }
        }
        names.remove(at: closest.index)
        droppedLength = closest.length
    }

    private static func commonLength(_ left: [UInt8], _ right: [UInt8]) -> Int {
        var length = 0
        while length < min(left.count, right.count), left[length] == right[length] { length += 1 }
        return length
    }
}

/// The keys that one run of a script has declared or used.
struct SampledScript: Sendable {
    private(set) var keys: SampledKeys
    let usage: KeySamples.Usage
    let source: LuaSource
    let database: DatabaseID
    let width: Int

    /// With more declared keys than this, undeclared ones are sampled but not recognized as such.
    private static let declaredLimit = 1024

    init(
        _ request: borrowing Request, source: LuaSource, keyCount: Int, used: SampledKeys,
        in database: DatabaseID
    ) {
        (keys, self.source, self.database) = (used, source, database)
        var undeclared = used.names
        for position in 0..<min(keyCount, Self.declaredLimit) {
            let name = KeySamples.name(of: request[3 + position])
            undeclared.removeAll { $0 == name }
            if position < SampledKeys.argumentLimit { keys.add(request[3 + position]) }
        }
        usage = undeclared.isEmpty || keyCount > Self.declaredLimit ? .script : .undeclared
        width = max(keys.distinctCount, keyCount > SampledKeys.argumentLimit ? keyCount : 0)
    }
}
