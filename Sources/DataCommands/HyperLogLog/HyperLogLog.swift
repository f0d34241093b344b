import Commands
import Primitives

/// A HyperLogLog as Redis keeps it in a string:
///
///     "HYLL" | form: 0 dense, 1 sparse | 3 unused bytes | cached count: 8 bytes | registers
///
/// The highest bit of the cached count's last byte says that it is stale. Martlet never reads that count, but each
/// change marks it as stale, for a Redis that may get the string later.
enum HyperLogLog {
    enum Form: UInt8 {
        case dense = 0
        case sparse = 1
    }

    static let headerByteCount = 16
    static let staleMark = (offset: 15, bit: UInt8(0x80))

    /// Its one run covers all registers.
    static let empty = header(.sparse) + [0x7f, 0xff]

    static func header(_ form: Form) -> [UInt8] {
        [0x48, 0x59, 0x4c, 0x4c, form.rawValue, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, staleMark.bit]
    }

    /// - Throws: When `string` is no HyperLogLog. The runs of a sparse one are checked when they are read.
    static func form(of string: Span<UInt8>) throws(CommandError) -> Form {
        guard string.count >= headerByteCount,
            string.extracting(first: 4).equals(("HYLL" as StaticString).bytes),
            let form = Form(rawValue: string[4]),
            form == .sparse || string.count == DenseRegisters.byteCount
        else { throw CommandError("WRONGTYPE Key is not a valid HyperLogLog string value.") }
        return form
    }

    /// What it costs to read all registers, as ``CommandReport/work``.
    static func work(toRead string: Span<UInt8>, _ form: Form) -> Int {
        string.count * (form == .dense ? 2 : 8)
    }
}

extension CommandError {
    static let corruptHyperLogLog = CommandError("INVALIDOBJ Corrupted HLL object detected")
}
