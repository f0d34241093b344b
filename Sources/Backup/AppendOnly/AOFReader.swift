import Primitives
import RESP

/// Reads the commands of one file of an AOF. It holds one chunk of the file, or one command if that is larger.
///
/// Unlike ``RequestParser``, it checks every byte outside arguments, so that corruption is not taken for a cut-off end.
struct AOFReader {
    /// Returns so many bytes from an offset on; fewer only at the end of the file.
    typealias Source = (_ byteCount: Int, _ offset: Int) throws(BackupFailure) -> [UInt8]

    private enum Step {
        case command(byteCount: Int)
        /// A line that begins with `#`.
        case annotation(byteCount: Int)
        /// The item has at least so many bytes.
        case incomplete(byteCount: Int)
        case corrupt(offset: Int)
    }

    private static let argumentByteLimit = 520 << 20
    private static let annotationByteLimit = 1024

    let name: String
    var chunkByteCount = 1 << 20
    let source: Source

    /// Checks the syntax, and returns where the last command ends that is complete and not part of an unfinished transaction.
    func committedEnd(of range: Range<Int>) throws(BackupFailure) -> Int {
        var transactionStart: Int?
        let end = try forEachCommand(in: range) { request, offset in
            guard request.count == 1 else { return }
            if request[0].equalsIgnoringCase("multi") {
                transactionStart = transactionStart ?? offset
            } else if request[0].equalsIgnoringCase("exec") {
                transactionStart = nil
            }
        }
        return transactionStart ?? end
    }

    /// Visits each complete command with its offset, and returns where the last one ends.
    func forEachCommand(
        in range: Range<Int>, _ visit: (borrowing Request, Int) throws(BackupFailure) -> Void
    ) throws(BackupFailure) -> Int {
        var (offset, wantedCount) = (range.lowerBound, chunkByteCount)
        var arguments: [Argument] = []
        while offset < range.upperBound {
            let count = min(wantedCount, range.upperBound - offset)
            let chunk = try source(count, offset)
            guard chunk.count == count else { throw .badImport("\(name) shrank while it was read") }
            var rest = chunk.span
            parsing: while true {
                switch Self.parse(rest, into: &arguments) {
                case .command(let byteCount):
                    let request = Request(
                        bytes: rest.extracting(first: byteCount), arguments: arguments.span)
                    try visit(request, offset)
                    rest = rest.extracting(droppingFirst: byteCount)
                    offset += byteCount
                case .annotation(let byteCount):
                    rest = rest.extracting(droppingFirst: byteCount)
                    offset += byteCount
                case .incomplete(let byteCount):
                    guard offset + byteCount <= range.upperBound else { return offset }
                    wantedCount = max(chunkByteCount, byteCount, 2 * rest.count)
                    break parsing
                case .corrupt(let position):
                    throw .badImport(
                        "\(name) is corrupt at byte \(offset + position), in the command that begins at byte \(offset). "
                            + "'redis-check-aof --fix' can cut a copy off there")
                }
            }
        }
        return offset
    }

    private static func parse(_ bytes: Span<UInt8>, into arguments: inout [Argument]) -> Step {
        if !bytes.isEmpty, bytes[0] == UInt8(ascii: "#") {
            for index in 0..<min(bytes.count, annotationByteLimit) where bytes[index] == 0x0A {
                return .annotation(byteCount: index + 1)
            }
            return bytes.count < annotationByteLimit
                ? .incomplete(byteCount: bytes.count + 1) : .corrupt(offset: 0)
        }
        var position = 0
        /// What it means that parsing has stopped at `position`.
        func stop(at position: Int, of count: Int) -> Step {
            position < count ? .corrupt(offset: position) : .incomplete(byteCount: position + 1)
        }
        guard let count = length(after: "*", in: bytes, at: &position) else {
            return stop(at: position, of: bytes.count)
        }
        guard count > 0 else { return .corrupt(offset: 0) }
        arguments.removeAll(keepingCapacity: true)
        for _ in 0..<count {
            guard let byteCount = length(after: "$", in: bytes, at: &position) else {
                return stop(at: position, of: bytes.count)
            }
            guard let start = UInt32(exactly: position) else { return .corrupt(offset: position) }
            position += byteCount
            guard skip("\r", in: bytes, at: &position), skip("\n", in: bytes, at: &position) else {
                return stop(at: position, of: bytes.count)
            }
            arguments.append(Argument(offset: start, byteCount: UInt32(byteCount)))
        }
        return .command(byteCount: position)
    }

    /// Reads a line such as `$5`. After a failure, `position` is at the wrong byte or at the end.
    @inline(__always)
    private static func length(
        after sign: Unicode.Scalar, in bytes: Span<UInt8>, at position: inout Int
    ) -> Int? {
        guard skip(sign, in: bytes, at: &position) else { return nil }
        let start = position
        var value = 0
        while position < bytes.count, bytes[position] &- UInt8(ascii: "0") <= 9 {
            value = value * 10 + Int(bytes[position] - UInt8(ascii: "0"))
            guard value <= argumentByteLimit, position - start < 10 else { return nil }
            position += 1
        }
        guard position > start, skip("\r", in: bytes, at: &position),
            skip("\n", in: bytes, at: &position)
        else { return nil }
        return value
    }

    @inline(__always)
    private static func skip(_ sign: Unicode.Scalar, in bytes: Span<UInt8>, at position: inout Int)
        -> Bool
    {
        guard position < bytes.count, bytes[position] == UInt8(ascii: sign) else { return false }
        position += 1
        return true
    }
}
