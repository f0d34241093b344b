import Commands
import Primitives

/// Decodes the compact hashes of Redis 8.10, which share their field names through templates.
///
/// | Type | Field names | Values |
/// |---|---|---|
/// | 29 | Inline | A listpack, after a template ID |
/// | 30 | By the template ID | The same |
/// | 31 | Inline | One string each |
/// | 32 | By a leading template ID | The same |
///
/// `DUMP` writes the names inline. A file defines each template once, before its keys. The layouts are those that librdb and RedisShake read.
struct RDBHashTemplates {
    static let types: ClosedRange<UInt8> = 29...32

    private var namesByID = SortedMap<UInt64, RDBStrings>()

    /// Reads a template's ID and field names. Nothing changes on failure, so it can be repeated with more bytes.
    mutating func define(from reader: inout RDBReader) throws(CommandError) {
        let id = try reader.length()
        let names = try Self.strings(count: reader.count(), &reader)
        guard namesByID.index(of: id) == nil else { throw .badFormat }
        namesByID[id] = names
    }

    /// Reads a hash of one of ``types``, and appends each field's name and value to `fields`.
    func readHash(type: UInt8, from reader: inout RDBReader, into fields: inout RDBStrings)
        throws(CommandError)
    {
        precondition(Self.types ~= type, "not a compact hash")
        let isPacked = type <= 30
        var names = RDBStrings(byteLimit: 0)
        if type == 32 {
            names = try self.names(of: reader.length())
        } else if type != 30 {
            names = try Self.inlineNames(&reader)
        }
        let values =
            try isPacked ? Self.listpack(&reader) : Self.strings(count: names.count, &reader)
        if type == 30 {
            guard values.count > 0, let id = values[0].decimalInteger(), id >= 0 else {
                throw .badFormat
            }
            names = try self.names(of: UInt64(id))
        }
        let first = isPacked ? 1 : 0
        guard values.count == first + names.count else { throw .badFormat }
        for index in 0..<names.count {
            try fields.append(names[index])
            try fields.append(values[first + index])
        }
    }

    private func names(of id: UInt64) throws(CommandError) -> RDBStrings {
        guard let names = namesByID[id] else { throw .badFormat }
        return names
    }

    /// 0 and a listpack, or 1, a count and strings.
    private static func inlineNames(_ reader: inout RDBReader) throws(CommandError) -> RDBStrings {
        if try reader.length(in: 0...1) == 0 { return try listpack(&reader) }
        return try strings(count: reader.count(), &reader)
    }

    private static func listpack(_ reader: inout RDBReader) throws(CommandError) -> RDBStrings {
        var strings = RDBStrings(byteLimit: RDBReader.noByteLimit)
        try reader.unpack(.listpack, into: &strings)
        return strings
    }

    private static func strings(count: Int, _ reader: inout RDBReader) throws(CommandError)
        -> RDBStrings
    {
        var strings = RDBStrings(byteLimit: RDBReader.noByteLimit)
        for _ in 0..<count { try reader.string(into: &strings) }
        return strings
    }
}
