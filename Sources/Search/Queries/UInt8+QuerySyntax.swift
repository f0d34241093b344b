/// The classes of bytes in a query.
extension UInt8 {
    /// Whether it ends a field's name, a number or a parameter's name, unless it is escaped.
    var endsWord: Bool {
        switch Unicode.Scalar(self) {
        case "(", ")", "[", "]", "{", "}", "|", ":", ",", "=", "<", ">", "!", "@": true
        default: isSpace
        }
    }

    /// Whether it belongs to one of Redis's terms without an escape.
    var isInTerm: Bool {
        switch Unicode.Scalar(self) {
        case "a"..."z", "A"..."Z", "0"..."9", "_": true
        default: self >= 0x80
        }
    }

    /// Whether a backslash before it is an escape in a parameter or within quotes: punctuation or white space.
    var isEscapable: Bool {
        isSpace || self == UInt8(ascii: "_") || (0x21..<0x7F ~= self && !isInTerm)
    }
}
