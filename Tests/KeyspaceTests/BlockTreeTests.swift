import Expectations
import Primitives
import Testing

@testable import Keyspace

@Suite("A block tree") struct BlockTreeTests {
    /// Which keys and payloads a round has.
    private enum Keys: CaseIterable { case growing, falling, dense, anywhere, clustered }

    private struct Round {
        var generator: SeededGenerator
        let keys: Keys
        let longestPayload: Int
        private var time: UInt64 = 1 << 40

        init(seed: UInt64) {
            generator = SeededGenerator(seed: seed)
            keys = Keys.allCases[generator.below(Keys.allCases.count)]
            longestPayload = [0, 10, 60, 300, 100_000][generator.below(5)]
        }

        mutating func key() -> BlockTreeKey {
            let small = UInt64(generator.below(4))
            switch keys {
            case .growing:
                time += small
                return BlockTreeKey(time, UInt64(generator.below(3)))
            case .falling:
                time -= small
                return BlockTreeKey(time, small)
            case .dense:
                return BlockTreeKey(UInt64(generator.below(60)), UInt64(generator.below(30)))
            case .anywhere:
                let bits = UInt64(generator.below(64))
                return BlockTreeKey(generator.next() >> bits, generator.next() >> bits)
            case .clustered:
                // Single keys whose second numbers are far from those of others.
                let isFar = generator.chance(percent: 2)
                return BlockTreeKey(
                    UInt64(generator.below(2000)), isFar ? generator.next() : small)
            }
        }

        mutating func payloadByteCount() -> Int {
            // Few are as long as they may be.
            let isLong = generator.chance(percent: 10)
            return generator.below((isLong ? longestPayload : min(longestPayload, 40)) + 1)
        }
    }

    @Test("has what was set, and a walk what there was at its beginning", arguments: 1...120)
    func randomChanges(seed: Int) throws {
        var round = Round(seed: UInt64(seed))
        var model = BlockTreeModel(blockByteCount: [256, 512, 4096][seed % 3])
        for step in 1...2000 {
            // The tree grows, shrinks, and grows again.
            let removing = step / 500 % 2 == 0 ? 10 : 50
            switch round.generator.below(100) {
            case 0..<removing:
                let count = model.elements.count
                let isAny = count == 0 || round.generator.chance(percent: 20)
                try model.remove(
                    isAny ? round.key() : model.elements[round.generator.below(count)].key)
            case 50..<56: model.removeFirst(round.generator.below(4))
            case 56 where round.generator.chance(percent: 30):
                model.removeFirst(round.generator.below(model.elements.count + 2))
            case 57..<60: try model.freeCutOff(limit: round.generator.below(4))
            case 60..<62 where !model.tree.isWalking: model.beginWalk()
            case 62..<70:
                let isSmallStep = round.generator.chance(percent: 80)
                try model.continueWalk(byteBudget: isSmallStep ? 1 : 1000)
            case 70..<72: try model.check(round.key(), round.key())
            default:
                for _ in 0...round.generator.below(removing < 50 ? 4 : 1) {
                    try model.set(round.key(), byteCount: round.payloadByteCount())
                }
            }
            if step % 100 == 0 { try model.check() }
        }
        // Else the tree is freed all at once, in the middle of a walk.
        if seed % 2 == 0 {
            while model.tree.isWalking { try model.continueWalk(byteBudget: 1 << 20) }
            try model.check()
            try model.freeAll()
        }
    }

    @Test("takes little more than the payloads", arguments: [(10, 400), (100_000, 3_050_000)])
    func memory(count: Int, limit: Int) {
        var generator = SeededGenerator(seed: 1)
        var tree = BlockTree()
        var key = BlockTreeKey(1_700_000_000_000, 0)
        let payload = [UInt8](repeating: 1, count: 25)
        for _ in 0..<count {
            let gap = UInt64(generator.below(6))
            key = gap == 0 ? BlockTreeKey(key.high, key.low + 1) : BlockTreeKey(key.high + gap, 0)
            tree.set(key, to: payload.span)
        }
        expect(tree.count, equals: count)
        expect(tree.memoryByteCount, below: limit)
    }

    @Test("packs small elements that come between large ones", arguments: [false, true])
    func smallBetweenLarge(isFalling: Bool) throws {
        var model = BlockTreeModel()
        try model.set(BlockTreeKey(0, 0), byteCount: 5000)
        try model.set(BlockTreeKey(9999, 0), byteCount: 5000)
        for number in 1...1000 {
            let high = UInt64(isFalling ? 9999 - number : number)
            try model.set(BlockTreeKey(high, 0), byteCount: 10)
        }
        try model.check()
        expect(model.tree.memoryByteCount, below: 40_000)
    }

    @Test("cuts off at once, and frees that after the walk that still needs it") func cut() {
        var tree = BlockTree()
        let payload = [UInt8](repeating: 1, count: 25)
        for number in 0..<100_000 { tree.set(BlockTreeKey(UInt64(number), 0), to: payload.span) }
        tree.beginWalk()
        tree.removeFirst(99_999)
        expect(tree.count == 1 && tree.key(at: 0) == BlockTreeKey(99_999, 0))
        expect(!tree.hasCutOff && tree.freeCutOff(limit: 10) == 0)
        var visited = 0
        while tree.continueWalk(byteBudget: 10_000, { _, _, _ in visited += 1 }) {}
        expect(visited == 100_000 && tree.hasCutOff)
        expect(tree.freeCutOff(limit: 10), equals: 10)
        guard var cut = tree.takeCutOff() else {
            Issue.record("nothing is given away")
            return
        }
        expect(!tree.hasCutOff && tree.takeCutOff() == nil && tree.memoryByteCount < 10_000)
        var freed = 0
        while cut.freeSome(limit: 10) == 10 { freed += 10 }
        expect(cut.holdsNoMemory && freed > 500)
        expect(tree.count == 1 && tree.key(at: 0) == BlockTreeKey(99_999, 0))
    }

    @Test("visits a large element in parts, also when it is replaced meanwhile")
    func largeElement() {
        var tree = BlockTree()
        let key = BlockTreeKey(7, 7)
        let payload = (0..<1_000_000).map { UInt8(truncatingIfNeeded: $0 / 1000) }
        tree.set(key, to: payload.span)
        tree.beginWalk()
        var visited: [UInt8] = []
        var sliceCount = 0
        while tree.continueWalk(
            byteBudget: 1,
            { _, byteCount, part in
                expect(byteCount == payload.count && part.count <= 16384)
                visited += [UInt8](copying: part)
            })
        {
            sliceCount += 1
            if sliceCount == 10 { tree.set(key, to: [1].span) }
            if sliceCount == 20 { tree.remove(key) }
        }
        expect(visited == payload && sliceCount > 50)
        expect(tree.count == 0 && tree.holdsNoMemory)
    }
}
