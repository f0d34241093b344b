import Glibc
import RESP

/// Checks the replies of a load against what they must be.
struct ReplyChecker {
    enum Verdict: Equatable {
        /// Bytes of them are missing.
        case incomplete
        /// As they must be; with their length in bytes.
        case good(Int)
        /// Anything else; ``explain(_:at:key:)`` says what.
        case other
    }

    enum Finding: Equatable {
        case incomplete
        /// The node sends the client elsewhere; the command wasn't executed.
        case moved(byteCount: Int)
        /// The node can't at present; the command wasn't executed.
        case refused(byteCount: Int)
        case wrong(String)
    }

    private let workload: Workload
    private let replyCount: Int
    private let template: KeyTemplate
    /// The template as it is for the key that was checked last.
    private var expected: [UInt8]

    init(_ workload: Workload, values: ValuePool) {
        self.workload = workload
        replyCount = workload.requests(valueByteCount: values.valueByteCount).count
        expected = [UInt8](workload.replies(valueByteCount: values.valueByteCount).utf8)
        template = KeyTemplate(expected, values: values)
    }

    // MARK: Hot path

    /// Checks the replies to the requests for `key`.
    mutating func check(_ bytes: Span<UInt8>, at position: Int, key: UInt32) -> Verdict {
        let template = template
        let present = min(expected.count, bytes.count - position)
        let isRight = unsafe expected.withUnsafeMutableBytes { expected in
            unsafe template.write(key, to: expected, at: 0)
            return unsafe bytes.extracting(position..<position + present).withUnsafeBytes {
                guard let found = $0.baseAddress, let start = expected.baseAddress else {
                    return true
                }
                return unsafe memcmp(found, start, present) == 0
            }
        }
        guard isRight else { return .other }
        guard present == expected.count else { return .incomplete }
        let end = position + present
        let length: Verdict
        switch workload.variable {
        case nil: return .good(present)
        case .number(let range): length = checkNumber(bytes, at: end, range)
        case .numbers(let count): length = checkNumbers(bytes, at: end, count)
        case .entryID: length = checkEntryID(bytes, at: end)
        }
        guard case .good(let byteCount) = length else { return length }
        return .good(present + byteCount)
    }

    private func checkNumber(
        _ bytes: Span<UInt8>, at start: Int, _ range: ClosedRange<Int>
    ) -> Verdict {
        var index = start
        var number = 0
        while index < bytes.count, bytes[index] != UInt8(ascii: "\r") {
            guard isDigit(bytes[index]), number < 1 << 58 else { return .other }
            number = number * 10 + Int(bytes[index] - UInt8(ascii: "0"))
            index += 1
        }
        guard index + 1 < bytes.count else { return .incomplete }
        return range.contains(number) ? .good(index + 2 - start) : .other
    }

    /// Numbers with a colon before each but the first.
    private func checkNumbers(_ bytes: Span<UInt8>, at start: Int, _ count: Int) -> Verdict {
        var end = start
        for place in 0..<count {
            if place > 0 {
                guard end < bytes.count else { return .incomplete }
                guard bytes[end] == UInt8(ascii: ":") else { return .other }
                end += 1
            }
            let number = checkNumber(bytes, at: end, 0...Int.max)
            guard case .good(let byteCount) = number else { return number }
            end += byteCount
        }
        return .good(end - start)
    }

    /// Milliseconds, a hyphen and a number, with the length of all that before it.
    private func checkEntryID(_ bytes: Span<UInt8>, at start: Int) -> Verdict {
        let head = checkNumber(bytes, at: start, 3...41)
        guard case .good(let headByteCount) = head else { return head }
        var index = start + headByteCount
        var hyphenCount = 0
        while index < bytes.count, bytes[index] != UInt8(ascii: "\r") {
            if bytes[index] == UInt8(ascii: "-") {
                hyphenCount += 1
            } else if !isDigit(bytes[index]) {
                return .other
            }
            index += 1
        }
        guard index + 1 < bytes.count else { return .incomplete }
        return hyphenCount == 1 ? .good(index + 2 - start) : .other
    }

    private func isDigit(_ byte: UInt8) -> Bool {
        UInt8(ascii: "0")...UInt8(ascii: "9") ~= byte
    }

    // MARK: Rare replies

    func explain(_ bytes: Span<UInt8>, at position: Int, key: UInt32) -> Finding {
        var end = position
        var replies: [Reply] = []
        do throws(ReplyDecodingError) {
            while replies.count < replyCount {
                guard let reply = try ReplyDecoder.decode(bytes, at: &end) else {
                    return .incomplete
                }
                replies.append(reply)
            }
        } catch {
            return .wrong(error.description)
        }
        for case .error(let text) in replies {
            if text.hasPrefix("MOVED ") || text.hasPrefix("ASK ") {
                return .moved(byteCount: end - position)
            }
            if ["TRYAGAIN", "CLUSTERDOWN", "LOADING"].contains(where: { text.hasPrefix($0) }) {
                return .refused(byteCount: end - position)
            }
        }
        let answer = replies.map { "\($0)" }.joined(separator: ", ")
        return .wrong("\(workload.rawValue) of key number \(key) answered \(answer)")
    }
}
