/// The entries of a stream whose time has yet to come, and those that are added again and again.
///
/// An entry has its ID from the start: the time at which it is due, and the number of its addition, so that no other
/// entry ever has the same. See docs/decisions/0026.
struct StreamSchedule: ~Copyable {
    /// Each ``ScheduledEntry`` by its ID.
    var entries = BlockTree()
    /// The times of the next entries that come again, by the hash of their names and the sequences of their IDs.
    private var recurring = BlockTree(blockByteCount: 1024)
    /// Entries that were ever added.
    var addedCount: UInt64
    /// When the first entry is due; the highest number when there is none.
    private(set) var due = Entry.noDeadline
    /// Which of the trees that a snapshot writes ``entries`` is; see ``StreamParts``.
    var walkNumber = 0

    /// What may be due in the same millisecond, in bytes; what exceeds it is due in the next ones. All of it enters the
    /// stream at once.
    private static let loadAtOnce = 100 << 10
    /// What an entry counts for beside its own bytes.
    private static let loadOfEntry = 1 << 10
    /// Of what comes again and again, all that is later than this is missed, but for the first.
    private static let latestRecurrence: Int64 = 1000
    /// How long full memory postpones a recurring entry at most before it is tried again.
    private static let retryMilliseconds: Int64 = 2000
    /// What would come again later than this doesn't: no argument can say as much.
    private static let latestTime: Int64 = 1 << 55
    /// How many blocks are freed at once of what has entered the stream.
    private static let blocksFreedAtOnce = 64

    /// The stream's.
    var numbering: StreamNumbering

    /// - Parameters:
    ///   - addedCount: As ``addedCount`` has been.
    ///   - numbering: The stream's.
    init(addedCount: UInt64 = 0, numbering: StreamNumbering = StreamNumbering()) {
        self.addedCount = addedCount
        self.numbering = numbering
    }

    // MARK: Add

    /// Adds an entry.
    ///
    /// - Parameters:
    ///   - payload: The entry as the stream keeps it.
    ///   - time: When it is due at the earliest.
    ///   - recurrence: How it comes again; none other may have the same name.
    ///   - undo: Records the change.
    /// - Returns: Its ID.
    mutating func add(
        _ payload: Span<UInt8>, at time: Int64, _ recurrence: StreamRecurrence? = nil,
        undo: UndoRecorder? = nil
    ) -> StreamID {
        let id = StreamID(timeWithRoom(from: UInt64(time)), numbering.sequence(of: addedCount))
        addedCount += 1
        undo?.value.record(.scheduled(id))
        insert(id, ScheduledEntry.bytes(of: payload, recurrence).span, recurrence)
        return id
    }

    mutating func insert(
        _ id: StreamID, _ bytes: Span<UInt8>, _ recurrence: StreamRecurrence?
    ) {
        entries.set(BlockTreeKey(id), to: bytes)
        if let recurrence {
            var time = ShortNumbers()
            time.append(id.milliseconds)
            recurring.set(BlockTreeKey(recurrence.hash, id.sequence), to: time.span)
        }
        due = min(due, Int64(id.milliseconds))
    }

    /// The first millisecond from `time` on before which not too much is due.
    private func timeWithRoom(from time: UInt64) -> UInt64 {
        // Nearly always all that is scheduled fits into any one.
        guard load(of: entries.totals) >= Self.loadAtOnce, let last = entries.lastKey,
            last.high >= time
        else { return time }
        let before = load(before: time)
        func isFull(_ count: UInt64) -> Bool {
            load(before: time + count) - before >= Int(count) * Self.loadAtOnce
        }
        guard isFull(1) else { return time }
        // So many milliseconds are full, and so many aren't.
        var (full, free): (UInt64, UInt64) = (1, 2)
        while isFull(free) { (full, free) = (free, free * 2) }
        while full + 1 < free {
            let middle = (full + free) / 2
            if isFull(middle) { full = middle } else { free = middle }
        }
        return time + full
    }

    private func load(before time: UInt64) -> Int {
        load(of: entries.totals(before: BlockTreeKey(time, 0)))
    }

    private func load(of totals: BlockTreeTotals) -> Int {
        totals.payloadByteCount + totals.count * Self.loadOfEntry
    }

    // MARK: Remove

    /// Removes an entry; of one that comes again, the next one takes its place.
    ///
    /// - Returns: Whether there was one.
    mutating func cancel(_ id: StreamID, time: ScheduleTime, undo: UndoRecorder?) -> Bool {
        guard let bytes = bytes(of: id) else { return false }
        undo?.value.record(.unscheduled(id), bytes.span)
        remove(id)
        addNext(after: id, bytes, time: time, undo: undo)
        return true
    }

    private func bytes(of id: StreamID) -> [UInt8]? {
        guard let bytes = entries.find(BlockTreeKey(id)) else { return nil }
        return [UInt8](copying: bytes)
    }

    mutating func remove(_ id: StreamID) {
        if let recurrence = recurrence(of: id) {
            recurring.remove(BlockTreeKey(recurrence.hash, id.sequence))
        }
        entries.remove(BlockTreeKey(id))
        findDue()
    }

    private mutating func findDue() {
        due = entries.firstKey.map { Int64($0.high) } ?? Entry.noDeadline
    }

    /// Adds the entry that follows one that comes again.
    private mutating func addNext(
        after id: StreamID, _ bytes: [UInt8], time: ScheduleTime, undo: UndoRecorder? = nil
    ) {
        let entry = ScheduledEntry(trusted: bytes.span)
        guard let recurrence = entry.recurrence else { return }
        let last = max(Int64(id.milliseconds), time.now - Self.latestRecurrence)
        let next = time.next(recurrence, after: last)
        if next < Self.latestTime { _ = add(entry.payload, at: next, recurrence, undo: undo) }
    }

    /// Retries a recurring entry soon, so that a daily job isn't lost to a moment of full memory.
    private mutating func postpone(_ bytes: [UInt8], time: ScheduleTime) {
        let entry = ScheduledEntry(trusted: bytes.span)
        guard let recurrence = entry.recurrence else { return }
        let next = min(time.next(recurrence, after: time.now), time.now + Self.retryMilliseconds)
        _ = add(entry.payload, at: next, recurrence)
    }

    // MARK: Enter the stream

    /// Takes out all entries of the first millisecond in which some are due.
    ///
    /// - Parameters:
    ///   - present: Not before ``due``.
    ///   - isMemoryFull: Whether recurring entries are postponed.
    ///   - enter: Adds an entry to the stream.
    /// - Returns: What that has cost, where 1 is a small entry.
    mutating func takeDue(
        at present: ScheduleTime, isMemoryFull: Bool, _ enter: (StreamID, Span<UInt8>) -> Void
    ) -> Int {
        let time = UInt64(due)
        var (count, byteCount) = (0, 0)
        var again: [(id: StreamID, bytes: [UInt8])] = []
        entries.forEachFromFirst { key, bytes in
            guard key.high == time else { return false }
            let entry = ScheduledEntry(trusted: bytes)
            if !isMemoryFull || !entry.isRecurring { enter(StreamID(key), entry.payload) }
            if entry.isRecurring { again.append((StreamID(key), [UInt8](copying: bytes))) }
            count += 1
            byteCount += bytes.count
            return true
        }
        for (id, _) in again {
            if let recurrence = recurrence(of: id) {
                recurring.remove(BlockTreeKey(recurrence.hash, id.sequence))
            }
        }
        entries.removeFirst(count)
        _ = entries.freeCutOff(limit: Self.blocksFreedAtOnce)
        for (id, bytes) in again {
            if isMemoryFull {
                postpone(bytes, time: present)
            } else {
                addNext(after: id, bytes, time: present)
            }
        }
        findDue()
        return count + byteCount / Self.loadOfEntry
    }

    // MARK: Entries that come again

    var recurringCount: Int { recurring.count }

    /// Gives each recurring entry the time that `move` returns for its present one, and a new ID.
    mutating func moveRecurring(_ move: (Int64, StreamRecurrence) -> Int64) {
        var ids: [StreamID] = []
        recurring.forEach(in: .first ... .last) { key, payload in
            ids.append(Self.id(ofRecurring: key, payload))
            return true
        }
        for id in ids {
            guard let bytes = bytes(of: id), let recurrence = recurrence(of: id) else {
                preconditionFailure("a recurring entry is not scheduled")
            }
            remove(id)
            let time = move(Int64(id.milliseconds), recurrence)
            _ = add(ScheduledEntry(trusted: bytes.span).payload, at: time, recurrence)
        }
    }

    private static func id(ofRecurring key: BlockTreeKey, _ payload: Span<UInt8>) -> StreamID {
        var offset = 0
        guard let time = ShortNumber.read(payload, at: &offset) else {
            preconditionFailure("the time of what comes again is broken")
        }
        return StreamID(time, key.low)
    }

    func recurrence(of id: StreamID) -> StreamRecurrence? {
        guard let bytes = entries.find(BlockTreeKey(id)) else { return nil }
        return ScheduledEntry(trusted: bytes).recurrence
    }

    /// The next entry that comes again under this name.
    func findRecurring(_ name: Span<UInt8>) -> StreamID? {
        var found: StreamID?
        let hash = StreamRecurrence.hash(of: name)
        recurring.forEach(in: BlockTreeKey(hash, 0)...BlockTreeKey(hash, .max)) { key, payload in
            let id = Self.id(ofRecurring: key, payload)
            if let other = recurrence(of: id)?.name, other.span.isSame(as: name) { found = id }
            return found == nil
        }
        return found
    }

    /// Has an entry come no more; if it's due already, once more.
    mutating func stop(_ id: StreamID, now: Int64, undo: UndoRecorder?) {
        guard let bytes = bytes(of: id) else { return }
        let last = ScheduledEntry.bytes(of: ScheduledEntry(trusted: bytes.span).payload, nil)
        undo?.value.record(.unscheduled(id), bytes.span)
        remove(id)
        guard Int64(id.milliseconds) <= now else { return }
        undo?.value.record(.scheduled(id))
        insert(id, last.span, nil)
    }

    // MARK: All of it

    /// Adds an entry that a snapshot has; returns whether that can be.
    mutating func restore(_ id: StreamID, _ bytes: Span<UInt8>, _ names: borrowing StreamNames)
        -> Bool
    {
        guard let number = numbering.number(of: id.sequence), number < addedCount,
            id.milliseconds < 1 << 62,
            let entry = ScheduledEntry(bytes), names.admit(entry.payload),
            entries.find(BlockTreeKey(id)) == nil
        else { return false }
        let recurrence = entry.recurrence
        if let recurrence {
            guard recurrence.isValid, findRecurring(recurrence.name.span) == nil else {
                return false
            }
        }
        insert(id, bytes, recurrence)
        return true
    }

    var byteCount: Int { entries.byteCount + recurring.byteCount }

    var memoryByteCount: Int {
        MemoryLayout<StreamSchedule>.size + entries.memoryByteCount + recurring.memoryByteCount
    }

    /// Frees up to `limit` blocks of what is used no more.
    ///
    /// - Returns: How many were freed; fewer than `limit` when none are left.
    mutating func freeSome(limit: Int) -> Int {
        let freed = entries.freeSome(limit: limit)
        return freed < limit ? freed + recurring.freeSome(limit: limit - freed) : freed
    }
}

/// How an entry is added again and again: at each multiple of `period` since the epoch, and `offset` later.
package struct StreamRecurrence: Equatable, Sendable {
    package var name: [UInt8]
    /// In milliseconds.
    package var period: Int64
    package var offset: Int64

    /// - Parameters:
    ///   - name: No two of a stream have the same.
    ///   - period: At least 1.
    ///   - offset: At least 0; whole periods of it don't matter.
    package init(name: [UInt8], period: Int64, offset: Int64) {
        self.name = name
        self.period = period
        self.offset = offset % period
    }

    fileprivate var isValid: Bool { 1...(1 << 53) ~= period && 0..<period ~= offset }

    fileprivate static func hash(of name: Span<UInt8>) -> UInt64 { Entry.hash(of: name, secret: 0) }
    fileprivate var hash: UInt64 { Self.hash(of: name.span) }

    /// The first time that is later.
    package func time(after time: Int64) -> Int64 {
        time < offset ? offset : offset + ((time - offset) / period + 1) * period
    }
}

/// An entry as the schedule keeps it: its period, 0 for one that comes once. If it comes again, its offset and its name
/// behind the name's byte count. Then the entry as the stream keeps it. Numbers are ``ShortNumber``s.
struct ScheduledEntry: ~Escapable {
    let payload: Span<UInt8>
    private let name: Span<UInt8>
    private let period: UInt64
    private let offset: UInt64

    /// `nil` when the bytes are none.
    @_lifetime(copy bytes)
    init?(_ bytes: Span<UInt8>) {
        var position = 0
        guard let period = ShortNumber.read(bytes, at: &position) else { return nil }
        self.period = period
        if period == 0 {
            offset = 0
            name = bytes.extracting(0..<0)
        } else {
            guard period < 1 << 62, let offset = ShortNumber.read(bytes, at: &position),
                offset < period, let name = ShortNumber.readRange(bytes, at: &position)
            else { return nil }
            self.offset = offset
            self.name = bytes.extracting(name)
        }
        payload = bytes.extracting(position...)
    }

    /// Reads what the schedule has written.
    @_lifetime(copy bytes)
    init(trusted bytes: Span<UInt8>) {
        guard let entry = ScheduledEntry(bytes) else {
            preconditionFailure("a scheduled entry is broken")
        }
        self = entry
    }

    var isRecurring: Bool { period > 0 }

    var recurrence: StreamRecurrence? {
        guard isRecurring else { return nil }
        return StreamRecurrence(
            name: [UInt8](copying: name), period: Int64(period), offset: Int64(offset))
    }

    static func bytes(of payload: Span<UInt8>, _ recurrence: StreamRecurrence?) -> PackedBytes {
        var bytes = PackedBytes(capacity: payload.count + 20 + (recurrence?.name.count ?? 0))
        bytes.append(short: UInt64(recurrence?.period ?? 0))
        if let recurrence {
            bytes.append(short: UInt64(recurrence.offset))
            bytes.append(shortCounted: recurrence.name.span)
        }
        bytes.append(payload)
        return bytes
    }
}
