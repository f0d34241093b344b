import Commands
import Keyspace
import Primitives
import RESP
import Topology

/// Divides a transaction across shards into the parts that the keys' owners execute (docs/internals/spread.md).
///
/// A command or watched key is *shipped* if its keys are in one hash slot of another shard. The others stay in the request, and the home
/// shard borrows their keys.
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
        /// Distinct.
        package fileprivate(set) var keys: [[UInt8]] = []
        /// See ``ShippedTransaction``.
        fileprivate var words: [UInt8] = []
    }

    /// How many words ``advance(through:_:)`` examines.
    private static let sliceWordCount = 32_768
    /// About the size of a large transaction's parts.
    private static let pageLimit = (wordCount: 4096, byteCount: 1 << 20)

    package let isWrite: Bool
    package private(set) var parts: [Part] = []
    /// Those of all parts.
    package private(set) var keys = NameTable<Void>()
    package private(set) var byteCount = 0
    /// Whether it has `WATCH`, `ONCE` or a condition.
    package private(set) var mayAbort = false
    /// Whether a command or watched key stays in the request.
    package private(set) var keepsWords = false

    private let version: RESPVersion
    private let rules: SpreadRules
    private let table: SlotTable
    private let homeSlots: ServedSlots
    private let pageSlotCount: Int
    /// For each word so far; `nil` if it stays.
    private var partIndexes: [UInt16?] = [nil, nil]
    private var pages = SortedMap<SlotID, UInt16>()
    private var borrowedSlots = SortedMap<SlotID, Void>()
    /// Whether a slot was found to be borrowed in this pass, so that its earlier words may have been shipped.
    private var needsSecondPass = false

    /// Keys in `homeSlots` are never shipped.
    package init(
        of request: borrowing Request, isWrite: Bool, version: RESPVersion, by rules: SpreadRules,
        _ table: SlotTable, homeSlots: ServedSlots = ServedSlots()
    ) {
        (self.isWrite, self.version) = (isWrite, version)
        (self.rules, self.table, self.homeSlots) = (rules, table, homeSlots)
        let pageCount = max(
            request.count / Self.pageLimit.wordCount, request.bytes.count / Self.pageLimit.byteCount
        )
        pageSlotCount = SlotID.count >> min(10, Int.bitWidth - pageCount.leadingZeroBitCount)
    }

    /// Whether an owner gets several parts.
    package var isLarge: Bool { pageSlotCount < SlotID.count }

    package func ships(wordAt position: Int) -> Bool { partIndexes[position] != nil }

    // MARK: Planning

    /// Examines the next slice of the request. Returns whether the plan is complete. Without ``parts``, it must not be used.
    package mutating func advance(
        through request: borrowing Request, _ executor: borrowing CommandExecutor
    ) -> Bool {
        guard let queued = TransactionRequest.queued(in: request) else { return true }
        var frame = RequestFrame()
        for _ in 0..<Self.sliceWordCount {
            if partIndexes.count == request.count {
                guard exchange(&needsSecondPass, with: false) else { return true }
                discardParts()
            }
            let word = request[partIndexes.count]
            if partIndexes.count < queued.lowerBound {
                mayAbort = true
                let key = word.extracting(droppingFirst: TransactionRequest.watchedHeaderByteCount)
                add(word, as: .watched, keys: [[UInt8](copying: key)])
            } else if !add(queued: word, &frame, executor) {
                discardParts()
                return true
            }
        }
        return false
    }

    private mutating func discardParts() {
        (parts, keys, byteCount) = ([], NameTable(), 0)
        (partIndexes, pages, keepsWords) = ([nil, nil], SortedMap(), false)
    }

    /// Returns `false` for a command that may use keys which it doesn't name. Those could be frozen for this very transaction.
    private mutating func add(
        queued word: Span<UInt8>, _ frame: inout RequestFrame, _ executor: borrowing CommandExecutor
    ) -> Bool {
        let kind = TransactionRequest.Queued(word)
        guard kind != .reply, kind != .denied else {
            partIndexes.append(nil)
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
        let command = Request(bytes: bytes, frame: frame)
        let usesDeadLetters = row.usesDeadLetters(at: FeatureVersion.shippedCommands)
        var keys: [[UInt8]] = []
        for position in row.keys.indices(in: command) ?? [] {
            keys += KeyFamily.members(
                of: command.copy(position), includingDeadLetters: usesDeadLetters)
        }
        add(bytes, as: kind == .command && Self.isShippable(row) ? .command : nil, keys: keys)
        return true
    }

    /// An owner runs a write twice, and must get the same result. So it may depend on nothing but its keys, its time and its seed.
    private static func isShippable(_ row: DispatchTable.Row) -> Bool {
        row.kind.concernsShard && row.shardKind == nil && row.script == nil && !row.coordinates
            && row.shardedUse != .streamSet && row.featureVersion <= FeatureVersion.shippedCommands
    }

    /// `kind` is `nil` for a word that can't be shipped.
    private mutating func add(
        _ word: Span<UInt8>, as kind: ShippedTransaction.WordKind?, keys names: [[UInt8]]
    ) {
        var (slots, isMoving): ([SlotID], Bool) = ([], false)
        for name in names {
            let placement = rules.placement(of: name.span)
            if case .moving = placement { isMoving = true }
            let slot = placement == .home ? SpreadRules.homeSlot : SlotID(key: name.span)
            if slots.last != slot { slots.append(slot) }
        }
        if let kind, !isMoving, slots.count == 1, !homeSlots.serves(slots[0]),
            borrowedSlots.index(of: slots[0]) == nil, let range = table.range(of: slots[0])
        {
            return ship(word, as: kind, keys: names, at: slots[0], rangeStart: range.first)
        }
        partIndexes.append(nil)
        keepsWords = true
        for slot in slots where !homeSlots.serves(slot) && borrowedSlots.index(of: slot) == nil {
            borrowedSlots[slot] = ()
            needsSecondPass = needsSecondPass || !parts.isEmpty
        }
    }

    private mutating func ship(
        _ word: Span<UInt8>, as kind: ShippedTransaction.WordKind, keys names: [[UInt8]],
        at slot: SlotID, rangeStart: UInt16
    ) {
        let page = SlotID(max(rangeStart, slot.rawValue - slot.rawValue % UInt16(pageSlotCount)))
        let index = Int(pages[page, default: UInt16(parts.count)])
        if index == parts.count {
            pages[page] = UInt16(index)
            parts.append(Part(page: page, slots: slot...slot))
        }
        partIndexes.append(UInt16(index))
        parts[index].slots = parts[index].slots.extended(to: slot...slot)
        ShippedTransaction.append(word, as: kind, at: slot, to: &parts[index].words)
        byteCount += word.count
        for name in names {
            let (position, isNew) = keys.insert(name.span, ())
            if isNew { parts[index].keys.append(keys.items[position].name) }
        }
    }

    // MARK: Requests and replies

    /// Appends one part to the payload of a `prepare` or `peek`.
    package func encode(part index: Int, as number: UInt32, into bytes: inout [UInt8]) {
        ShippedTransaction.encode(
            number: number, version: version, words: parts[index].words, into: &bytes)
    }

    /// The request for the home shard. `replies` has each part's ``PartVotes/replies``; an aborted transaction needs none.
    package func remainder(
        of request: borrowing Request, replies: [[UInt8]], _ decision: TransactionDecision,
        keepsHashes: Bool
    ) -> [UInt8] {
        let queued = TransactionRequest.queued(in: request) ?? 2..<2
        let watchedCount = (2..<queued.lowerBound).count { !ships(wordAt: $0) }
        var (bytes, header): ([UInt8], [UInt8]) = ([], [])
        header.append(littleEndian: SpreadRules.homeSlot.rawValue)
        header.append(littleEndian: UInt32(watchedCount))
        decision.encode(into: &header)
        bytes.append(header: "*", Int64(2 + watchedCount + queued.count))
        bytes.append(bulk: request[0])
        bytes.append(bulk: header.span)
        var readers = replies.map { ByteReader($0) }
        for position in 2..<request.count {
            guard let part = partIndexes[position] else {
                bytes.append(bulk: request[position])
                continue
            }
            guard queued.contains(position) else { continue }
            let reply = decision.isAborted ? Self.unusedReply : Self.next(in: &readers[Int(part)])
            if keepsHashes {
                bytes.append(denied: request[position], reply: reply)
            } else {
                bytes.append(.reply, reply.span)
            }
        }
        return bytes
    }

    /// The reply to a transaction without ``keepsWords``.
    package func reply(to request: borrowing Request, replies: [[UInt8]]) -> [UInt8] {
        assert(!keepsWords, "a command has not run")
        let queued = TransactionRequest.queued(in: request) ?? 2..<2
        var (bytes, readers) = ([UInt8](), replies.map { ByteReader($0) })
        bytes.append(header: "*", Int64(queued.count))
        for position in queued {
            let word = request[position]
            if let part = partIndexes[position] {
                bytes += Self.next(in: &readers[Int(part)])
            } else if TransactionRequest.Queued(word) == .denied {
                bytes.append(copying: word.extracting(TransactionRequest.deniedHeaderByteCount...))
            } else {
                bytes.append(copying: word.extracting(1...))
            }
        }
        return bytes
    }

    private static let unusedReply = Array("+\r\n".utf8)

    private static func next(in reader: inout ByteReader) -> [UInt8] {
        guard let reply = try? reader.readSized("reply") else {
            preconditionFailure("an owner has left a command unanswered")
        }
        return reply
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
