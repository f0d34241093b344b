import RESP

/// Where a request says for how long it may wait: in `BLOCK milliseconds`, among the options that a command's line has; or in
/// seconds, as `timeout:double`, which is either its last argument or follows only single words.
package struct BlockOption: Sendable {
    private struct Option {
        var name: [UInt8]
        var isBlock: Bool
        /// How many words belong to it; `nil` if all that follow do.
        var valueCount: Int?
    }

    /// The index of the first option. Without options, that of the seconds; -1 for the last.
    private let first: Int
    private let options: [Option]

    /// - Returns: `nil` for a command without the option.
    init?(of line: SyntaxLine) {
        let seconds = line.arguments.firstIndex { $0.name == "timeout" && $0.kind == .double }
        if let seconds {
            first = seconds == line.arguments.count - 1 ? -1 : line.names.count + seconds
            options = []
            return
        }
        let start = line.arguments.firstIndex { $0.token != nil } ?? line.arguments.endIndex
        options = line.arguments[start...].compactMap { argument in
            argument.token.map {
                Option(
                    name: Array($0.utf8), isBlock: $0 == "BLOCK", valueCount: argument.valueCount)
            }
        }
        guard options.contains(where: \.isBlock) else { return nil }
        first = line.names.count + start
    }

    /// Whether every request has the time, as an argument without a token.
    package var isMandatory: Bool { options.isEmpty }

    /// Whether any argument could be the token `BLOCK`: much cheaper than ``index(in:)``.
    package static func mayBe(in request: borrowing Request) -> Bool {
        for index in 0..<request.count where request.arguments[index].byteCount == 5 {
            if request[index][0] | 0x20 == UInt8(ascii: "b") { return true }
        }
        return false
    }

    /// The index of the time; `nil` when the request doesn't ask to wait.
    package func index(in request: borrowing Request) -> Int? {
        if options.isEmpty { return first < 0 ? request.count - 1 : first }
        var index = first
        while index + 1 < request.count {
            let word = request[index]
            // What belongs to an option may be any word.
            guard let option = options.first(where: { word.equalsIgnoringCase($0.name.span) }),
                let valueCount = option.valueCount
            else { return nil }
            if option.isBlock { return index + 1 }
            index += 1 + valueCount
        }
        return nil
    }

    /// The request with what is left of its time after some of it.
    ///
    /// - Parameters:
    ///   - request: A request that has waited.
    ///   - elapsed: For how many milliseconds.
    /// - Returns: The same request, which asks to wait for as much less; at least for a millisecond, since 0
    ///   stands for ever.
    package func shorten(_ request: borrowing Request, by elapsed: Int64) -> [UInt8] {
        guard let index = index(in: request),
            let time = options.isEmpty
                ? try? request[index].timeout() : request[index].decimalInteger(), time > 0
        else { return [UInt8](copying: request.bytes) }
        var words = Self.words(of: request)
        words[index] = Array("\(max(time - elapsed, 1))\(options.isEmpty ? "e-3" : "")".utf8)
        return Self.encode(words)
    }

    /// Whether the request has the least time that ``shorten(_:by:)`` leaves.
    package func isUsedUp(in request: borrowing Request) -> Bool {
        guard let index = index(in: request) else { return false }
        return request[index].equalsIgnoringCase(text: options.isEmpty ? "1e-3" : "1")
    }

    /// A request with `BLOCK` as one that doesn't ask to wait.
    package func remove(from request: borrowing Request) -> [UInt8] {
        var words = Self.words(of: request)
        if let index = index(in: request) { words.removeSubrange(index - 1...index) }
        return Self.encode(words)
    }

    private static func words(of request: borrowing Request) -> [[UInt8]] {
        var words: [[UInt8]] = []
        for position in 0..<request.count { words.append(request.copy(position)) }
        return words
    }

    private static func encode(_ words: [[UInt8]]) -> [UInt8] {
        var request: [UInt8] = []
        request.append(request: words)
        return request
    }
}
