import Commands
import Keyspace
import Primitives
import RESP

/// The replies in the output of a session that carries subrequests.
package struct SubrequestReplies {
    package let output: [UInt8]
    /// Where each is, in order.
    private let replies: [Range<Int>]

    /// - Parameter output: Whole replies.
    package init(_ output: [UInt8]) {
        self.output = output
        var start = 0
        var replies: [Range<Int>] = []
        replies.reserveCapacity(16)
        while start < output.count {
            let end = Self.end(of: output, at: start)
            replies.append(start..<end)
            start = end
        }
        self.replies = replies
    }

    /// The error that the command is answered with; `nil` if every subrequest succeeded. Some subrequests of
    /// a write may be done though others failed.
    package func error(isWrite: Bool) -> String? {
        let errors = replies.filter { output[$0.lowerBound] == UInt8(ascii: "-") }
        guard let first = errors.first else { return nil }
        let isUncertain = errors.contains { output[$0].starts(with: "-UNCERTAIN".utf8) }
        guard isWrite, isUncertain || errors.count < replies.count else {
            return String(
                decoding: output[first.lowerBound + 1..<first.upperBound - 2], as: UTF8.self)
        }
        return CommandError.partlyDone.text
    }

    /// The sum of replies that are numbers.
    package var sum: Int64 {
        replies.reduce(0) { $0 + Int64(Self.number(of: output, at: $1.lowerBound)) }
    }

    package var numbers: [Int] { replies.map { Self.number(of: output, at: $0.lowerBound) } }

    package var errors: [String] {
        replies.filter { output[$0.lowerBound] == UInt8(ascii: "-") }.map {
            String(decoding: output[$0].dropFirst().dropLast(2), as: UTF8.self)
        }
    }

    /// The contents of replies that are bulk strings.
    package var strings: [[UInt8]] {
        replies.map {
            Array(output[Self.body(of: output, at: $0.lowerBound)..<$0.upperBound].dropLast(2))
        }
    }

    package var count: Int { replies.count }

    /// Whether their session has met no failure, and holds no large buffers.
    package var areSmallSuccesses: Bool {
        replies.count <= 256 && output.count <= 64 << 10 && error(isWrite: false) == nil
    }

    /// Draws one of several replies. They come in pairs of a number and a reply: the number is the chance of
    /// the reply. `nil` when all replies are null.
    package func draw(from generator: inout SeededGenerator) -> [UInt8]? {
        var drawn: Range<Int>?
        var total = 0
        for index in stride(from: 0, to: replies.count - 1, by: 2)
        where !Self.isNull(output, at: replies[index + 1].lowerBound) {
            let weight = max(1, Self.number(of: output, at: replies[index].lowerBound))
            total += weight
            if generator.below(total) < weight { drawn = replies[index + 1] }
        }
        return drawn.map { [UInt8](output[$0]) }
    }

    /// The elements of all arrays together: how many there are, and their bytes.
    package var elements: (count: Int, bytes: [UInt8]) {
        var count = 0
        var bytes: [UInt8] = []
        for reply in replies {
            count += Self.number(of: output, at: reply.lowerBound)
            bytes.append(
                contentsOf: output[Self.body(of: output, at: reply.lowerBound)..<reply.upperBound])
        }
        return (count, bytes)
    }

    /// The elements of all arrays, at the positions that `order` gives them.
    package func elements(inOrder order: [Int]) -> [UInt8] {
        var ranges = [Range<Int>](repeating: 0..<0, count: order.count)
        var targets = order.makeIterator()
        for reply in replies {
            var start = Self.body(of: output, at: reply.lowerBound)
            while start < reply.upperBound, let target = targets.next() {
                let end = Self.end(of: output, at: start)
                ranges[target] = start..<end
                start = end
            }
        }
        var bytes: [UInt8] = []
        bytes.reserveCapacity(output.count)
        for range in ranges { bytes.append(copying: output.span.extracting(range)) }
        return bytes
    }

    /// The cursor of the only reply, a page of `SCAN`, and the array behind it.
    package var page: (cursor: UInt64, keys: [UInt8]) {
        let start = Self.body(of: output, at: 0)
        let end = Self.end(of: output, at: start)
        let digits = output[Self.body(of: output, at: start)..<end - 2]
        return (UInt64(String(decoding: digits, as: UTF8.self)) ?? 0, [UInt8](output[end...]))
    }

    // MARK: Replies, as this node writes them

    package static func number(of output: [UInt8], at start: Int) -> Int {
        Int(
            output.span.extracting(start + 1..<body(of: output, at: start) - 2).decimalInteger()
                ?? 0)
    }

    private static func isNull(_ output: [UInt8], at start: Int) -> Bool {
        output[start] == UInt8(ascii: "_")
            || output[start] == UInt8(ascii: "$") && number(of: output, at: start) < 0
    }

    /// Where the bytes behind the first line of the reply at `start` begin.
    package static func body(of output: [UInt8], at start: Int) -> Int {
        var end = start
        while output[end] != UInt8(ascii: "\n") { end += 1 }
        return end + 1
    }

    /// Where the reply at `start` ends.
    package static func end(of output: [UInt8], at start: Int) -> Int {
        let rest = body(of: output, at: start)
        switch output[start] {
        case UInt8(ascii: "$"), UInt8(ascii: "="):
            let byteCount = number(of: output, at: start)
            return byteCount < 0 ? rest : rest + byteCount + 2
        case UInt8(ascii: "*"), UInt8(ascii: "~"):
            let count = max(0, number(of: output, at: start))
            return (0..<count).reduce(rest) { end, _ in Self.end(of: output, at: end) }
        case UInt8(ascii: "%"):
            let count = 2 * number(of: output, at: start)
            return (0..<count).reduce(rest) { end, _ in Self.end(of: output, at: end) }
        default: return rest
        }
    }
}
