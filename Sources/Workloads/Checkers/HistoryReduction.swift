/// Looks for the smallest part of a wrong history that still shows that it is wrong.
///
/// What is done to the history must never make a right one wrong, or the part would prove nothing. So an attempt isn't
/// simply left out: a write may be what others have read. Instead
/// - a write is treated as one of unknown outcome: it may have been done at any time, or never. Whatever explains the
///   history explains it then too. So if nothing does, what is left is wrong whatever that write did;
/// - a read is left out, since nothing depends on it;
/// - the history ends earlier. What was under way then has an unknown outcome, and what was sent later can't have come
///   before any reply that is left;
/// - the history begins with an attempt whose reply shows what its keys hold from then on, and that no other known attempt
///   on them overlaps. All that was answered before comes before it, and what is unknown may still come.
struct HistoryReduction {
    /// How many parts are judged, and how long each search for an order may be: a few seconds at most in all.
    private static let judgementLimit = 300
    private static let stepLimit = 2_000

    private let kind: PartitionKind
    private let whole: [HistoryEntry]
    private let judge: HistoryJudge
    private var history: [HistoryEntry]
    private var initial: PartitionState
    /// The attempt that the history begins with, if it is not the first one.
    private var start: Int?
    private var judgementCount = 0

    init(_ partition: Partition, bound: ExpiryBound) {
        kind = partition.kind
        whole = partition.history
        history = whole
        initial = PartitionState(keyCount: partition.names.count)
        judge = HistoryJudge(bound: bound, stepLimit: Self.stepLimit)
    }

    /// The smallest part that was found, and what is wrong with it; `nil` if none can be judged in time.
    mutating func run() -> (text: String, history: [HistoryEntry])? {
        endEarlier()
        beginLater()
        forgetReplies()
        guard case .wrong(let text) = judge.judge(history, of: kind, from: initial) else {
            return nil
        }
        return (text, shown)
    }

    private mutating func isWrong(_ history: [HistoryEntry], from state: PartitionState) -> Bool {
        guard judgementCount < Self.judgementLimit else { return false }
        judgementCount += 1
        if case .wrong = judge.judge(history, of: kind, from: state) { return true }
        return false
    }

    // MARK: What is done to the history

    private mutating func endEarlier() {
        let ends = history.filter(\.isKnown).map(\.returned).sorted()
        // It is wrong until the last of these, and may be so until an earlier one.
        var (first, last) = (0, ends.count - 1)
        while first < last {
            let middle = (first + last) / 2
            let shorter = history.map { entry in
                if entry.invoked > ends[middle] { return entry.leftOut }
                return entry.returned > ends[middle] ? entry.unknown : entry
            }
            if isWrong(shorter, from: initial) {
                history = shorter
                last = middle
            } else {
                first = middle + 1
            }
        }
    }

    private mutating func beginLater() {
        switch kind {
        case .register, .counter, .hash, .several, .transactions, .once: break
        // Replies don't show all that these keep.
        case .expiring, .stream, .group, .lock, .rate, .cache, .delayed, .queue, .sharded,
            .anything, .list, .set, .zset:
            return
        }
        for place in history.indices.reversed() {
            guard let reply = history[place].reply,
                let cells = history[place].operation.cells(after: reply),
                let later = history(from: place)
            else { continue }
            var state = PartitionState(keyCount: initial.cells.count)
            for (key, cell) in cells { state.cells[key] = cell }
            guard isWrong(later, from: state) else { continue }
            (history, initial, start) = (later, state, place)
            return
        }
    }

    /// What comes after an attempt on the keys that it has shown; `nil` if that is not certain.
    private func history(from place: Int) -> [HistoryEntry]? {
        let first = history[place]
        let keys = first.operation.keys
        var later = history
        for other in history.indices {
            let entry = history[other].restricted(to: keys)
            let isAbout = entry.operation.keys.contains(where: keys.contains)
            if other == place || !isAbout || entry.returned < first.invoked {
                later[other] = entry.leftOut
                continue
            }
            if entry.isRefused { continue }
            guard entry.operation.keys.allSatisfy(keys.contains) else { return nil }
            later[other] = entry
            guard entry.isKnown else { continue }
            if entry.invoked <= first.returned { return nil }
            // It may have been done before, and have got the same reply again.
            if let number = entry.operation.onceNumber,
                history.contains(where: {
                    $0.operation.onceNumber == number && $0.invoked <= first.returned
                })
            {
                return nil
            }
        }
        return later
    }

    private mutating func forgetReplies() {
        for place in history.indices where history[place].isKnown {
            // Whoever reads a sum wants to see all that was added.
            if history[place].operation.isAddition { continue }
            // Whoever fills a cache with a token must have got it somewhere.
            if case .cache(.fetch) = history[place].operation, history[place].reply?.token != nil {
                continue
            }
            var shorter = history
            shorter[place] =
                history[place].operation.isRead ? history[place].leftOut : history[place].unknown
            if isWrong(shorter, from: initial) { history = shorter }
        }
    }

    // MARK: What is shown

    /// The attempts whose replies count, and those that have written what these replies show.
    private var shown: [HistoryEntry] {
        let places = history.indices.filter { place in
            let entry = history[place]
            return entry.isKnown || place == start || entry.operation.isAddition && !entry.isRefused
        }
        let known = places.flatMap { whole[$0].operation.values }
        let writers = whole.indices.filter { writer in
            whole[writer].operation.values.contains { value in
                !known.contains(value) && !(start.map { whole[$0].shows(value) } ?? false)
                    && places.contains { whole[$0].shows(value) }
            }
        }
        // Of an attempt that was refused at first, only the one that was not tells something.
        let telling = writers.filter { writer in
            !whole[writer].isRefused
                || !writers.contains {
                    !whole[$0].isRefused && whole[$0].operation == whole[writer].operation
                }
        }
        return (places + telling).map { whole[$0] }.sorted { $0.invoked < $1.invoked }
    }
}

extension HistoryEntry {
    /// The same with an unknown outcome.
    fileprivate var unknown: HistoryEntry {
        var entry = self
        entry.reply = nil
        entry.returned = Self.openEnd
        return entry
    }

    /// The same without any effect.
    fileprivate var leftOut: HistoryEntry {
        var entry = unknown
        entry.isRefused = true
        return entry
    }

    /// A read of several keys as if it had been one of these keys alone.
    fileprivate func restricted(to keys: [Int]) -> HistoryEntry {
        guard case .getSeveral(let all) = operation, case .array(let values)? = reply else {
            return self
        }
        let kept = zip(all, values).filter { keys.contains($0.0) }
        var entry = self
        entry.operation = .getSeveral(keys: kept.map(\.0))
        entry.reply = .array(kept.map(\.1))
        return entry
    }

    fileprivate func shows(_ value: [UInt8]) -> Bool { reply?.shows(value) ?? false }
}

extension Operation {
    /// What its keys hold after it, if its reply shows all of that.
    fileprivate func cells(after reply: Reply) -> [(key: Int, cell: Cell)]? {
        switch (self, reply) {
        case (.get(let key), .bulk(let value)), (.getWatched(let key), .bulk(let value)):
            [(key, .string(value, end: nil))]
        case (.get(let key), .null), (.getWatched(let key), .null),
            (.getAndDelete(let key), .null), (.getAndDelete(let key), .bulk):
            [(key, .missing)]
        case (.set(let key, let value), .simple), (.setIfUnchanged(let key, _, let value), .array):
            [(key, .string(value, end: nil))]
        case (.increment(let key), .integer(let sum)),
            (.incrementBy(let key, _), .integer(let sum)):
            [(key, .string(.ascii("\(sum)"), end: nil))]
        case (.setSeveral(let keys, let value), .simple):
            keys.map { ($0, .string(value, end: nil)) }
        case (.delete(let keys), .integer): keys.map { ($0, .missing) }
        case (.getSeveral(let keys), .array(let values)):
            zip(keys, values).map { key, value in
                guard case .bulk(let value) = value else { return (key, .missing) }
                return (key, .string(value, end: nil))
            }
        case (.hashGetAll(let key), .array(let elements)): [(key, Cell(fields: elements))]
        case (.transaction(let operations), .array(let replies)):
            Self.cells(after: operations, replies[...])
        // Among these is `ONCE`: the reply to a repeated one is an old one.
        default: nil
        }
    }

    private static func cells(
        after operations: [Operation], _ replies: ArraySlice<Reply>
    ) -> [(key: Int, cell: Cell)]? {
        var cells: [(key: Int, cell: Cell)] = []
        for (operation, reply) in zip(operations, replies) {
            guard let shown = operation.cells(after: reply) else { return nil }
            cells += shown
        }
        return cells
    }

    fileprivate var onceNumber: Int? {
        guard case .once(let number, _) = self else { return nil }
        return number
    }

    /// Whether it adds an amount of its own to what was there. `HINCRBY` always adds 1, so that nobody has to look for it.
    fileprivate var isAddition: Bool {
        switch self {
        case .increment, .incrementBy: true
        case .transaction(let operations), .once(_, let operations):
            operations.contains(where: \.isAddition)
        default: false
        }
    }

    /// The values that it writes and that no other operation does, such as `v17`.
    fileprivate var values: [[UInt8]] {
        arguments(names: [[], [], []]).filter { argument in
            argument.count > 1 && argument[0] == UInt8(ascii: "v")
                && argument.dropFirst().allSatisfy(isDigit)
        }
    }
}

extension Cell {
    /// A hash as `HGETALL` shows it.
    fileprivate init(fields elements: [Reply]) {
        var fields: [HashField] = []
        for index in stride(from: 0, to: elements.count - 1, by: 2) {
            guard case .bulk(let name) = elements[index], let name = name.first,
                case .bulk(let value) = elements[index + 1]
            else { continue }
            fields.append(HashField(name: name, value: value))
        }
        self = fields.isEmpty ? .missing : .hash(fields, end: nil)
    }
}

extension Reply {
    /// Whether it shows such a value, perhaps as a part of a longer one.
    func shows(_ value: [UInt8]) -> Bool {
        switch self {
        case .bulk(let text):
            text.indices.contains { start in
                let rest = text[start...]
                return rest.starts(with: value)
                    && !(rest.dropFirst(value.count).first.map(isDigit) ?? false)
            }
        case .array(let elements): elements.contains { $0.shows(value) }
        case .simple, .error, .integer, .null: false
        }
    }
}

private func isDigit(_ byte: UInt8) -> Bool {
    UInt8(ascii: "0")...UInt8(ascii: "9") ~= byte
}
