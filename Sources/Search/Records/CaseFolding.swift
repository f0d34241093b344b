import JSON
import Primitives

extension [UInt8] {
    /// Appends `text` in lower case. Bytes that aren't UTF-8 stay as they are.
    ///
    /// Only the case pairs of Unicode 15.0 apply. Those never change, so replicas with different runtimes agree.
    mutating func append(folding text: Span<UInt8>) {
        let start = count
        append(copying: text)
        var seen: UInt8 = 0
        for index in start..<count {
            seen |= self[index]
            if self[index] &- UInt8(ascii: "A") < 26 { self[index] |= 0x20 }
        }
        guard seen >= 0x80, let string = String(validating: self[start...], as: UTF8.self) else {
            return
        }
        removeSubrange(start...)
        for scalar in string.unicodeScalars {
            if scalar == "ς" {
                // The lower case of Σ depends on its place in a word.
                append(contentsOf: "σ".utf8)
            } else if scalar.properties.changesWhenLowercased, scalar.isOfUnicode15,
                case let lower = scalar.properties.lowercaseMapping,
                lower.unicodeScalars.allSatisfy(\.isOfUnicode15)
            {
                append(contentsOf: lower.utf8)
            } else {
                UTF8.encode(scalar) { append($0) }
            }
        }
    }
}

extension UInt8 {
    var isSpace: Bool { self == 0x20 || 0x09...0x0D ~= self }
}
