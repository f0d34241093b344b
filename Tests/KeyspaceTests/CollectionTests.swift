import Expectations
import Primitives
import Testing

@testable import Keyspace

private struct Element: Comparable {
    var order: UInt64
    var bytes: [UInt8]

    static func < (one: Self, other: Self) -> Bool {
        one.order == other.order
            ? one.bytes.lexicographicallyPrecedes(other.bytes) : one.order < other.order
    }
}

private let key = Array("key".utf8)
private let types: [ValueType] = [.list, .set, .sortedSet]

private func contents(_ keyspace: borrowing Keyspace) -> [Element] {
    var found: [Element] = []
    let elements = keyspace.elements(at: keyspace.locate(key.span, now: 0))
    elements.forEachOrdered(at: elements.positions) {
        found.append(Element(order: $0, bytes: [UInt8](copying: $1)))
    }
    return found
}

private func digest(_ snapshot: [UInt8]) throws -> UInt64 {
    var digest = SnapshotDigest(seed: 0)
    try digest.take(snapshot)
    return digest.value
}

/// A collection, and a plain array to which the same is done.
private struct Pair: ~Copyable {
    var keyspace = Keyspace(hashSecret: 7, isWhole: true)
    var model: [Element] = []
    private var orders: [[UInt8]: UInt64] = [:]
    var random: SeededGenerator
    let type: ValueType
    let size: Int
    var hasLongMembers = true

    init(_ type: ValueType, size: Int) {
        (self.type, self.size) = (type, size)
        random = SeededGenerator(seed: UInt64(size))
    }

    private mutating func member() -> [UInt8] {
        let number = random.below(2 * size)
        var length = [0, 1, 45, size > 1000 ? 240 : 3][number % 4]
        if number % 500 == 499 { length = number % 3 == 0 ? 20_000 : 1500 }
        if !hasLongMembers { length %= 30 }
        return Array(repeating: UInt8(ascii: "m"), count: length) + Array("\(number)".utf8)
    }

    private func position(of element: Element) -> Int {
        model.indices.search { model[$0] < element ? -1 : 1 }.position
    }

    mutating func add() {
        let member = member()
        var place = keyspace.locate(key.span, now: 0)
        if type == .list {
            let position = [0, model.count, random.below(model.count + 1)][random.below(3)]
            keyspace.insert(member.span, at: position, ofList: key.span, at: &place)
            return model.insert(Element(order: 0, bytes: member), at: position)
        }
        let former = orders[member].map { position(of: Element(order: $0, bytes: member)) }
        let found = keyspace.elements(at: place).position(of: member.span)
        if found != former { Issue.record("a member is at \(found as Any), not \(former as Any)") }
        var element = Element(order: ElementOrder.of(member: member.span), bytes: member)
        if type == .set {
            keyspace.add(member.span, toSet: key.span, at: &place)
        } else {
            // Some scores are those of many members, some of a few, some of one.
            let score = Double(random.below([3, size, 1 << 40][random.below(3)]) - 1) / 3
            let old = orders[member].map(ElementOrder.score(of:))
            keyspace.setScore(score, former: old, of: member.span, in: key.span, at: &place)
            element.order = ElementOrder.of(score: score)
        }
        if let former { model.remove(at: former) }
        model.insert(element, at: position(of: element))
        orders[member] = element.order
    }

    mutating func remove(_ range: Range<Int>) {
        var place = keyspace.locate(key.span, now: 0)
        keyspace.removeElements(at: range, at: &place)
        for element in model[range] { orders[element.bytes] = nil }
        model.removeSubrange(range)
    }

    /// Some positions at either end, or anywhere.
    mutating func range(upTo limit: Int) -> Range<Int> {
        let count = random.below(min(limit, model.count) + 1)
        let room = model.count - count
        let start = [0, room, random.below(room + 1), random.below(room + 1)][random.below(4)]
        return start..<start + count
    }

    mutating func change() {
        if random.below(size) == 0 { return remove(range(upTo: size)) }
        if random.chance(percent: model.count < size ? 80 : 30) { return add() }
        remove(range(upTo: 2))
    }
}

@Suite("Lists, sets and sorted sets") struct CollectionTests {
    @Test(
        "they do what an array does, while snapshots hold them as they were", arguments: types,
        [3, 125, 500, 12_000])
    func model(type: ValueType, size: Int) throws {
        var pair = Pair(type, size: size)
        try compare(&pair)
    }

    @Test("so does a sorted set whose index is updated in place", arguments: [500, 4000])
    func shortMembers(size: Int) throws {
        var pair = Pair(.sortedSet, size: size)
        pair.hasLongMembers = false
        try compare(&pair)
    }

    private func compare(_ pair: inout Pair) throws {
        let size = pair.size
        for _ in 0..<max(8, 4000 / size) {
            for _ in 0..<size { pair.change() }
            let (before, hash) = (pair.model, pair.keyspace.stateHash())
            pair.keyspace.beginSnapshot()
            repeat {
                for _ in 0..<20 { pair.change() }
                if pair.random.chance(percent: 3) { pair.remove(pair.range(upTo: size / 3)) }
                pair.keyspace.freeSome(limit: 50)
            } while !pair.keyspace.continueSnapshot(byteBudget: 1)
            let bytes = pair.keyspace.takeSnapshotOutput()
            var copy = try restored(bytes, hashSecret: 9)
            let isKept = contents(copy) == before && copy.stateHash() == hash
            let isRight = contents(pair.keyspace) == pair.model
            try require(isKept && isRight)
            // The copy has other blocks, and may have another form.
            let again = snapshot(of: &copy)
            try expect(digest(again), equals: digest(bytes))
            let range = pair.range(upTo: 700)
            var backwards: [[UInt8]] = []
            pair.keyspace.elements(at: pair.keyspace.locate(key.span, now: 0))
                .forEach(at: range, isReversed: true) { element, _ in
                    backwards.append([UInt8](copying: element))
                    return true
                }
            let expected = Array(pair.model[range].map(\.bytes).reversed())
            expect(backwards, equals: expected)
        }
        pair.remove(pair.model.indices)
        let left = (pair.keyspace.keyCount, pair.keyspace.byteCount)
        expect(left == (0, 0))
    }

    @Test(
        "a list that changes at its ends only does what an array does",
        arguments: [20, 110, 900, 3000],
        [0...3, 1...1, 64...64, 0...150])
    func ends(size: Int, lengths: ClosedRange<Int>) throws {
        var pair = Pair(.list, size: size)
        var before: [Element]?
        for round in 0..<60 {
            // A queue in either direction, or a stack at either end.
            let (addsInFront, takesInFront) = (
                pair.random.chance(percent: 65), pair.random.chance(percent: 50)
            )
            for step in 0..<size / 2 {
                if pair.random.chance(percent: pair.model.count < size ? 70 : 40) {
                    let length = lengths.lowerBound + pair.random.below(lengths.count)
                    let bytes = (0..<length).map { UInt8(truncatingIfNeeded: round + step + $0) }
                    let position = addsInFront ? 0 : pair.model.count
                    var place = pair.keyspace.locate(key.span, now: 0)
                    pair.keyspace.insert(bytes.span, at: position, ofList: key.span, at: &place)
                    pair.model.insert(Element(order: 0, bytes: bytes), at: position)
                } else {
                    pair.remove(
                        takesInFront ? pair.model.indices.prefix(1) : pair.model.indices.suffix(1))
                }
            }
            let isRight = contents(pair.keyspace) == pair.model
            try require(isRight)
            // By its position, which the nodes of a tree must know.
            if let last = pair.model.indices.dropFirst(pair.random.below(size)).first {
                var found: [UInt8] = []
                pair.keyspace.elements(at: pair.keyspace.locate(key.span, now: 0))
                    .forEachOrdered(at: last..<last + 1) { found = [UInt8](copying: $1) }
                let expected = pair.model[last].bytes
                try require(found == expected)
            }
            guard let former = before.take() else {
                before = pair.model
                pair.keyspace.beginSnapshot()
                continue
            }
            while !pair.keyspace.continueSnapshot(byteBudget: 1 << 16) {}
            let isKept =
                contents(try restored(pair.keyspace.takeSnapshotOutput(), hashSecret: 1)) == former
            try require(isKept)
        }
    }

    @Test(
        "a cut within a later one, both during a snapshot, is freed afterwards", arguments: types)
    func cuts(type: ValueType) throws {
        var pair = Pair(type, size: 40_000)
        while pair.model.count < 30_000 { pair.add() }
        let before = pair.model
        pair.keyspace.beginSnapshot()
        pair.remove(10_000..<20_000)
        pair.remove(5..<19_995)
        while !pair.keyspace.continueSnapshot(byteBudget: 1 << 16) {}
        let isKept =
            contents(try restored(pair.keyspace.takeSnapshotOutput(), hashSecret: 1)) == before
        var sliceCount = 0
        while pair.keyspace.hasGarbage, sliceCount < 10_000 {
            pair.keyspace.freeSome(limit: 100)
            sliceCount += 1
        }
        let isRight = contents(pair.keyspace) == pair.model
        let byteCount = pair.keyspace.byteCount
        expect(isKept && isRight)
        expect(5..<10_000 ~= sliceCount)
        expect(byteCount, below: 100_000)
    }

    @Test(
        "a walk meets each member that stays, and none that is gone",
        arguments: [ValueType.set, .sortedSet])
    func scan(type: ValueType) {
        var pair = Pair(type, size: 3000)
        while pair.model.count < 3000 { pair.add() }
        pair.remove(1000..<1500)
        var unseen = Set(pair.model.map(\.bytes))
        var (cursor, pageCount) = (0 as UInt64, 0)
        repeat {
            let present = Set(pair.model.map(\.bytes))
            var page: [[UInt8]] = []
            cursor = pair.keyspace.elements(at: pair.keyspace.locate(key.span, now: 0))
                .scan(from: cursor, count: 50) { member, _ in page.append([UInt8](copying: member))
                }
            expect(present.isSuperset(of: page) && cursor < 1 << 53)
            unseen = unseen.intersection(present).subtracting(page)
            for _ in 0..<20 { pair.add() }
            pair.remove(pair.range(upTo: 10))
            pageCount += 1
        } while cursor != 0
        expect(unseen.isEmpty && pageCount > 40)
    }

    @Test("members whose hashes are equal are told apart", arguments: [ValueType.set, .sortedSet])
    func collisions(type: ValueType) {
        // Among so many, about ten pairs share 32 bits.
        let members = (0..<300_000).map { Array("m\($0)".utf8) }
        var keyspace = Keyspace(hashSecret: 0, isWhole: true)
        var place = keyspace.locate(key.span, now: 0)
        for member in members {
            if type == .set {
                keyspace.add(member.span, toSet: key.span, at: &place)
            } else {
                keyspace.setScore(1, former: nil, of: member.span, in: key.span, at: &place)
            }
        }
        var (cursor, seenCount, pageCount) = (0 as UInt64, 0, 0)
        repeat {
            cursor = keyspace.elements(at: place).scan(from: cursor, count: 1) { _, _ in
                seenCount += 1
            }
            pageCount += 1
        } while cursor != 0
        var removedCount = 0
        for member in members where keyspace.removeMember(member.span, at: &place) {
            removedCount += 1
        }
        expect(seenCount == members.count && removedCount == members.count)
        expect(pageCount, below: seenCount)
    }

    @Test(
        "the row of a long member that was cut out doesn't lead to another with its hash and score")
    func staleCollision() {
        var byHash: [UInt64: [UInt8]] = [:]
        var twins: [[UInt8]] = []
        for number in 0... {
            let member = Array("\(number)".utf8) + [UInt8](repeating: 0, count: 50)
            let hash = Entry.hash(of: member.span, secret: 0) >> 32
            guard let other = byHash.updateValue(member, forKey: hash) else { continue }
            twins = [other, member]
            break
        }
        var keyspace = Keyspace(hashSecret: 0, isWhole: true)
        var place = keyspace.locate(key.span, now: 0)
        for number in 0..<600 {
            let member = Array("m\(number)".utf8)
            keyspace.setScore(
                number < 300 ? 0 : 2, former: nil, of: member.span, in: key.span, at: &place)
        }
        for member in twins {
            keyspace.setScore(1, former: nil, of: member.span, in: key.span, at: &place)
        }
        keyspace.removeElements(at: 0..<301, at: &place)
        var seenCount = 0
        _ = keyspace.elements(at: place).scan(from: 0, count: 1000) { _, _ in seenCount += 1 }
        expect(seenCount, equals: 301)
    }

    @Test("tied scores take no more memory than distinct ones") func tiedScores() {
        func byteCount(scoreCount: Int) -> Int {
            var keyspace = Keyspace(hashSecret: 0, isWhole: true)
            var place = keyspace.locate(key.span, now: 0)
            var random = SeededGenerator(seed: 1)
            for _ in 0..<2000 {
                let member =
                    Array("{\"uuid\":\"\(random.below(1 << 40))".utf8)
                    + [UInt8](repeating: 0, count: 1000)
                keyspace.setScore(
                    Double(random.below(scoreCount)), former: nil, of: member.span, in: key.span,
                    at: &place)
            }
            return keyspace.memoryByteCount
        }
        expect(byteCount(scoreCount: 3), below: byteCount(scoreCount: 1 << 40) * 105 / 100)
    }

    @Test(
        "damaged records are refused, or make a value that can be written again", arguments: types,
        [6, 700])
    func corruption(type: ValueType, size: Int) throws {
        var pair = Pair(type, size: size)
        while pair.model.count < size { pair.add() }
        // Without the record that ends the snapshot.
        let records = Array(snapshot(of: &pair.keyspace).dropLast(9))
        var refusedCount = 0
        for _ in 0..<300 {
            var corrupt = records
            let reach = pair.random.chance(percent: 50) ? min(40, records.count) : records.count
            corrupt[pair.random.below(reach)] ^= 1 << pair.random.below(8)
            var keyspace = Keyspace(hashSecret: 1, isWhole: true)
            var place = keyspace.locate(key.span, now: 0)
            guard (try? keyspace.restore(corrupt, of: key.span, at: &place)) != nil else {
                refusedCount += 1
                continue
            }
            let hash = keyspace.stateHash()
            let again = try restored(snapshot(of: &keyspace), hashSecret: 2).stateHash()
            expect(again, equals: hash)
        }
        expect(refusedCount, above: 30)
        var place = pair.keyspace.locate(key.span, now: 0)
        let early = try? pair.keyspace.restore(records, of: key.span, at: &place, featureVersion: 2)
        let late = try? pair.keyspace.restore(records, of: key.span, at: &place, featureVersion: 3)
        expect(early == nil && late == true)
    }
}
