import Primitives

/// Draws the requests of ``MixedWorkload``.
///
/// A key's name is `m`, a letter for its spread rule, the letter of its ``Kind`` and a number.
struct MixedDrawer {
    enum Kind: Character {
        /// Only appended to.
        case lasting = "l"
        /// Also deleted, and given short TTLs.
        case transient = "t"
        /// Large, to fill the memory.
        case ballast = "b"

        init?(of key: String) { self.init(rawValue: key.dropFirst(2).first ?? " ") }
    }

    static let keyPrefix = "m"
    static let lockPrefix = "l"
    private static let clockPrefix = "t"
    /// Keys that begin with `mh` stay on the home shard.
    static let spreadPrefixes = ["ma", "mb", lockPrefix, clockPrefix]
    /// Appended values stay below this size, and ballast is larger.
    static let smallValueByteCount = 400

    private static let appendsPerKey = 24
    private static let meanBallastByteCount = 1_500
    private static let lockCount = 6

    private let features: [Feature]
    private var generator: SeededGenerator
    /// The keys that are appended to. Each is replaced after ``appendsPerKey`` appends.
    private var active: [(name: String, appendCount: Int)] = []
    /// The positions in ``active`` that the current pipeline uses. With few, its requests depend on their order.
    private var focus: [Int] = []
    private var ballast: [String] = []
    /// The ballast that was never written.
    private var unwritten: [String] = []
    private var lastID = 0
    /// All keys so far.
    private(set) var keys: [String] = []

    init(features: [Feature], ballastByteCount: Int, seed: UInt64) {
        self.features = features
        generator = SeededGenerator(seed: seed)
        active = (0..<6).map { (addKey($0 < 4 ? .lasting : .transient), 0) }
        ballast = (0..<ballastByteCount / Self.meanBallastByteCount).map { _ in addKey(.ballast) }
        unwritten = ballast
    }

    /// - Parameter maySearch: False for RESP3 connections, whose search replies have another shape.
    /// - Returns: Requests that are sent together.
    mutating func pipeline(maySearch: Bool) -> [MixedRequest] {
        focus = Array(
            generator.shuffle(Array(active.indices)).prefix(
                generator.choice(of: [2, active.count])))
        return (0..<generator.choice(of: [1, 1, 2, 4])).flatMap { _ in
            let first = request(maySearch: maySearch)
            // A plain write takes the shortest route, and so is the likeliest to overtake.
            guard first.steps.count > 1, generator.chance(percent: first.isRead ? 60 : 15) else {
                return [first]
            }
            return [first, MixedRequest(direct: [write(to: generator.choice(of: focus))])]
        }
    }

    private mutating func request(maySearch: Bool) -> MixedRequest {
        if let key = unwritten.popLast() { return MixedRequest(direct: [replacement(of: key)]) }
        if !ballast.isEmpty, features.contains(.multiKeyRequests), uses(.scripts, percent: 6) {
            return wideLoan()
        }
        var request = MixedRequest(direct: [], isWrapped: generator.chance(percent: 25))
        let isMultiKey = uses(.multiKeyRequests, percent: 40)
        if uses(.locks, percent: 15) {
            let lock = "\(Self.lockPrefix)\(generator.below(Self.lockCount))"
            request.direct = [.acquire(lock: lock, id: nextID())]
        } else if maySearch, uses(.indexes, percent: 20) {
            request.direct = indexedSteps()
        }
        guard isMultiKey || request.direct.isEmpty else { return request }
        let steps = keySteps(isMultiKey: isMultiKey)
        let scriptStart =
            uses(.scripts, percent: 35) ? generator.choice(of: [0, steps.count / 2]) : steps.count
        request.direct += steps[..<scriptStart]
        request.scripted = Array(steps[scriptStart...])
        if !request.scripted.isEmpty, generator.chance(percent: 25) {
            let time = MixedRequest.Step.time(key: "\(Self.clockPrefix)\(generator.below(2))")
            request.scripted = (isMultiKey ? request.scripted : []) + [time]
        }
        request.declaredKeys = request.scripted.map { $0.commands[0][1] }.filter { _ in
            !uses(.multiKeyRequests, percent: 40)
        }
        return request
    }

    /// A script that borrows many of the keys that eviction chooses from, and needs memory itself.
    private mutating func wideLoan() -> MixedRequest {
        let names = Array(generator.shuffle(ballast).prefix(8))
        var request = MixedRequest(direct: [])
        request.scripted = names.dropLast().map { .read(key: $0) }
        request.scripted += names.suffix(1).map { replacement(of: $0) }
        request.declaredKeys = names
        return request
    }

    private mutating func indexedSteps() -> [MixedRequest.Step] {
        let writes: [MixedRequest.Step] = (0..<generator.below(4)).map { _ in
            .indexedWrite(
                generator.chance(percent: 8)
                    ? IndexedWrites.ofIndex(&generator) : IndexedWrites.ofKey(&generator))
        }
        guard writes.isEmpty || generator.chance(percent: 25) else { return writes }
        let index = generator.choice(of: DrawnSearch.Index.all)
        return writes + [.search(DrawnSearch(of: index, &generator))]
    }

    private mutating func keySteps(isMultiKey: Bool) -> [MixedRequest.Step] {
        let count = isMultiKey ? generator.number(in: 2...4) : 1
        // These are mostly cold, and so the likely victims of eviction.
        if generator.chance(percent: ballast.isEmpty ? 5 : 20) {
            return (0..<count * count).map { _ in .read(key: generator.choice(of: keys)) }
        }
        if !ballast.isEmpty, generator.chance(percent: 25) {
            return (0..<min(count, 2)).map { _ in
                let key = generator.choice(of: ballast)
                return generator.chance(percent: 25) ? .remove(key: key) : replacement(of: key)
            }
        }
        let readPercent = generator.choice(of: [100, 20, 20])
        return generator.shuffle(focus).prefix(count).map {
            generator.chance(percent: readPercent) ? .read(key: active[$0].name) : write(to: $0)
        }
    }

    private mutating func write(to position: Int) -> MixedRequest.Step {
        let key = active[position].name
        let isTransient = Kind(of: key) == .transient
        if isTransient, generator.chance(percent: 30) {
            if generator.chance(percent: 40) { return .remove(key: key) }
            return .expire(
                key: key, milliseconds: generator.choice(of: [1, 20, 200]))
        }
        active[position].appendCount += 1
        if active[position].appendCount == Self.appendsPerKey {
            active[position] = (addKey(isTransient ? .transient : .lasting), 0)
        }
        return .append(key: key, id: nextID(), togglesTTL: generator.chance(percent: 35))
    }

    private mutating func replacement(of key: String) -> MixedRequest.Step {
        let byteCount = Self.meanBallastByteCount + generator.number(in: -800...800)
        return .replace(key: key, id: nextID(), byteCount: byteCount)
    }

    private mutating func addKey(_ kind: Kind) -> String {
        let rule = generator.choice(of: ["a", "a", "b", "b", "h"])
        keys.append("\(Self.keyPrefix)\(rule)\(kind.rawValue)\(keys.count)")
        return keys[keys.count - 1]
    }

    private mutating func nextID() -> Int {
        lastID += 1
        return lastID
    }

    private mutating func uses(_ feature: Feature, percent: Int) -> Bool {
        features.contains(feature) && generator.chance(percent: percent)
    }
}
