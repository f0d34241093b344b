import Commands
import JSON

/// A value of the module type `ReJSON-RL` in encoding 3: its ID, one string of JSON text, and an end marker.
enum RDBDocument {
    /// The nine letters of the type's name in 6 bits each, and the encoding in 10.
    static let moduleID: UInt64 = 0x45E2_5238_DF91_2C03
    static let stringOpcode: UInt64 = 5
    static let endOpcode: UInt64 = 0

    /// Appends the text to `strings`, followed by its canonical form if that differs.
    ///
    /// - Returns: What the key holds if Martlet can't store the text; otherwise `nil`.
    static func read(from reader: inout RDBReader, into strings: inout RDBStrings)
        throws(CommandError) -> String?
    {
        guard try reader.length() == moduleID else { throw .notRestorable("a value of a module") }
        guard try reader.length() == stringOpcode else { throw .badFormat }
        let index = try reader.string(into: &strings)
        guard try reader.length() == endOpcode else { throw .badFormat }
        guard strings[index].count <= JSONLimits.byteCount else {
            return "a document of more than \(JSONLimits.byteCount >> 20) MiB"
        }
        guard let outcome = try? JSONScanner.scan(strings[index]) else {
            return "a document that is invalid or more than \(JSONLimits.depth) levels deep"
        }
        if let text = outcome.rewritten { try strings.append(text.span) }
        return nil
    }
}

extension RDBWriter {
    package mutating func document(_ text: Span<UInt8>) {
        type = .module
        length(RDBDocument.moduleID)
        length(RDBDocument.stringOpcode)
        string(text)
        length(RDBDocument.endOpcode)
    }
}
