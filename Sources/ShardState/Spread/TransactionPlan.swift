import Commands
import Keyspace
import Primitives
import RESP
import Topology

/// Divides a transaction across shards into the parts that the keys' owners execute (docs/internals/spread.md).
///
/// A command or watched key is *shipped* if its keys are in one hash slot of another shard, and a ``SplitCommand`` key by key. The others
/// stay in the request, and the home shard borrows their keys.
///
/// Invariants:
/// - No slot has both a shipped key and a borrowed one.
/// - All words of one slot are in the same part, in the transaction's order.
package struct TransactionPlan {
    package struct Part {
        /// The first slot of the range that it was cut from. Other transactions' parts of the same page go to the same owner.
        package let page: SlotID
        /// From its lowest key's slot to its highest.
        package fileprivate(set) var slots: ClosedRange<SlotID>
        /// Distinct in the home shard's plan.
        package fileprivate(set) var keys = NameList()
        /// Of the commands that need memory.
        package fileprivate(set) var storedByteCount = 0
        /// See ``ShippedTransaction``.
        fileprivate var words: [UInt8] = []
    }

    private enum Route {
        case stays
        case shipped(part: UInt16)
        /// An index of ``TransactionPlan/splits``.
        case split(UInt32)
    }

    /// A ``SplitCommand`` whose keys are first examined and then shipped, over as many slices as that takes.
    private struct Draft {
        let row: DispatchTable.Row
        let splitting: Splitting
        let arguments: [Argument]
        let positions: [Int]
        /// For each examined key: where it can be shipped.
        var slots: [SlotID?] = []
        var keptPositions: [Int] = []
        var hasSeveralDestinations = false
        /// A borrowed key could be a sharded stream's name, for which the home shard's share would fail.
        var mayFail = false
        /// See ``SplitCommand/parts``.
        var parts: [UInt16?] = []
    }

    /// How many words ``advance(through:_:)`` examines.
    private static let sliceWordCount = 32_768
    /// About the size of a large transaction's parts.
    private static let pageLimit = (wordCount: 4096, byteCount: 1 << 20)

    package let isWrite: Bool
    package private(set) var parts: [Part] = []
    /// Those of all parts, in the home shard's plan. Only a loan needs to look them up.
    package private(set) var keys = NameTable<Void>()
    package private(set) var byteCount = 0
    /// Whether it has `WATCH`, `ONCE` or a condition.
    package private(set) var mayAbort = false
    /// Whether a command, a share of one or a watched key stays in the request.
    package private(set) var keepsWords = false

    private let version: RESPVersion
    private let rules: SpreadRules
    private let table: SlotTable
    private let homeSlots: ServedSlots
    private let isOfHome: Bool
    private let countsCalls: Bool
    private let pageSlotCount: Int
    /// Off where the home shard's share could fail, or `ONCE` must recognize the command.
    private var maySplit: Bool
    /// For each word so far.
    private var routes: [Route] = [.stays, .stays]
    private var splits: [SplitCommand] = []
    /// Of the next word.
    private var draft: Draft?
    private var pages = SortedMap<SlotID, UInt16>()
    private var borrowedSlots = SortedMap<SlotID, Void>()
    /// Whether a slot was found to be borrowed in this pass, so that its earlier words may have been shipped.
    private var needsSecondPass = false

    /// With `home`, its own keys stay. Otherwise the home shard is an owner like any other, and planning ends early with ``keepsWords``.
    /// Without `countsCalls`, the owners leave the commands out of their statistics, because the client's node counts its own command.
    package init(
        of request: borrowing Request, isWrite: Bool, version: RESPVersion, by rules: SpreadRules,
        _ table: SlotTable, home: ReplicatedState? = nil, countsCalls: Bool
    ) {
        (self.isWrite, self.version, self.countsCalls) = (isWrite, version, countsCalls)
        (self.rules, self.table, homeSlots) = (rules, table, home?.slots ?? ServedSlots())
        isOfHome = home != nil
        maySplit = home?.numberedDatabases[0].keyspace.shardedStreamCount ?? 0 == 0
        let pageCount = max(
            Self.wordCount(of: request) / Self.pageLimit.wordCount,
            request.bytes.count / Self.pageLimit.byteCount)
        pageSlotCount = SlotID.count >> min(10, Int.bitWidth - pageCount.leadingZeroBitCount)
    }

    /// A command that takes several slices counts with its arguments, which may be shipped one by one.
    private static func wordCount(of request: borrowing Request) -> Int {
        var count = request.count
        guard request.bytes.count > sliceWordCount else { return count }
        for position in TransactionRequest.queued(in: request) ?? 0..<0
        where request[position].count > sliceWordCount
            && TransactionRequest.Queued(request[position]) == .command
        {
            let header = request[position].extracting(2..<16)
            let end = header.indices.first { header[$0] == UInt8(ascii: "\r") } ?? 0
            let argumentCount = Int(header.extracting(first: end).decimalInteger() ?? 0)
            if argumentCount > sliceWordCount { count += argumentCount }
        }
        return count
    }

    /// Whether an owner gets several parts.
    package var isLarge: Bool { pageSlotCount < SlotID.count }

    package var rulesVersion: UInt64 { rules.version }

    /// Whether the word stays as it is.
    func keeps(wordAt position: Int) -> Bool {
        if case .stays = routes[position] { true } else { false }
    }

    /// Whether the home shard certainly has custody of the keys that stay. Otherwise ``KeyOwnership`` must examine them all again.
    package func keepsOnlyOwnKeys(of home: ReplicatedState) -> Bool {
        borrowedSlots.isEmpty && home.spreadRules.version == rules.version
            && home.slots == homeSlots
            && home.ledger.borrowed.isEmpty
    }

    package var hasHomeShare: Bool { splits.contains { !$0.homeShare.isEmpty } }

    /// What stays of the split commands.
    var homeShares: [[UInt8]] { splits.map(\.homeShare).filter { !$0.isEmpty } }

    // MARK: Planning

    /// Examines the next slice of the request. Returns whether the plan is complete. Without ``parts``, it must not be used.
    package mutating func advance(
        through request: borrowing Request, _ executor: borrowing CommandExecutor
    ) -> Bool {
        guard let queued = TransactionRequest.queued(in: request) else { return true }
        var frame = RequestFrame()
        var wordCount = 0
        while routes.count < request.count || needsSecondPass {
            guard isOfHome || !keepsWords else { return true }
            guard wordCount < Self.sliceWordCount else { return false }
            if routes.count == request.count { discardParts() }
            let word = request[routes.count]
            if draft != nil {
                wordCount += continueSplit(
                    of: word.extracting(droppingFirst: 1), limit: Self.sliceWordCount - wordCount)
                continue
            }
            if routes.count < queued.lowerBound {
                mayAbort = true
                let key = word.extracting(droppingFirst: TransactionRequest.watchedHeaderByteCount)
                let family = KeyFamily.members(
                    of: [UInt8](copying: key), includingDeadLetters: false)
                add(word, as: .watched, keys: family, needsMemory: false)
            } else if !add(queued: word, &frame, executor) {
                discardParts()
                return true
            }
            wordCount += draft == nil ? max(1, frame.count / 2) : 1
        }
        return true
    }

    private mutating func discardParts() {
        (parts, keys, byteCount, needsSecondPass) = ([], NameTable(), 0, false)
        (routes, splits, pages, keepsWords) = ([.stays, .stays], [], SortedMap(), false)
    }

    /// Returns `false` for a command that may use keys which it doesn't name. Those could be frozen for this very transaction.
    private mutating func add(
        queued word: Span<UInt8>, _ frame: inout RequestFrame, _ executor: borrowing CommandExecutor
    ) -> Bool {
        let kind = TransactionRequest.Queued(word)
        guard kind != .reply, kind != .denied else {
            routes.append(.stays)
            return true
        }
        let bytes = word.extracting(droppingFirst: 1)
        guard let index = executor.parseKept(bytes, into: &frame),
            executor.table.isOfClients(index),
            case let row = executor.table.rows[index], row.acceptsCount(frame.count),
            !row.mayRunScript,
            row.isBrief || row.isOfStreams
                || executor.table.commands[index].behavior.reach == .namedKeys
        else { return false }
        if kind != .command { mayAbort = true }
        if row.isOnce { maySplit = false }
        let command = Request(bytes: bytes, frame: frame)
        if kind == .command, Self.isShippable(row), !row.isOfStreams,
            let position = row.keys.onlyIndex(in: command),
            !KeyFamily.isDeadLetters(command[position])
        {
            add(bytes, onlyKey: command[position], needsMemory: row.needsMemory)
            return true
        }
        let positions = row.keys.indices(in: command) ?? []
        if let splitting = row.splitting, maySplit, positions.count > 1,
            (command.count - 1) % row.keys.step == 0, Self.isShippable(row)
        {
            let arguments = (0..<command.count).map { command.arguments[$0] }
            draft = Draft(
                row: row, splitting: splitting, arguments: arguments, positions: positions)
            return true
        }
        let usesDeadLetters = row.usesDeadLetters(at: FeatureVersion.shippedCommands)
        var keys: [[UInt8]] = []
        for position in positions {
            keys += KeyFamily.members(
                of: command.copy(position), includingDeadLetters: usesDeadLetters)
        }
        add(
            bytes, as: kind == .command && Self.isShippable(row) ? .command : nil, keys: keys,
            needsMemory: row.needsMemory)
        return true
    }

    /// An owner runs a write twice, and must get the same result. So it may depend on nothing but its keys, its time and its seed.
    private static func isShippable(_ row: DispatchTable.Row) -> Bool {
        row.kind.concernsShard && row.shardKind == nil && row.script == nil && !row.coordinates
            && row.shardedUse != .streamSet && row.featureVersion <= FeatureVersion.shippedCommands
    }

    /// `kind` is `nil` for a word that can't be shipped.
    private mutating func add(
        _ word: Span<UInt8>, as kind: ShippedTransaction.WordKind?, keys names: [[UInt8]],
        needsMemory: Bool
    ) {
        guard let kind, let slot = destination(of: names) else {
            routes.append(.stays)
            keepsWords = true
            for name in names { keep(name.span) }
            return
        }
        let part = ship(word, as: kind, at: slot, needsMemory: needsMemory)
        for name in names { add(name.span, to: part) }
        routes.append(.shipped(part: part))
    }

    /// The same for the usual command, without allocations.
    private mutating func add(_ command: Span<UInt8>, onlyKey key: Span<UInt8>, needsMemory: Bool) {
        guard let slot = destination(of: key) else {
            routes.append(.stays)
            return keep(key)
        }
        let part = ship(command, as: .command, at: slot, needsMemory: needsMemory)
        add(key, to: part)
        routes.append(.shipped(part: part))
    }

    /// Continues the ``draft`` for about `limit` words, and returns how many it took.
    private mutating func continueSplit(of bytes: Span<UInt8>, limit: Int) -> Int {
        guard var split = draft.take() else { return 0 }
        let arguments = split.arguments
        let command = Request(bytes: bytes, arguments: arguments.span)
        guard split.slots.count == split.positions.count else {
            // Examining a key takes about a quarter of the time of shipping it.
            let positions = split.positions.dropFirst(split.slots.count).prefix(4 * limit)
            for position in positions { examine(command[position], at: position, for: &split) }
            draft = split
            return positions.count / 4
        }
        guard split.hasSeveralDestinations, !split.mayFail || !split.row.kind.isWrite else {
            var keys: [[UInt8]] = []
            for position in split.positions {
                keys += KeyFamily.members(of: command.copy(position), includingDeadLetters: false)
            }
            add(bytes, as: .command, keys: keys, needsMemory: split.row.needsMemory)
            return keys.count
        }
        let indexes = split.positions.indices.dropFirst(split.parts.count).prefix(limit)
        for index in indexes { split.parts.append(shipShare(index, of: command, split)) }
        guard split.parts.count == split.positions.count else {
            draft = split
            return indexes.count
        }
        let kept = split.keptPositions
        routes.append(.split(UInt32(splits.count)))
        splits.append(
            SplitCommand(
                splitting: split.splitting, parts: split.parts,
                homeShare: kept.isEmpty ? [] : Self.share(of: command, keys: kept, split)))
        return indexes.count
    }

    private func examine(_ key: Span<UInt8>, at position: Int, for split: inout Draft) {
        let family =
            KeyFamily.isDeadLetters(key)
            ? KeyFamily.members(of: [UInt8](copying: key), includingDeadLetters: false) : nil
        let slot = if let family { destination(of: family) } else { destination(of: key) }
        split.slots.append(slot)
        if slot != split.slots[0] { split.hasSeveralDestinations = true }
        guard slot == nil else { return }
        split.keptPositions.append(position)
        if family?.allSatisfy({ isHomeKey($0.span) }) == false || !isHomeKey(key) {
            split.mayFail = true
        }
    }

    /// Returns the part that gets the share of one key; `nil` if the key stays.
    private mutating func shipShare(_ index: Int, of command: borrowing Request, _ split: Draft)
        -> UInt16?
    {
        let position = split.positions[index]
        let family = KeyFamily.members(of: command.copy(position), includingDeadLetters: false)
        guard let slot = split.slots[index] else {
            for name in family { keep(name.span) }
            return nil
        }
        let share = Self.share(of: command, keys: [position], split)
        // The statistics count the home shard's share, or else the first.
        let part = ship(
            share.span, as: index == 0 && split.keptPositions.isEmpty ? .command : .share,
            at: slot, needsMemory: split.row.needsMemory)
        for name in family { add(name.span, to: part) }
        return part
    }

    private static func share(of command: borrowing Request, keys: [Int], _ split: Draft) -> [UInt8]
    {
        let step = split.row.keys.step
        return SplitCommand.share(
            of: command, keys: keys, wordCount: step,
            sharedStart: (split.positions.last ?? 0) + step)
    }

    /// The one slot of the keys, if they can be shipped there.
    private func destination(of names: [[UInt8]]) -> SlotID? {
        guard let first = names.first, let slot = destination(of: first.span) else { return nil }
        return names.dropFirst().allSatisfy { destination(of: $0.span) == slot } ? slot : nil
    }

    private func destination(of key: Span<UInt8>) -> SlotID? {
        let placement = rules.placement(of: key)
        if case .moving = placement { return nil }
        let slot = placement.destination
        return homeSlots.serves(slot) || borrowedSlots.index(of: slot) != nil ? nil : slot
    }

    private func isHomeKey(_ key: Span<UInt8>) -> Bool {
        switch rules.placement(of: key) {
        case .home: true
        case .spread(let slot): homeSlots.serves(slot)
        case .moving: false
        }
    }

    /// The key stays in the request, so the home shard borrows it unless it is its own.
    private mutating func keep(_ key: Span<UInt8>) {
        keepsWords = true
        if isHomeKey(key) { return }
        let slot = SlotID(key: key)
        guard borrowedSlots.index(of: slot) == nil else { return }
        (borrowedSlots[slot], needsSecondPass) = ((), true)
    }

    /// Returns the index of the word's part.
    private mutating func ship(
        _ word: Span<UInt8>, as kind: ShippedTransaction.WordKind, at slot: SlotID,
        needsMemory: Bool
    ) -> UInt16 {
        let pageStart = slot.rawValue - slot.rawValue % UInt16(pageSlotCount)
        let page = SlotID(max(table.range(of: slot)?.first ?? slot.rawValue, pageStart))
        let index = pages.index(of: page).map { Int(pages[valueAt: $0]) } ?? parts.count
        if index == parts.count {
            pages[page] = UInt16(index)
            parts.append(Part(page: page, slots: slot...slot))
        }
        parts[index].slots = parts[index].slots.extended(to: slot...slot)
        ShippedTransaction.append(
            word, as: kind == .command && !countsCalls ? .share : kind, at: slot,
            to: &parts[index].words)
        byteCount += word.count
        if needsMemory { parts[index].storedByteCount += word.count }
        return UInt16(index)
    }

    private mutating func add(_ key: Span<UInt8>, to part: UInt16) {
        if !isOfHome || keys.insert(key, ()).isNew { parts[Int(part)].keys.append(key) }
    }

    // MARK: Requests and replies

    /// Appends one part to the payload of a `prepare` or `peek`.
    package func encode(part index: Int, as number: UInt32, into bytes: inout [UInt8]) {
        ShippedTransaction.encode(
            number: number, version: version, words: parts[index].words, into: &bytes)
    }

    /// The request for the home shard, and how many of its bytes are replies. `replies` has each part's ``PartVotes/replies``; an aborted
    /// transaction needs none.
    ///
    /// - Returns: `nil` if a share of a split command has failed.
    package func remainder(
        of request: borrowing Request, replies: [[UInt8]], _ decision: TransactionDecision,
        keepsHashes: Bool
    ) -> (bytes: [UInt8], replyByteCount: Int)? {
        let queued = TransactionRequest.queued(in: request) ?? 2..<2
        let watchedCount = (2..<queued.lowerBound).count { keeps(wordAt: $0) }
        var (bytes, header): ([UInt8], [UInt8]) = ([], [])
        header.append(littleEndian: SpreadRules.homeSlot.rawValue)
        header.append(littleEndian: UInt32(watchedCount))
        decision.encode(into: &header)
        bytes.append(header: "*", Int64(2 + watchedCount + queued.count))
        bytes.append(bulk: request[0])
        bytes.append(bulk: header.span)
        var (readers, ownByteCount) = (replies.map { ByteReader($0) }, 0)
        for position in 2..<request.count {
            var reply = Self.unusedReply
            switch routes[position] {
            case .stays:
                bytes.append(bulk: request[position])
                ownByteCount += request[position].count
                continue
            case .shipped where !queued.contains(position): continue
            case .shipped where decision.isAborted, .split where decision.isAborted: break
            case .shipped(let part):
                let (own, range) = (replies[Int(part)], Self.next(in: &readers[Int(part)]))
                guard keepsHashes else {
                    bytes.append(.reply, own.span.extracting(range))
                    continue
                }
                reply = Array(own[range])
            case .split(let index):
                let split = splits[Int(index)]
                guard let results = results(of: index, in: replies, &readers)
                else { return nil }
                guard split.homeShare.isEmpty else {
                    let word = split.homeShare + results
                    bytes.append(.command, word.span)
                    ownByteCount += split.homeShare.count
                    continue
                }
                reply = SplitCommand.merged(results, with: [])
            }
            if keepsHashes {
                bytes.append(denied: request[position], reply: reply)
            } else {
                bytes.append(.reply, reply.span)
            }
        }
        return (bytes, bytes.count - ownByteCount)
    }

    /// The reply to a transaction without ``keepsWords``; `nil` if a share of a split command has failed.
    package func reply(to request: borrowing Request, replies: [[UInt8]]) -> [UInt8]? {
        assert(!keepsWords, "a command has not run")
        let queued = TransactionRequest.queued(in: request) ?? 2..<2
        var (bytes, readers) = ([UInt8](), replies.map { ByteReader($0) })
        bytes.append(header: "*", Int64(queued.count))
        for position in queued {
            let word = request[position]
            switch routes[position] {
            case .shipped(let part):
                let own = replies[Int(part)]
                bytes.append(copying: own.span.extracting(Self.next(in: &readers[Int(part)])))
            case .split(let index):
                guard let results = results(of: index, in: replies, &readers) else { return nil }
                bytes += SplitCommand.merged(results, with: [])
            case .stays where TransactionRequest.Queued(word) == .denied:
                bytes.append(copying: word.extracting(TransactionRequest.deniedHeaderByteCount...))
            case .stays: bytes.append(copying: word.extracting(1...))
            }
        }
        return bytes
    }

    private static let unusedReply = Array("+\r\n".utf8)

    /// Where a part's next reply is.
    private static func next(in reader: inout ByteReader) -> Range<Int> {
        guard let byteCount = try? reader.read(UInt32.self, "size"),
            let range = try? reader.skip(Int(byteCount), "reply")
        else { preconditionFailure("an owner has left a command unanswered") }
        return range
    }

    private func results(of split: UInt32, in replies: [[UInt8]], _ readers: inout [ByteReader])
        -> [UInt8]?
    {
        splits[Int(split)].results { Array(replies[Int($0)][Self.next(in: &readers[Int($0)])]) }
    }
}

extension ClosedRange<SlotID> {
    package func extended(to other: Self) -> Self {
        Swift.min(lowerBound, other.lowerBound)...Swift.max(upperBound, other.upperBound)
    }

    func encode(into bytes: inout [UInt8]) {
        bytes.append(littleEndian: lowerBound.rawValue)
        bytes.append(littleEndian: upperBound.rawValue)
    }

    init(reading reader: inout ByteReader) throws(DecodingFailure) {
        let first = try reader.read(UInt16.self, "first slot")
        let last = try reader.read(UInt16.self, "last slot")
        guard first <= last, last < SlotID.count else {
            throw DecodingFailure(what: "range of slots", offset: reader.offset)
        }
        self = SlotID(first)...SlotID(last)
    }
}
