/// A parsed regular expression.
struct RegexSyntax {
    indirect enum Node {
        /// One character of the class at this position in ``RegexSyntax/classes``.
        case character(Int)
        case anchor(Anchor)
        case sequence([Node])
        case alternatives([Node])
        case repetition(Node, minimum: Int, maximum: Int?)

        /// An upper bound on the instructions that it compiles to, and on the steps of compiling. It saturates past the limit.
        var size: Int {
            let exact =
                switch self {
                case .character, .anchor: 1
                case .sequence(let parts): parts.reduce(1) { $0 + $1.size }
                case .alternatives(let parts): parts.reduce(0) { $0 + $1.size + 2 }
                case .repetition(let part, let minimum, let maximum):
                    (part.size + 1) * (maximum ?? minimum + 1) + 1
                }
            return min(exact, JSONLimits.regexSize + 1)
        }
    }

    enum Anchor { case textStart, textEnd, lineStart, lineEnd, wordBoundary, noWordBoundary }

    /// `\d`, `\w` or `\s`.
    enum Category { case digit, word, space }

    struct CharacterClass {
        var ranges: [ClosedRange<UInt32>] = []
        var categories: [(category: Category, isNegated: Bool)] = []
        var isNegated = false
        var ignoresCase = false

        func contains(_ character: RegexCharacter) -> Bool {
            for range in ranges {
                if range ~= character.value { return !isNegated }
                if ignoresCase, range ~= character.folded || range ~= character.upper {
                    return !isNegated
                }
            }
            for item in categories {
                let isMember =
                    switch item.category {
                    case .digit: character.kind == .digit
                    case .word: character.isInWord
                    case .space: character.kind == .space
                    }
                if isMember != item.isNegated { return !isNegated }
            }
            return isNegated
        }
    }

    var root = Node.sequence([])
    var classes: [CharacterClass] = []
    /// Whether matching needs the kinds or cases of characters.
    var classifies = false
}
