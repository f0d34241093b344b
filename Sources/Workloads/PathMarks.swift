/// How often the paths of a family of seeds were reached in a run, or in many.
package struct PathMarks<Path: CaseIterable & RawRepresentable<String>>: Equatable, Sendable {
    /// In the order of the paths.
    private var counts = Path.allCases.map { _ in 0 }

    package init() {}

    package subscript(path: Path) -> Int {
        get { counts[Self.index(of: path)] }
        set { counts[Self.index(of: path)] = newValue }
    }

    /// Those that were never reached.
    package var missing: [String] { Path.allCases.filter { self[$0] == 0 }.map(\.rawValue) }

    /// All counts in one line.
    package var summary: String {
        Path.allCases.map { "\($0.rawValue) \(self[$0])" }.joined(separator: ", ")
    }

    package static func += (left: inout Self, right: Self) {
        left.counts = zip(left.counts, right.counts).map(+)
    }

    private static func index(of path: Path) -> Int {
        Path.allCases.prefix { $0 != path }.count
    }
}
