/// A character with the properties that a regular expression can test.
///
/// Only the categories and case pairs of Unicode 15.0 apply, so replicas with different runtimes agree.
struct RegexCharacter {
    enum Kind { case digit, letter, space, other }

    /// The work of classifying a character that is not ASCII, in the units of ``WorkMeter``.
    static var classificationWork: Int { 256 }

    let value: UInt32
    /// The same for all characters that differ only in case.
    private(set) var folded: UInt32
    private(set) var upper: UInt32
    private(set) var kind = Kind.other

    var isInWord: Bool { kind == .digit || kind == .letter }

    /// Unless it `classifies`, a character that is not ASCII gets no kind and no other case.
    init(_ scalar: Unicode.Scalar, classifies: Bool) {
        (value, folded, upper) = (scalar.value, scalar.value, scalar.value)
        switch scalar {
        case "a"..."z", "A"..."Z": (kind, folded, upper) = (.letter, value | 0x20, value & ~0x20)
        case "0"..."9": kind = .digit
        case "_": kind = .letter
        case " ", "\t"..."\r": kind = .space
        default: if classifies, !scalar.isASCII, scalar.isOfUnicode15 { classify(scalar) }
        }
    }

    /// Follows Unicode Technical Standard 18, annex C.
    private mutating func classify(_ scalar: Unicode.Scalar) {
        switch scalar.properties.generalCategory {
        case .decimalNumber: kind = .digit
        case .uppercaseLetter, .lowercaseLetter, .titlecaseLetter, .modifierLetter, .otherLetter,
            .letterNumber, .nonspacingMark, .spacingMark, .enclosingMark, .connectorPunctuation:
            kind = .letter
        case .spaceSeparator, .lineSeparator, .paragraphSeparator: kind = .space
        case .otherSymbol where scalar.properties.isAlphabetic: kind = .letter
        default: kind = value == 0x85 ? .space : scalar.properties.isJoinControl ? .letter : .other
        }
        // The dotless i has the upper case I, but is another letter.
        guard scalar.properties.changesWhenCaseMapped, scalar != "ı" else { return }
        let capital = Self.single(scalar.properties.uppercaseMapping) ?? scalar
        let small = Self.single(capital.properties.lowercaseMapping) ?? capital
        (folded, upper) = (small.value, capital.value)
    }

    private static func single(_ mapping: String) -> Unicode.Scalar? {
        guard mapping.unicodeScalars.count == 1 else { return nil }
        return mapping.unicodeScalars.first { $0.isOfUnicode15 }
    }
}

extension Unicode.Scalar {
    package var isOfUnicode15: Bool { properties.age.map { $0 <= (15, 0) } ?? false }
}
