/// A compiled regular expression. It follows all states of its automaton at once (Thompson, 1968), so it never backtracks.
struct RegexMatcher {
    /// Each continues with the next instruction unless it says otherwise. The end of the program is a match.
    private enum Instruction {
        case consume(characterClass: Int)
        case check(RegexSyntax.Anchor)
        /// Continues at the target too.
        case fork(Int)
        /// Continues only at the target.
        case jump(Int)
    }

    /// The work of one state at one position, in the units of ``WorkMeter``.
    private static var stateWork: Int { 8 }

    private var program: [Instruction] = []
    private let classes: [RegexSyntax.CharacterClass]
    private let classifies: Bool

    /// `literal` is a canonical string, with its quotes.
    init(_ literal: Span<UInt8>, meter: inout WorkMeter) throws(JSONError) {
        try meter.charge(min(literal.count, JSONLimits.pathByteCount) * RegexParser.workPerByte)
        let syntax = try RegexParser.parse(literal)
        try meter.charge(syntax.root.size * WorkMeter.nodeWork)
        (classes, classifies) = (syntax.classes, syntax.classifies)
        compile(syntax.root)
    }

    /// Whether any part of a canonical string, given with its quotes, matches.
    ///
    /// - Complexity: O(characters × size of the expression). Each character's work is charged.
    func matches(_ literal: Span<UInt8>, meter: inout WorkMeter) throws(JSONError) -> Bool {
        try meter.charge(16 * WorkMeter.nodeWork + 2 * literal.count + program.count)
        var scalars = String(decoding: JSONString.decode(literal), as: UTF8.self).unicodeScalars
            .makeIterator()
        var lastVisits = [Int](repeating: -1, count: program.count)
        var (pending, advanced) = ([Int](), [Int]())
        var previous: RegexCharacter?
        var position = 0
        repeat {
            let next = scalars.next().map { RegexCharacter($0, classifies: classifies) }
            var work = classifies && next?.value ?? 0 > 0x7F ? RegexCharacter.classificationWork : 0
            // A match can begin at any position.
            pending.append(0)
            while let state = pending.popLast() {
                guard state < program.count else {
                    try meter.charge(work)
                    return true
                }
                guard lastVisits[state] != position else { continue }
                lastVisits[state] = position
                work += Self.stateWork
                if work > 1 << 16 { try meter.charge(exchange(&work, with: 0)) }
                switch program[state] {
                case .consume(let index):
                    work += classes[index].ranges.count + classes[index].categories.count
                    if let next, classes[index].contains(next) { advanced.append(state + 1) }
                case .check(let anchor):
                    if anchor.holds(between: previous, next) { pending.append(state + 1) }
                case .fork(let target):
                    pending.append(target)
                    pending.append(state + 1)
                case .jump(let target): pending.append(target)
                }
            }
            try meter.charge(work)
            swap(&pending, &advanced)
            (previous, position) = (next, position + 1)
        } while previous != nil
        return false
    }

    private mutating func compile(_ node: RegexSyntax.Node) {
        switch node {
        case .character(let index): program.append(.consume(characterClass: index))
        case .anchor(let anchor): program.append(.check(anchor))
        case .sequence(let parts): for part in parts { compile(part) }
        case .alternatives(let parts):
            var exits: [Int] = []
            for part in parts.dropLast() {
                let fork = reserve()
                compile(part)
                exits.append(reserve())
                program[fork] = .fork(program.count)
            }
            compile(parts[parts.count - 1])
            for exit in exits { program[exit] = .jump(program.count) }
        case .repetition(let part, let minimum, let maximum):
            for _ in 0..<minimum { compile(part) }
            var forks: [Int] = []
            for _ in minimum..<(maximum ?? minimum + 1) {
                forks.append(reserve())
                compile(part)
            }
            if maximum == nil { program.append(.jump(forks[0])) }
            for fork in forks { program[fork] = .fork(program.count) }
        }
    }

    /// Appends a placeholder for an instruction whose target is not known yet.
    private mutating func reserve() -> Int {
        program.append(.jump(0))
        return program.count - 1
    }
}

extension RegexSyntax.Anchor {
    /// A character is `nil` at the edge of the text.
    fileprivate func holds(between previous: RegexCharacter?, _ next: RegexCharacter?) -> Bool {
        switch self {
        case .textStart: previous == nil
        case .textEnd: next == nil
        case .lineStart: previous == nil || previous?.value == 0x0A
        case .lineEnd: next == nil || next?.value == 0x0A
        case .wordBoundary: (previous?.isInWord == true) != (next?.isInWord == true)
        case .noWordBoundary: (previous?.isInWord == true) == (next?.isInWord == true)
        }
    }
}
