import Commands
import Keyspace
import Primitives

/// Draws random positions of a collection's members, and skips those that have expired.
struct MemberDraw {
    /// The positions of all live members, if listing them is cheaper than drawing again after each miss.
    private var listed: [Int]?

    /// Prepares for `count` draws, and announces the work that expired members cause.
    init(_ count: Int, from elements: Elements, _ context: inout ExecutionContext)
        throws(CommandError)
    {
        guard elements.hasExpiredMembers else { return }
        let (live, stored) = (elements.count, elements.positions.count)
        let (tryCount, listingCost) = (
            min(count, live) * (stored / live), live * Elements.costOfLivePosition
        )
        let lists = count > live / 2 || tryCount > listingCost
        try context.willPass(lists ? listingCost : tryCount, of: .set)
        if lists { listed = elements.livePositions }
    }

    func next(from elements: Elements, _ generator: inout SeededGenerator) -> Int {
        if let listed { return listed[generator.below(listed.count)] }
        while true {
            let position = generator.below(elements.positions.count)
            if !elements.hasExpiredMembers || Self.isLive(position, in: elements) {
                return position
            }
        }
    }

    /// The positions of `count` different members, or of all, in ascending order.
    func distinct(_ count: Int, from elements: Elements, _ generator: inout SeededGenerator)
        -> [Int]
    {
        guard elements.hasExpiredMembers else {
            return generator.distinct(count, below: elements.count)
        }
        if let listed { return generator.distinct(count, below: listed.count).map { listed[$0] } }
        return generator.distinct(count) { next(from: elements, &$0) }
    }

    private static func isLive(_ position: Int, in elements: Elements) -> Bool {
        var isLive = false
        elements.forEach(at: position..<position + 1) { _, _ in
            isLive = true
            return false
        }
        return isLive
    }
}

extension SeededGenerator {
    /// So many different numbers below `bound`, or all of them, in their order; each is as likely as the others.
    mutating func distinct(_ count: Int, below bound: Int) -> [Int] {
        if count < bound / 8 { return distinct(count) { $0.below(bound) } }
        // Knuth, The Art of Computer Programming, 3.4.2, algorithm S.
        var drawn: [Int] = []
        for number in 0..<bound where below(bound - number) < count - drawn.count {
            drawn.append(number)
        }
        return drawn
    }

    /// Calls `draw` until it has returned `count` different numbers, and returns them in ascending order.
    fileprivate mutating func distinct(_ count: Int, of draw: (inout Self) -> Int) -> [Int] {
        var drawn: [Int] = []
        while drawn.count < count {
            let all = drawn + (drawn.count..<count).map { _ in draw(&self) }
            drawn.removeAll(keepingCapacity: true)
            for number in all.sorted() where number != drawn.last { drawn.append(number) }
        }
        return drawn
    }
}
