import Primitives
import RESP

/// The commands of the last requests: the next one of a pipeline or an entry mostly has one of them too, and then its beginning
/// needn't be parsed again. For the requests of one parser.
package struct RecentCommands {
    /// What follows from a request's command and its count of arguments.
    package struct Facts {
        /// In the ``DispatchTable``; -1 where it is to be looked for.
        package var row: Int16 = -1
        /// Before ``FastPath/restricted(key:byteCount:limit:)``.
        package var path = FastPath.general
        /// Whether it is a ``DispatchTable/Row/isPlainWrite``, or a message, with the right count.
        package var isPlainWrite = false
        /// Whether its one key is the first argument, and no stream's.
        package var hasPlainKey = false
        /// Whether its first argument is a key.
        package var beginsWithKey = false
        /// Whether its client is suspended until it is answered, whatever its options.
        package var alwaysBlocks = false
    }

    /// The bytes with which a request begins, up to the end of its command's name.
    private struct Beginning {
        static let byteCount = 24

        /// No request begins with zeros.
        private var words: (UInt64, UInt64, UInt64) = (0, 0, 0)
        private var masks: (UInt64, UInt64) = (0, 0)

        init() {}

        /// `bytes` must have ``byteCount``, and the name must end behind the first word.
        init(of bytes: Span<UInt8>, upTo end: Int) {
            masks = (.max >> (8 * max(0, 16 - end)), .max >> (8 * (24 - end)))
            words = words(of: bytes)
        }

        @inline(__always)
        func isOf(_ bytes: Span<UInt8>) -> Bool { words(of: bytes) == words }

        @inline(__always)
        private func words(of bytes: Span<UInt8>) -> (UInt64, UInt64, UInt64) {
            (
                bytes.littleEndian(UInt64.self, at: 0),
                bytes.littleEndian(UInt64.self, at: 8) & masks.0,
                bytes.littleEndian(UInt64.self, at: 16) & masks.1
            )
        }
    }

    private struct Command {
        var beginning = Beginning()
        var argumentCount = 0
        var name = Argument(offset: 0, byteCount: 0)
        var facts = Facts()
    }

    private var last = Command()
    private var second = Command()
    private var third = Command()

    package init() {}

    // MARK: Hot path

    /// Of the request that was parsed last, if it was kept.
    package var facts: Facts { last.facts }

    /// Has `ahead` parse the request at the start of `bytes`.
    @inline(__always)
    package mutating func parse<Note>(
        _ bytes: Span<UInt8>, into ahead: inout RequestsAhead<Note>, by parser: RequestParser,
        _ table: borrowing DispatchTable
    ) -> ParsedRequest {
        guard bytes.count >= Beginning.byteCount, last.beginning.isOf(bytes) else {
            return parseOther(bytes, into: &ahead, by: parser, table)
        }
        return ahead.parse(bytes, count: last.argumentCount, name: last.name, by: parser)
    }

    @inline(never)
    private mutating func parseOther<Note>(
        _ bytes: Span<UInt8>, into ahead: inout RequestsAhead<Note>, by parser: RequestParser,
        _ table: borrowing DispatchTable
    ) -> ParsedRequest {
        let isLongEnough = bytes.count >= Beginning.byteCount
        swap(&last, &second)
        var isKnown = isLongEnough && last.beginning.isOf(bytes)
        if !isKnown {
            swap(&last, &third)
            isKnown = isLongEnough && last.beginning.isOf(bytes)
        }
        if isKnown {
            return ahead.parse(bytes, count: last.argumentCount, name: last.name, by: parser)
        }
        let parsed = ahead.parse(bytes, by: parser)
        last = Command()
        guard parsed.isKept else { return parsed }
        find(ahead.request(parsed, in: bytes), in: table)
        let end = Int(last.name.offset) + Int(last.name.byteCount)
        if isLongEnough, last.facts.row >= 0, end <= Beginning.byteCount {
            last.beginning = Beginning(of: bytes, upTo: end)
        }
        return parsed
    }

    private mutating func find(_ request: borrowing Request, in table: borrowing DispatchTable) {
        guard let row = table.names.find(request[0]) else { return }
        (last.argumentCount, last.name) = (request.count, request.arguments[0])
        last.facts.row = Int16(row)
        guard table.rows[row].acceptsCount(request.count) else { return }
        last.facts.path = FastPath(table.rows[row], argumentCount: request.count)
        last.facts.beginsWithKey = table.rows[row].keys.first == 1
        last.facts.alwaysBlocks = table.rows[row].alwaysBlocks
        last.facts.isPlainWrite = table.rows[row].isPlainWrite || last.facts.path == .message
        if table.rows[row].isSimple { last.facts.hasPlainKey = !table.rows[row].isOfStreams }
    }
}
