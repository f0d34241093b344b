import Keyspace
import Primitives
import Topology

/// The kind of a command in an entry. Written to the log: each has a bit that tells the first release what to do with it.
package enum EntryCommandKind: UInt8, Sendable {
    /// A client's request.
    case request = 0
    /// Remove every key of the database; there are no request bytes.
    case flushDatabase = 1
    /// Remove keys whose deadline has passed. From ``FeatureVersion/budgets`` on, a ``DatabaseMask`` of those whose memory is full
    /// takes the place of the request.
    case expire = 2
    /// Compare the replicas' states as they are at this entry; there are no request bytes.
    case checkState = 4
    /// End the process, if `DEBUG` is allowed there: a fault that `DEBUG POISON` plants. Elsewhere it is
    /// answered with an error, since its request is no write.
    case poison = 8
    /// End a request's wait; instead of a request there are a ``WaitEnding`` and the request's number.
    case endWait = 16
    /// Keep a part of a long request (``RequestInParts``), which takes the place of the request.
    case part = 32
    /// Run the request whose parts came before; there are no request bytes.
    case joined = 64
    /// The entry's scripts behind it go by the ``ScriptTerms`` that take the place of the request.
    case scriptTerms = 128
    /// Remove keys of the database to make room; an ``Eviction`` takes the place of the request.
    case evict = 130
    /// Give slots to a new shard; a ``ShardSplit`` takes the place of the request. It is its entry's only command.
    case split = 132
    /// Limit what the rest of the entry may add to the database; an ``EntryBudget`` takes the place of the request.
    case budget = 134
    /// Execute a read, only for its receipt.
    case shadow = 136
    /// Keep the bytes as a receipt: see ``UnloggedReplies``.
    case literal = 138
    /// End the waits of the attempts that take the place of the request, a `UInt64` each: see ``Settler``.
    case settle = 140
    /// Change the ``SubscriberCounts``; an update takes the place of the request.
    case subscriberCounts = 142
    /// The rest of the entry trims by the ``StreamNodeSize`` that takes the place of the request.
    case streamNodeSize = 150
    /// Advance the ``ScriptClock`` to the time that takes the place of the request.
    case scriptTime = 152
    /// Let an earlier entry's script continue; a ``ScriptGrant`` takes the place of the request. It is its entry's only command, and
    /// applying it does nothing.
    case scriptGrant = 154
    /// The rest of the entry produces the keyspace events whose ``EventClasses``, a `UInt16`, take the place of the request.
    case eventClasses = 156
    /// Remove messages from the ``MessageOutbox``, up to the number that takes the place of the request, a `UInt64`.
    case relayed = 158
    /// Adopt the ``SpreadRules`` whose text takes the place of the request.
    case spreadRules = 160
    /// A request whose script may be rolled back for spread keys that the shard lacks.
    case chainHead = 162
    /// A later request of that connection. It is dropped if a request since the head was rolled back for that reason.
    case chained = 164
    /// A ``KeyLoanStep``. Its entry is synced with any durability, because another shard acts on it.
    case keyLoan = 166
    /// Adopt the ``ShardDurability`` that takes the place of the request.
    case durability = 168
    /// Adopt the ``ClockCorrection`` that takes the place of the request.
    case clockCorrection = 170
}

/// The payload of a shard's entry: the writes that reached it while the disk was busy.
///
/// Layout, all integers with the lowest byte first:
/// `UInt8` format (1, or ``LogEntry/periodicFormat``) · `UInt16` feature version · `UInt64` seed · `UInt32` command count, then for each
/// command `UInt32` byte count · `UInt16` slot · `UInt8` kind · `UInt8` database · the request as
/// the client sent it. A tick is an entry without commands.
///
/// From ``FeatureVersion/failover`` on, the two highest bits of the database are a ``Tagging``.
package enum EntryPayload {
    static let format: UInt8 = 1
    package static let headerByteCount = 15
    static let commandHeaderByteCount = 8

    package enum Tagging: UInt8 {
        case none = 0
        /// A ``RequestTag`` precedes the request, within the command's byte count.
        case explicit = 1
        /// The command has the ``RequestTag/next`` of the entry's previous tag.
        case next = 2
    }

    /// Begins a payload in `bytes`, which are empty.
    package static func begin(in bytes: inout ByteBuffer, featureVersion: UInt16, seed: UInt64) {
        bytes.append(3, of: UInt64(format) | UInt64(featureVersion) << 8)
        bytes.append(8, of: seed)
        bytes.append(4, of: 0)
    }

    /// Ends a payload of so many commands.
    ///
    /// - Returns: A copy in `arena`.
    package static func end(
        _ bytes: inout ByteBuffer, commandCount: Int, into arena: inout ByteArena
    )
        -> SharedBytes
    {
        bytes.store(littleEndian: UInt32(commandCount), at: 11)
        return arena.keep(bytes.span)
    }

    @inline(__always)
    package static func append(
        _ request: Span<UInt8>, at location: KeyLocation, kind: EntryCommandKind = .request,
        to bytes: inout ByteBuffer
    ) {
        bytes.append(header(byteCount: request.count, at: location, kind), request)
    }

    /// Appends a tagged command; `previous` is the entry's last tag.
    @inline(__always)
    package static func append(
        _ request: Span<UInt8>, at location: KeyLocation, kind: EntryCommandKind, tag: RequestTag,
        after previous: RequestTag, to bytes: inout ByteBuffer
    ) {
        guard tag != previous.next else {
            return bytes.append(
                header(byteCount: request.count, at: location, kind, .next), request)
        }
        bytes.append(
            header(byteCount: RequestTag.byteCount + request.count, at: location, kind, .explicit),
            Span())
        tag.encode(into: &bytes)
        bytes.append(copying: request)
    }

    @inline(__always)
    private static func header(
        byteCount: Int, at location: KeyLocation, _ kind: EntryCommandKind,
        _ tagging: Tagging = .none
    )
        -> ShortBytes
    {
        ShortBytes(
            UInt64(UInt32(byteCount)) | UInt64(location.slot.rawValue) << 32
                | UInt64(kind.rawValue) << 48 | UInt64(location.database.rawValue) << 56 | UInt64(
                    tagging.rawValue) << 62)
    }

    /// Appends a part of a long request, as a command of its own.
    package static func append(
        part: Range<Int>, of request: Span<UInt8>, to bytes: inout ByteBuffer
    ) {
        bytes.append(
            header(byteCount: RequestInParts.partHeaderByteCount + part.count, at: .none, .part),
            Span())
        bytes.append(
            ShortBytes(RequestInParts.header(of: part, in: request)), request.extracting(part))
    }

    /// A whole payload that splits its shard.
    package static func of(_ split: ShardSplit, featureVersion: UInt16) -> SharedBytes {
        var plan: [UInt8] = []
        split.encode(into: &plan)
        return of(.split, plan, featureVersion: featureVersion)
    }

    /// A whole payload with a grant.
    package static func of(_ grant: ScriptGrant, featureVersion: UInt16) -> SharedBytes {
        var body: [UInt8] = []
        grant.encode(into: &body)
        return of(.scriptGrant, body, featureVersion: featureVersion)
    }

    private static func of(_ kind: EntryCommandKind, _ body: [UInt8], featureVersion: UInt16)
        -> SharedBytes
    {
        var bytes = ByteBuffer()
        begin(in: &bytes, featureVersion: featureVersion, seed: 0)
        append(body.span, at: .none, kind: kind, to: &bytes)
        var arena = ByteArena()
        return end(&bytes, commandCount: 1, into: &arena)
    }

    /// How an entry of a shard splits it, if it does.
    @inline(__always)
    package static func split(by entry: borrowing LogEntry) -> ShardSplit? {
        guard begins(entry, with: .split), var reader = onlyCommand(in: entry.payload.array) else {
            return nil
        }
        return try? ShardSplit(reading: &reader)
    }

    /// The grant in an entry of a shard, if it has one.
    package static func grant(by entry: borrowing LogEntry) -> ScriptGrant? {
        guard begins(entry, with: .scriptGrant), var reader = onlyCommand(in: entry.payload.array)
        else { return nil }
        return try? ScriptGrant(reading: &reader)
    }

    @inline(__always)
    private static func begins(_ entry: borrowing LogEntry, with kind: EntryCommandKind) -> Bool {
        let kindOffset = headerByteCount + 6
        guard entry.payload.count > kindOffset, entry.payload.span[kindOffset] == kind.rawValue
        else { return false }
        return entry.kind == .command
    }

    @inline(never)
    private static func onlyCommand(in payload: [UInt8]) -> ByteReader? {
        var offset = headerByteCount
        guard (try? header(of: payload.span))?.commandCount == 1,
            let command = try? command(of: payload.span, at: &offset)
        else { return nil }
        return ByteReader(payload, in: command.request)
    }

    /// Raises the feature version of the shard with the payload.
    package static func raise(to featureVersion: UInt16, _ bytes: inout ByteBuffer) {
        bytes.store(littleEndian: featureVersion, at: 1)
    }

    /// See ``LogEntry/isPeriodic``.
    package static func mark(_ bytes: inout ByteBuffer, isPeriodic: Bool) {
        bytes.store(littleEndian: isPeriodic ? LogEntry.periodicFormat : format, at: 0)
    }

    /// The header of a payload.
    package struct Header {
        package var featureVersion: UInt16
        package var seed: UInt64
        package var commandCount: Int
    }

    package static func header(of bytes: Span<UInt8>) throws(DecodingFailure) -> Header {
        guard bytes.count >= headerByteCount, format...LogEntry.periodicFormat ~= bytes[0] else {
            throw DecodingFailure(what: "entry header", offset: 0)
        }
        return Header(
            featureVersion: bytes.littleEndian(UInt16.self, at: 1),
            seed: bytes.littleEndian(UInt64.self, at: 3),
            commandCount: Int(bytes.littleEndianWord(at: 11)))
    }

    /// Where a command is in a payload, and its keys.
    package struct Command {
        package var location: KeyLocation
        package var kind: EntryCommandKind
        package var tagging = Tagging.none
        package var request: Range<Int>

        package init(
            location: KeyLocation, kind: EntryCommandKind, tagging: Tagging = Tagging.none,
            request: Range<Int>
        ) {
            self.location = location
            self.kind = kind
            self.tagging = tagging
            self.request = request
        }
    }

    /// Whether an entry may have new rules or a ``KeyLoanStep``, which can also come in parts.
    @inline(never)
    package static func mayHaveKeyLoan(_ entry: LogEntry) -> Bool {
        let payload = entry.payload
        var offset = headerByteCount
        while entry.kind == .command, let command = try? command(of: payload.span, at: &offset) {
            if command.kind == .keyLoan || command.kind == .joined || command.kind == .spreadRules {
                return true
            }
        }
        return false
    }

    /// The bytes of each command of a kind.
    package static func commands(of kind: EntryCommandKind, in payload: Span<UInt8>) -> [[UInt8]] {
        var found: [[UInt8]] = []
        var offset = headerByteCount
        while let command = try? command(of: payload, at: &offset) {
            if command.kind == kind {
                found.append(Array(copying: payload.extracting(command.request)))
            }
        }
        return found
    }

    /// The command at `offset`, which moves past it.
    @inline(__always)
    package static func command(
        of bytes: Span<UInt8>, at offset: inout Int
    ) throws(DecodingFailure) -> Command {
        guard bytes.count - offset >= commandHeaderByteCount else {
            throw DecodingFailure(what: "command header", offset: offset)
        }
        let header = bytes.littleEndian(UInt64.self, at: offset)
        let byteCount = Int(header & 0xFFFF_FFFF)
        let start = offset + commandHeaderByteCount
        guard bytes.count - start >= byteCount else {
            throw DecodingFailure(what: "command", offset: offset)
        }
        let slot = SlotID(UInt16(header >> 32 & 0xFFFF))
        guard slot.rawValue < SlotID.count else {
            throw DecodingFailure(what: "slot of a command", offset: offset)
        }
        var (tagging, first) = (Tagging.none, start)
        var found = DatabaseID(rawValue: UInt8(header >> 56))
        if found == nil, let bits = Tagging(rawValue: UInt8(header >> 62)) {
            tagging = bits
            if bits == .explicit { first += RequestTag.byteCount }
            if first <= start + byteCount {
                found = DatabaseID(rawValue: UInt8(header >> 56 & 0x3F))
            }
        }
        guard let database = found else {
            throw DecodingFailure(what: "database of a command", offset: offset)
        }
        let number = UInt8(header >> 48 & 0xFF)
        guard let kind = number == 0 ? .request : EntryCommandKind(rawValue: number) else {
            throw DecodingFailure(what: "kind of a command", offset: offset)
        }
        offset = start + byteCount
        return Command(
            location: KeyLocation(slot: slot, database: database), kind: kind, tagging: tagging,
            request: first..<offset)
    }
}
