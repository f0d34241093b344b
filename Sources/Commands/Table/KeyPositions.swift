import Primitives
import RESP

/// Which arguments are keys. Small, since dispatch copies it.
package struct KeyPositions: Sendable {
    private let places: (first: Int16, last: Int16, step: Int16, countIndex: Int8)
    /// How to find a second key among the options. ``last`` is 0 then: so other commands never have to look at this.
    package private(set) var destination: DestinationOption?
    /// See ``token``; 0 when there is none.
    private let packedToken: UInt64

    /// The first key's index; 0 when there are no keys. The least that it can be when ``token`` says where they
    /// are.
    package var first: Int { Int(places.first) }
    /// The last key's index; counted from the end when negative.
    package var last: Int { Int(places.last) }
    package var step: Int { Int(places.step) }
    /// The index of the argument that says how many keys there are; 0 when ``last`` does.
    package var countIndex: Int { Int(places.countIndex) }

    /// The word behind which the keys are, as in `STREAMS key [key ...] id [id ...]`: half of the arguments
    /// behind it are keys. `nil` when their places don't depend on a word.
    package var token: String? {
        guard packedToken != 0 else { return nil }
        let bytes = (0..<8).map { UInt8(truncatingIfNeeded: packedToken >> ($0 * 8)) }
        return String(decoding: bytes.prefix { $0 != 0 }, as: UTF8.self).uppercased()
    }

    package static let none = KeyPositions(first: 0, last: 0, step: 0)

    init(first: Int, last: Int, step: Int) {
        places = (Int16(first), Int16(last), Int16(step), 0)
        packedToken = 0
    }

    init(firstAnd destination: DestinationOption) {
        self.init(first: 1, last: 0, step: 1)
        self.destination = destination
    }

    /// Whether a key comes before the count of the others, as in `destination numkeys key [key ...]`.
    var hasKeyBeforeCount: Bool { first < countIndex }

    init(countedAt countIndex: Int, first: Int, step: Int) {
        places = (Int16(first), 0, Int16(step), Int8(countIndex))
        packedToken = 0
    }

    /// - Parameters:
    ///   - token: Up to 8 letters.
    ///   - first: The least index of the first key: the token is looked for from the one before.
    init(behind token: String, first: Int) {
        precondition(1...8 ~= token.utf8.count, "keys behind the word \(token)")
        places = (Int16(first), 0, 1, 0)
        packedToken = [UInt8](token.utf8).span.lowercasedWord(from: 0)
    }

    /// Whether the first argument is the only key.
    package var isFirstArgument: Bool { first == 1 && last == 1 && countIndex == 0 }

    // MARK: Hot path

    /// Where a request of `count` arguments has its key, if it has only one.
    package func likelyIndex(among count: Int) -> Int { packedToken == 0 ? first : count &- 2 }

    /// The slot of the keys. When their count is wrong, that of what would be the first: the command
    /// answers the error.
    package func slot(of request: borrowing Request) -> SlotVerdict {
        guard first > 0 else { return .none }
        let range = range(in: request, after: 0) ?? first..<first + 1
        guard !range.isEmpty else { return slotWithDestination(of: request) }
        let slot = SlotID(key: request[range.lowerBound])
        var index = range.lowerBound + (hasKeyBeforeCount ? 2 : step)
        while index < range.upperBound {
            guard SlotID(key: request[index]) == slot else { return .crossSlot }
            index += step
        }
        return .one(slot)
    }

    @inline(never)
    private func slotWithDestination(of request: borrowing Request) -> SlotVerdict {
        guard let destination, first < request.count else { return .none }
        let slot = SlotID(key: request[first])
        guard let index = destination.index(in: request) else { return .one(slot) }
        return SlotID(key: request[index]) == slot ? .one(slot) : .crossSlot
    }

    /// Which arguments of `request` are keys.
    ///
    /// - Parameters:
    ///   - request: A request, or one behind other words.
    ///   - start: How many words come before the command.
    /// - Returns: `nil` when there are none, though the command has keys.
    package func indices(in request: borrowing Request, after start: Int = 0) -> [Int]? {
        guard first > 0 else { return [] }
        guard let range = range(in: request, after: start), !range.isEmpty else {
            guard let destination, start + first < request.count else { return nil }
            return [start + first, destination.index(in: request, after: start)].compactMap { $0 }
        }
        var indices = Array(stride(from: range.lowerBound, to: range.upperBound, by: step))
        if hasKeyBeforeCount { indices.remove(at: 1) }
        return indices
    }

    /// The index of the key if `request` certainly has just one. Unlike ``indices(in:after:)``, it doesn't allocate.
    package func onlyIndex(in request: borrowing Request) -> Int? {
        guard first > 0, let range = range(in: request, after: 0), range.count == 1 else {
            return nil
        }
        return range.lowerBound
    }

    /// Whether the request says where its keys are; a script's may have none.
    package func areNamed(in request: borrowing Request) -> Bool {
        first > 0 && range(in: request, after: 0) != nil
    }

    /// From the first key to the last, with what is between them; `nil` when the request doesn't say where they
    /// are.
    func range(in request: borrowing Request, after start: Int) -> Range<Int>? {
        if packedToken != 0 { return rangeBehindToken(in: request, after: start) }
        let first = start + first
        guard countIndex > 0 else {
            let count = request.count - start
            let end = start + min(last < 0 ? count + last + 1 : last + 1, count)
            return first..<max(first, end)
        }
        let countIndex = start + countIndex
        guard countIndex < request.count, let keyCount = request[countIndex].decimalInteger(),
            1...Int64(Int32.max) ~= keyCount
        else { return nil }
        let last = countIndex + 1 + (Int(keyCount) - 1) * step
        return last < request.count ? first..<last + 1 : nil
    }

    private func rangeBehindToken(
        in request: borrowing Request, after start: Int
    ) -> Range<Int>? {
        let byteCount = 8 - packedToken.leadingZeroBitCount / 8
        for index in start + first - 1..<max(request.count, start + first - 1)
        where request[index].count == byteCount
            && request[index].lowercasedWord(from: 0) == packedToken
        {
            let keyCount = (request.count - index - 1) / 2
            return keyCount > 0 ? index + 1..<index + 1 + keyCount : nil
        }
        return nil
    }
}
