import Commands
import Primitives
import RESP

/// The function libraries of an AOF. They are only collected here: the cluster compiles them.
struct AOFLibraries {
    /// The version and the checksum that end a payload of `FUNCTION DUMP`.
    private static let footerByteCount = 10

    private var texts = SortedMap<String, [UInt8]>()

    /// As `FUNCTION DUMP` would answer, with a blank footer.
    var payload: [UInt8] {
        var bytes: [UInt8] = []
        for text in texts.values {
            // The opcode, and the mark of a 32-bit length.
            bytes += [0xF5, 0x80]
            bytes.append(littleEndian: UInt32(text.count).byteSwapped)
            bytes += text
        }
        return bytes + [UInt8](repeating: 0, count: Self.footerByteCount)
    }

    /// Replaces a library of the same name.
    mutating func add(_ text: [UInt8]) {
        let line = Array(text.prefix { $0 != 0x0A })
        let words = (try? InlineCommand.split(line.span)) ?? []
        let option = words.map { String(decoding: $0, as: UTF8.self) }
            .first { $0.lowercased().hasPrefix("name=") }
        texts[String(option?.dropFirst("name=".count) ?? "")] = text
    }

    /// Applies a `FUNCTION` command that has succeeded in Redis.
    mutating func apply(_ request: borrowing Request) throws(CommandError) {
        if request[1].equalsIgnoringCase("flush") {
            texts.removeAll()
        } else if request.count < 3 {
            throw .syntax
        } else if request[1].equalsIgnoringCase("load") {
            add(request.copy(request.count - 1))
        } else if request[1].equalsIgnoringCase("delete") {
            texts[String(decoding: request.copy(2), as: UTF8.self)] = nil
        } else if request[1].equalsIgnoringCase("restore") {
            if request.count > 3, request[3].equalsIgnoringCase("flush") { texts.removeAll() }
            // A payload has the records of an RDB file. A checksum of zero is not checked.
            let records = request.copy(2).dropLast(Self.footerByteCount)
            let end: [UInt8] = [0xFF, 0, 0, 0, 0, 0, 0, 0, 0]
            let file = ImportedFile(named: "", contents: Array("REDIS0010".utf8) + records + end)
            guard let summary = try? file.check(zero: .whole(0), now: 0, report: { _ in }) else {
                throw CommandError("ERR the payload is corrupt")
            }
            for text in summary.libraries { add(text) }
        } else {
            throw .syntax
        }
    }
}
