import Commands
import Keyspace
import Primitives
import RESP
import Topology

/// Executes one ``KeyLoanStep`` on a shard, except those of ``PartExecution``. A step changes nothing if it fails, and its reply is a string.
struct KeyLoanExecution {
    /// A mebibyte of strings, or a few thousand members of sorted sets.
    private static let pageWork = 8 << 20
    private static let workOfKey = 512

    private let loan: KeyLoanRequest
    private let machine: ReplicatedState
    private let database: NumberedDatabase
    private let index: UInt64

    static func run(
        _ step: KeyLoanStep, _ request: borrowing Request, on machine: ReplicatedState,
        _ context: inout ExecutionContext
    ) throws(CommandError) -> [UInt8] {
        guard let loan = KeyLoanRequest(step, request) else { throw .syntax }
        guard machine.spreadRules.version >= loan.rulesVersion else {
            throw .loanRefusal("has older rules")
        }
        let keyCount =
            [.begin, .close, .forget].contains(step)
            ? machine.ledger.borrowed.count : loan.names.count
        let work = request.bytes.count + keyCount * workOfKey
        try context.willWork(work)
        context.report.work += work
        let execution = Self(
            loan: loan, machine: machine, database: machine.numberedDatabases[0],
            index: context.index)
        if [.begin, .lend, .close].contains(step) { machine.ledger.frozenAt = context.index }
        switch step {
        case .begin: return execution.begin(now: context.now).encoded
        case .room: break
        case .lend: try execution.lend()
        case .read: return try execution.read(&context).encoded
        case .slice: return try execution.slice(from: request.copy(3), &context)
        case .stage: return try execution.stage(request.copy(3), &context) ? [] : [1]
        case .take: try execution.take(try execution.parcel(in: request), &context)
        case .close: return execution.close(loan.id, now: context.now) ? [] : [1]
        case .return: try execution.giveBack(try execution.parcel(in: request), &context)
        case .forget: try execution.forget(now: context.now)
        case .void: execution.void()
        case .hold:
            guard loan.number == 0 || machine.ledger.isEmpty else {
                throw .loanRefusal("has a loan")
            }
            return Array(String(machine.ledger.takenCount).utf8)
        case .scan: return try execution.scan(&context).encoded
        case .handover: return execution.handOver(at: context.slot, now: context.now).encoded
        case .open: try execution.open(request.copy(3))
        case .prepare, .commit, .peek, .validate, .fence: throw .syntax
        }
        return []
    }

    private var isExact: Bool { machine.featureVersion >= FeatureVersion.exactWatches }

    // MARK: Owners

    private func lend() throws(CommandError) {
        try checkSlots()
        guard machine.ledger.lend(loan.names, for: loan.id) else {
            throw .loanRefusal("can't lend the keys")
        }
        for key in loan.names { database.keyspace.suspendExpiry(of: key.span) }
    }

    private func giveBack(_ parcel: KeyParcel, _ context: inout ExecutionContext)
        throws(CommandError)
    {
        try checkSlots()
        try checkStagedValues(of: parcel, &context) { machine.ledger.isLent($0.span, for: loan.id) }
        machine.ledger.refuseLoans(through: loan.id)
        succeed(parcel, from: SpreadRules.homeSlot, now: context.now)
        var changed: [(key: [UInt8], notice: LoanNotice)] = []
        var arrivals: [KeyArrivals.Arrival] = []
        for (key, item) in zip(loan.names, parcel.items)
        where machine.ledger.isLent(key.span, for: loan.id) {
            let staged = item.isSliced ? machine.ledger.staged.remove(key) : nil
            release(key)
            // A loan that was never taken comes back without the home shard's index.
            if parcel.index > 0, belongsHome(key) {
                database.keyspace.noteHandover(of: locate(key, now: context.now))
            }
            if item.isUnchanged { continue }
            // An arrival must differ from a write of this entry, such as that of a client it wakes. The key was absent and frozen before.
            let version = UInt32(truncatingIfNeeded: item.origin == nil ? index : index &- 1)
            database.keyspace.version = version
            let now = context.now
            let former = database.keyspace.storedVersion(at: locate(key, now: now))
            machine.excuseGarbage { store(item, staged, as: key, sentAt: parcel.time, now: now) }
            if item.wasWritten, item.value.isEmpty {
                database.keyspace.noteWrite(ofAbsent: locate(key, now: now))
            } else if !item.wasWritten, let former {
                database.keyspace.restoreVersion(former, ofAbsent: locate(key, now: now))
            }
            changed.append((key, .stale))
            if let origin = item.origin {
                arrivals.append(KeyArrivals.Arrival(key: key, version: version, origin: origin))
            }
        }
        machine.ledger.arrivals.add(arrivals, last: index, now: context.now)
        machine.announce(changed, of: loan.id)
    }

    private func void() {
        machine.ledger.refuseLoans(through: loan.generationStart)
        machine.ledger.abandonedKeys(by: loan).forEach(release)
        machine.ledger.prepared.removeAll(where: loan.isAbandoned)
    }

    private func release(_ key: [UInt8]) {
        machine.ledger.release(key.span)
        dropStagedValue(of: key)
        database.keyspace.resumeExpiry(of: key.span)
    }

    private func checkSlots() throws(CommandError) {
        guard !machine.isHome, loan.names.allSatisfy({ machine.slots.serves(SlotID(key: $0.span)) })
        else {
            throw .loanRefusal("has split")
        }
    }

    // MARK: The home shard

    private func begin(now: Int64) -> KeyListing {
        machine.ledger.beginGeneration(now: now)
        _ = close(nil, now: now)
        var listing = KeyListing()
        listing.head = machine.ledger.generation
        listing.items = machine.ledger.borrowed.items.map { ($0.name, $0.value.loan) }
        return listing
    }

    private func open(_ payload: [UInt8]) throws(CommandError) {
        guard let parts = try? LoanDecisions.PreparedRange.all(in: payload) else { throw .syntax }
        guard machine.isHome, loan.id >> KeyLedger.numberBitCount == machine.ledger.generation,
            machine.ledger.decisions.outcome(of: loan.id) == nil
        else { throw .loanRefusal("can't open the loan") }
        machine.ledger.open(loan.id, parts)
    }

    private func checkMayTake() throws(CommandError) {
        guard machine.isHome, loan.id >> KeyLedger.numberBitCount == machine.ledger.generation,
            loan.names.allSatisfy({ machine.ledger.record(of: $0.span) == nil })
        else { throw .loanRefusal("can't take the keys") }
    }

    private func take(_ parcel: KeyParcel, _ context: inout ExecutionContext) throws(CommandError) {
        try checkMayTake()
        try checkStagedValues(of: parcel, &context) { _ in true }
        succeed(parcel, from: loan.names.first.map { SlotID(key: $0.span) }, now: context.now)
        // No later write gives this version, not even one of the same entry.
        let version = UInt32(truncatingIfNeeded: context.index &- 1)
        database.keyspace.version = version
        var arrivals: [KeyArrivals.Arrival] = []
        for (key, item) in zip(loan.names, parcel.items) {
            let isHere = database.keyspace.storedVersion(at: locate(key, now: context.now)) != nil
            let atOwner = ForeignVersion(version: item.version, index: parcel.index)
            if !item.value.isEmpty {
                let staged = item.isSliced ? machine.ledger.staged.remove(key) : nil
                store(item, staged, as: key, sentAt: parcel.time, now: context.now)
            } else if item.wasWritten, !isHere, isExact {
                database.keyspace.noteWrite(ofAbsent: locate(key, now: context.now))
                arrivals.append(KeyArrivals.Arrival(key: key, version: version, origin: atOwner))
            }
            machine.ledger.take(
                key.span,
                KeyLedger.Borrowed(
                    loan: loan.id, source: !item.value.isEmpty ? .owner : isHere ? .home : .neither,
                    atOwner: atOwner, version: version,
                    shift: item.shift, hasBlockedClients: item.hasBlockedClients,
                    origin: item.origin))
            machine.measureCopy(of: key)
        }
        if !arrivals.isEmpty {
            machine.ledger.arrivals.add(arrivals, last: index, now: context.now)
        }
    }

    /// - Returns: `false` if a key is too large to leave the home shard.
    private func close(_ id: UInt64?, now: Int64) -> Bool {
        machine.ledger.decisions.close(id, at: index)
        machine.ledger.staged.keys(of: id).forEach(dropStagedValue)
        let keys = machine.ledger.keys(of: id)
        // Its whole slot stays with it, and so does its family.
        let stuckSlots = keys.filter {
            machine.ledger.record(of: $0.span)?.source == .home && !belongsHome($0)
                && database.keyspace.transferredByteCount(at: locate($0, now: now))
                    > KeyLoanRequest.byteLimit
        }.map { SlotID(key: $0.span) }
        var closed: [(key: [UInt8], notice: LoanNotice)] = []
        var arrivals: [KeyArrivals.Arrival] = []
        for key in keys {
            guard let record = machine.ledger.record(of: key.span), record.state == .open else {
                continue
            }
            var stays =
                belongsHome(key) && !(record.source == .owner && lacksDeadLetters(key, now: now))
            if !stuckSlots.isEmpty,
                case .moving(let slot, _) = machine.spreadRules.placement(of: key.span)
            {
                stays = stays || stuckSlots.contains(slot)
            }
            let place = locate(key, now: now)
            let version = database.keyspace.storedVersion(at: place)
            // An expiry that a request has seen here must hold on the owner's clock too.
            let isUnchanged =
                record.source == .owner
                ? version == record.version && !place.hasEnded
                : version == nil && !machine.wasWrittenInLoan(absent: place, record, last: index)
            machine.ledger.close(key.span, as: stays ? .stays : isUnchanged ? .unchanged : .changed)
            database.keyspace.suspendExpiry(of: key.span)
            machine.measureCopy(of: key)
            closed.append((key, isUnchanged ? notice(ofUnchanged: key, record) : .stale))
            if stays, isUnchanged, record.source == .owner {
                arrivals.append(
                    KeyArrivals.Arrival(key: key, version: record.version, origin: record.atOwner))
            }
        }
        machine.ledger.arrivals.add(arrivals, last: index, now: now)
        machine.announce(closed, of: id ?? 0)
        return stuckSlots.isEmpty
    }

    private func notice(ofUnchanged key: [UInt8], _ record: KeyLedger.Borrowed) -> LoanNotice {
        guard case .spread = machine.spreadRules.placement(of: key.span) else { return .stale }
        return .unchanged(version: record.source == .owner ? record.atOwner.version : nil)
    }

    /// Whether it is a stream that was borrowed alone, before the move began. The scan brings it home later.
    private func lacksDeadLetters(_ key: [UInt8], now: Int64) -> Bool {
        let type = locate(key, now: now).type
        guard type == .stream || type == .sharding, let dead = Keyspace.deadLetterKey(of: key.span)
        else { return false }
        return machine.ledger.record(of: dead.span) == nil
    }

    private func belongsHome(_ key: [UInt8]) -> Bool {
        machine.spreadRules.placement(of: key.span).destination == SpreadRules.homeSlot
    }

    private func forget(now: Int64) throws(CommandError) {
        let keys =
            loan.names.isEmpty
            ? machine.ledger.keys(of: loan.id)
            : loan.names.filter { machine.ledger.record(of: $0.span)?.loan == loan.id }
        guard keys.allSatisfy({ machine.ledger.custody(of: $0.span) == .frozen }),
            !machine.ledger.decisions.isOpen(loan.id)
        else {
            throw .loanRefusal("has not closed the loan")
        }
        if loan.names.isEmpty { machine.ledger.decisions.forget(loan.id) }
        database.keyspace.version = UInt32(truncatingIfNeeded: index)
        for key in keys {
            if machine.ledger.record(of: key.span)?.state == .stays {
                database.keyspace.resumeExpiry(of: key.span)
            } else {
                machine.excuseGarbage { remove(key, now: now) }
                database.keyspace.noteHandover(of: locate(key, now: now))
            }
            machine.ledger.forget(key.span)
        }
    }

    // MARK: Both sides

    /// Continues the fencing tokens, script times, captured events and keyspace events of the parcel's sender, which serves `source`.
    private func succeed(_ parcel: KeyParcel, from source: SlotID?, now: Int64) {
        machine.lastToken = max(machine.lastToken, parcel.lastToken)
        if machine.featureVersion >= FeatureVersion.risingValues {
            machine.scriptClock.succeed(
                parcel.scriptTime, stamp: machine.clockCorrection.wallTime(of: now))
        }
        machine.receive(parcel.captures, now: now)
        guard let source, parcel.index > 0 || parcel.isFrozenInNextEntry else { return }
        let frozenAt = LogIndex(parcel.index + (parcel.isFrozenInNextEntry ? 1 : 0))
        orderEvents(after: [FeedDependency(slot: source, index: frozenAt)])
    }

    private func handOver(at slot: SlotID?, now: Int64) -> KeyListing {
        machine.scriptClock.succeed(
            Int64(bitPattern: loan.id), stamp: machine.clockCorrection.wallTime(of: now))
        if machine.fault != .moveDropsTokens {
            machine.lastToken = max(machine.lastToken, loan.number)
        }
        orderEvents(after: loan.names.compactMap { FeedDependency($0.span) })
        machine.announcePosition()
        var listing = KeyListing()
        listing.head = machine.lastToken
        listing.lastSlot =
            machine.slots.lastSlot(ofRangeWith: slot ?? SpreadRules.homeSlot).rawValue
        listing.items = [([], index), ([], UInt64(bitPattern: machine.scriptClock.lastLogged))]
        return listing
    }

    private func orderEvents(after dependencies: [FeedDependency]) {
        guard machine.featureVersion >= FeatureVersion.orderedEvents,
            machine.fault != .eventsOvertakeCustody
        else { return }
        machine.orderEvents(after: dependencies)
    }

    private func read(_ context: inout ExecutionContext) throws(CommandError) -> KeyParcel {
        var parcel = KeyParcel()
        (parcel.index, parcel.time, parcel.lastToken) = (
            context.index, context.present, machine.lastToken
        )
        if machine.featureVersion >= FeatureVersion.risingValues {
            parcel.scriptTime = machine.scriptClock.lastLogged
        }
        parcel.isFrozenInNextEntry = machine.ledger.frozenAt > context.index
        parcel.captures = machine.captureHandovers(for: loan.names)
        let terms = KeyLoanRequest.ReadTerms(loan.number)
        var sent: [Int] = []
        var (byteCount, work) = (0, 0)
        for (position, key) in loan.names.enumerated() {
            var (item, hasValue) = try outgoingItem(of: key)
            var itemByteCount = 0
            if hasValue {
                let place = locate(key, now: context.now)
                let itemWork = database.keyspace.transferWork(at: place)
                itemByteCount = database.keyspace.transferredByteCount(at: place)
                parcel.totalByteCount += itemByteCount
                item.isSliced =
                    terms.sliceWork > 0 && itemWork > 2 * terms.sliceWork
                    && database.keyspace.maySlice(at: place)
                if !item.isSliced { work += itemWork }
            }
            guard parcel.items.count == position,
                work <= Self.pageWork
                    || terms.returnsFirst
                        && (position == 0 || !KeyFamily.maySeparate(loan.names[position - 1], key))
            else { continue }
            parcel.items.append(item)
            if hasValue { sent.append(position) }
            if !item.isSliced { byteCount += itemByteCount }
        }
        try context.willWork(byteCount)
        context.report.work += byteCount
        machine.announcePosition()
        for position in sent {
            let key = loan.names[position]
            let place = locate(key, now: context.now)
            if let record = machine.ledger.record(of: key.span) {
                parcel.items[position].wasWritten =
                    place.isPresent || machine.wasWrittenInLoan(absent: place, record, last: index)
            }
            guard let version = database.keyspace.storedVersion(at: place) else {
                parcel.items[position].version = database.keyspace.versionBound(ofAbsent: place)
                continue
            }
            parcel.items[position].version = version
            parcel.items[position].origin = origin(of: key, version: version)
            parcel.items[position].value =
                parcel.items[position].isSliced
                ? database.keyspace.encodeTransferHeader(at: place)
                : database.keyspace.encodeForTransfer(at: place)
            // A key that is only read through loans must not look unused.
            if place.isPresent {
                database.keyspace.noteUse(at: place, time: context.present, seed: context.seed)
            }
        }
        for position in parcel.items.indices where isExact && parcel.items[position].value.isEmpty {
            addWatchRecord(of: loan.names[position], to: &parcel.items[position], now: context.now)
        }
        return parcel
    }

    /// Gives the item of a key without a value what a `WATCH` needs on the other shard.
    private func addWatchRecord(of key: [UInt8], to item: inout KeyParcel.Item, now: Int64) {
        let place = locate(key, now: now)
        guard machine.isHome else {
            if belongsHome(key) {
                item.wasWritten = database.keyspace.isWatched(place)
            } else if let version = database.keyspace.lastVersion(ofAbsent: place) {
                item.origin = origin(of: key, version: version)
            }
            return
        }
        guard let record = machine.ledger.record(of: key.span), record.loan == loan.id,
            record.source != .owner
        else { return }
        if record.state == .stays {
            // The owner judges the watches that began before the move.
            item.wasWritten =
                place.isPresent || machine.wasWrittenInLoan(absent: place, record, last: index)
            item.isUnchanged = !item.wasWritten
        } else if database.keyspace.isWatched(place) {
            let version = database.keyspace.versionBound(ofAbsent: place)
            (item.isUnchanged, item.wasWritten) = (false, true)
            item.origin = ForeignVersion(version: version, index: index)
        }
    }

    private func origin(of key: [UInt8], version: UInt32) -> ForeignVersion? {
        guard machine.isHome else {
            return machine.ledger.arrivals.origin(of: key.span, version: version, last: index)
        }
        return machine.ledger.record(of: key.span)?.source == .home
            ? ForeignVersion(version: version, index: index) : nil
    }

    private func outgoingItem(of key: [UInt8]) throws(CommandError) -> (
        KeyParcel.Item, hasValue: Bool
    ) {
        guard machine.isHome else {
            guard machine.ledger.isLent(key.span, for: loan.id) else {
                throw .loanRefusal("has not lent the keys")
            }
            let blockedClientCount = machine.blockedClients.count(
                waitingFor: BlockedClientQueue.hash(of: key.span, in: SpreadRules.database),
                before: .max)
            return (KeyParcel.Item(hasBlockedClients: blockedClientCount > 0), true)
        }
        guard let record = machine.ledger.record(of: key.span), record.loan == loan.id else {
            return (KeyParcel.Item(isUnchanged: true), false)
        }
        switch record.state {
        case .open: throw .loanRefusal("has not closed the loan")
        case .unchanged: return (KeyParcel.Item(isUnchanged: true), false)
        case .changed: return (KeyParcel.Item(shift: -record.shift), true)
        case .stays: return (KeyParcel.Item(isUnchanged: record.source != .owner), false)
        }
    }

    /// Visits the table in segments of about 256 keys. A cursor has the count of bits in its upper half, and the segment below.
    private func scan(_ context: inout ExecutionContext) throws(CommandError) -> KeyListing {
        guard machine.spreadRules.version == loan.rulesVersion,
            loan.number > 0 || machine.ledger.isEmpty
        else {
            throw .loanRefusal("has newer rules, or a loan")
        }
        let (rules, slots, slot) = (
            machine.spreadRules, machine.slots, context.slot ?? SpreadRules.homeSlot
        )
        let bits = min(
            24,
            loan.number > 0
                ? Int(loan.number >> 32)
                : Int.bitWidth - (database.keyspace.keyCount / 256).leadingZeroBitCount)
        var listing = KeyListing()
        listing.lastSlot = slots.lastSlot(ofRangeWith: slot).rawValue
        guard loan.number < ReplicatedState.drainCursor else { return listing }
        var segment = Int(loan.number & 0xFFFF_FFFF)
        let end = min(1 << bits, segment + 128)
        func leaves(_ key: Span<UInt8>) -> Bool {
            let placement = rules.placement(of: key)
            return if case .moving = placement { !slots.serves(placement.destination) } else {
                false
            }
        }
        let watched = loan.number == 0 && isExact ? database.keyspace.watchedKeys : []
        // A shard inherits the list of the one from which it has split.
        for key in watched
        where leaves(key.span) && (machine.isHome || slots.serves(SlotID(key: key.span)))
            && database.keyspace.storedVersion(at: locate(key, now: .min)) == nil
        {
            let members = KeyFamily.members(
                of: key, includingDeadLetters: KeyFamily.isDeadLetters(key))
            listing.items += members.map { ($0, 0) }
        }
        let itemLimit = listing.items.count + 1024
        while segment < end, listing.items.count < itemLimit {
            database.keyspace.forEachEntry(inSegment: segment, bits: bits) { key in
                leaves(key)
            } _: { key, byteCount, isStream in
                let name = [UInt8](copying: key)
                for member in KeyFamily.members(
                    of: name, includingDeadLetters: isStream || KeyFamily.isDeadLetters(name))
                {
                    listing.items.append((member, member == name ? UInt64(byteCount) : 0))
                }
            }
            segment += 1
            context.report.work += 256 * 64
        }
        if segment < 1 << bits {
            listing.head = UInt64(bits << 32 | segment)
        } else if machine.captureOutbox.hasSpreadEvents(through: machine.captureOutbox.lastNumber) {
            listing.head = ReplicatedState.drainCursor | machine.captureOutbox.lastNumber
        }
        return listing
    }

    // MARK: Large values

    private func slice(from position: [UInt8], _ context: inout ExecutionContext)
        throws(CommandError) -> [UInt8]
    {
        var reader = ByteReader(position)
        guard loan.names.count == 1, let start = try? ValueSlice.Position(reading: &reader) else {
            throw .syntax
        }
        let (key, work) = (loan.names[0], KeyLoanRequest.ReadTerms(loan.number).sliceWork)
        guard try outgoingItem(of: key).hasValue,
            let bytes = database.keyspace.encodeSlice(
                at: locate(key, now: context.now), from: start, work: work)
        else { throw .loanRefusal("has no such slice") }
        context.report.work += bytes.count
        return bytes
    }

    /// - Returns: `false` if an earlier leader of the home shard has returned the key.
    private func stage(_ payload: [UInt8], _ context: inout ExecutionContext) throws(CommandError)
        -> Bool
    {
        guard loan.names.count == 1, let slice = try? ValueSlice(decoding: payload) else {
            throw .syntax
        }
        let key = loan.names[0]
        if machine.isHome {
            try checkMayTake()
        } else {
            try checkSlots()
            guard machine.ledger.isLent(key.span, for: loan.id) else { return false }
        }
        let staged = machine.ledger.staged.value(of: key, for: loan.id)
        let backlog = slice.start == .start ? 0 : staged?.undecodedWork(for: database.keyspace) ?? 0
        try context.willWork(backlog + slice.work)
        context.report.work += backlog + slice.work
        if slice.start == .start { dropStagedValue(of: key) }
        guard machine.ledger.staged.append(slice, to: key, for: loan.id) else {
            throw .loanRefusal("lacks a slice")
        }
        // A step that fails must change nothing, so the `take` or `return` reports an unreadable slice.
        try? machine.ledger.staged.decode(key, for: database.keyspace)
        return true
    }

    /// Makes sure that the parcel's sliced values can be stored, before anything changes.
    private func checkStagedValues(
        of parcel: KeyParcel, _ context: inout ExecutionContext, where isStored: ([UInt8]) -> Bool
    ) throws(CommandError) {
        for (key, item) in zip(loan.names, parcel.items) where item.isSliced && isStored(key) {
            guard let staged = machine.ledger.staged.value(of: key, for: loan.id),
                staged.isComplete(version: item.version)
            else { throw .loanRefusal("lacks a slice") }
            // Converting the elements' times can take as long as decoding them.
            let converts = item.shift != 0 || parcel.time > context.now
            try context.willWork(
                staged.undecodedWork(for: database.keyspace)
                    + (converts ? staged.slices.reduce(0) { $0 + $1.work } : 0))
            guard (try? machine.ledger.staged.decode(key, for: database.keyspace)) != nil else {
                throw .loanRefusal("has an unreadable slice")
            }
        }
    }

    private func dropStagedValue(of key: [UInt8]) {
        guard var staged = machine.ledger.staged.remove(key) else { return }
        machine.excuseGarbage { staged.abandon(to: &database.keyspace) }
    }

    // MARK: Keys

    private func parcel(in request: borrowing Request) throws(CommandError) -> KeyParcel {
        guard let parcel = try? KeyParcel(decoding: request.copy(3)),
            parcel.items.count == loan.names.count
        else {
            throw .syntax
        }
        return parcel
    }

    private func locate(_ key: [UInt8], now: Int64) -> Place {
        database.keyspace.locate(key.span, now: now)
    }

    private func remove(_ key: [UInt8], now: Int64) {
        database.keyspace.changes.areHeard = false
        var place = locate(key, now: now)
        database.keyspace.remove(&place)
    }

    /// Causes no keyspace event: the request that changed the key has. `sentAt` is the sender's clock.
    private func store(
        _ item: KeyParcel.Item, _ staged: StagedValue?, as key: [UInt8], sentAt: Int64, now: Int64
    ) {
        guard !item.value.isEmpty else { return remove(key, now: now) }
        database.keyspace.changes.areHeard = false
        // The item's shift only estimates the difference of the clocks. A lock must not end early, so it keeps the time that it had left.
        let isPaused =
            machine.featureVersion >= FeatureVersion.pausedLeases
            && Keyspace.isLock(transferred: item.value)
        do throws(DecodingFailure) {
            if var staged {
                try database.keyspace.receiveTransfer(
                    item.value, staged: &staged, as: key.span, shift: item.shift, now: now)
            } else {
                try database.keyspace.receiveTransfer(
                    item.value, as: key.span, shift: isPaused ? now - sentAt : item.shift, now: now)
            }
        } catch {
            preconditionFailure("loan \(loan.id) has a value without a readable \(error.what)")
        }
        machine.noteHiddenKeys(in: SpreadRules.database)
        if !database.keyspace.captures.relayedStreams.isEmpty { machine.relaysCaptures = true }
    }
}
