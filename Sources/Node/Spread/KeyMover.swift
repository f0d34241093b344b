import Primitives
import ShardState
import Topology

/// Decides the next step of a move on the home shard's leader (docs/internals/spread.md). ``KeyBorrower`` performs it.
///
/// Invariant: the window advances only after a complete scan under its version, once every key that the scan found has moved,
/// and after its ``WindowHandover``.
struct KeyMover {
    enum Step {
        case scan(SlotID, cursor: UInt64)
        case handover(KeyLoanRequest, SlotID)
        case publish(SpreadRules)
    }

    static let batchByteCount: UInt64 = 512 << 10
    /// A client's request can wait for two batches, so they are smaller for this long after one has needed a loan.
    private static let gentleMilliseconds = 1000
    private static let gentleBatch = (byteCount: batchByteCount / 4, keyCount: 256)
    private static let widths = 256...4096
    /// Nodes get this long to learn of a change, before they would need its rules to find all keys.
    private static let noticeMilliseconds = 500

    private(set) var rules = SpreadRules()
    /// Raised whenever the scan restarts, so that late results are ignored.
    private(set) var round = 0
    /// Since this leader has learned of the change.
    private(set) var movedCount = 0
    /// Why the move makes no progress.
    private(set) var obstacle: String?
    /// A shard's refusal of a scan that its captured events keep delaying.
    static let captureObstacle =
        "TRYAGAIN change capture is stalled: a shard is unavailable, or memory is full and a capture stream needs trimming"
    /// A slot of the shard that is being scanned; `nil` after the last one.
    private var source: SlotID?
    private var cursor: UInt64 = 0
    private var found: [(key: [UInt8], number: UInt64)] = []
    /// `nil` until the scan is complete.
    private var handover: WindowHandover?
    private var isWaiting = false
    private var resumesAt = Instant.zero
    private var gentleUntil = Instant.zero
    private var width = widths.lowerBound
    private var movedInWindow = 0

    /// Whether the next version of the rules is on its way.
    var isPublishing: Bool { isWaiting && handover.map { $0.nextStep == nil } == true }

    /// Follows the rules that the home shard has applied.
    mutating func follow(_ applied: SpreadRules, now: Instant) {
        guard applied.version != rules.version else { return }
        if !rules.isChanging { (movedCount, width) = (0, Self.widths.lowerBound) }
        (rules, obstacle, movedInWindow) = (applied, nil, 0)
        restartScan()
        resumesAt =
            applied.window?.isEmpty == true
            ? now.advanced(milliseconds: Self.noticeMilliseconds) : now
    }

    mutating func restartScan() {
        (round, cursor, found, isWaiting, handover) = (round + 1, 0, [], false, nil)
        source = rules.window?.isEmpty == false ? SpreadRules.homeSlot : nil
    }

    /// `featureVersion` is the cluster's feature version.
    mutating func nextStep(featureVersion: UInt16, now: Instant) -> Step? {
        guard rules.isChanging, !isWaiting, found.isEmpty, now >= resumesAt else { return nil }
        isWaiting = true
        if let source { return .scan(source, cursor: cursor) }
        if handover == nil {
            let window = featureVersion >= FeatureVersion.windowHandover ? rules.window : nil
            handover = WindowHandover(window: window ?? 0..<0)
        }
        if let step = handover?.nextStep { return .handover(step.request, step.slot) }
        // A narrow window delays fewer requests, and a wide one saves scans.
        if movedInWindow < 2000 { width *= 2 } else if movedInWindow > 16000 { width /= 2 }
        width = min(max(width, Self.widths.lowerBound), Self.widths.upperBound)
        return .publish(rules.advanced(by: width))
    }

    mutating func receive(_ page: KeyListing, now: Instant) {
        assert(isWaiting && found.isEmpty, "a page that was not asked for")
        if let large = page.items.first(where: { $0.number > KeyLoanRequest.byteLimit }) {
            let name = String(decoding: large.key.prefix(128), as: UTF8.self).debugDescription
            return fail(
                "key \(name) is larger than \(KeyLoanRequest.byteLimit >> 20) MiB", now: now)
        }
        (found, cursor, isWaiting) = (page.items, page.head, false)
        guard cursor == 0, let window = rules.window else { return }
        let next = max(Int(page.lastSlot) + 1, window.lowerBound)
        source = rules.movesKeysHome && next < window.upperBound ? SlotID(UInt16(next)) : nil
    }

    mutating func receive(handover reply: KeyListing) {
        assert(isWaiting, "a handover that was not asked for")
        handover?.receive(reply)
        isWaiting = false
    }

    /// Repeats the last step later.
    mutating func fail(_ obstacle: String? = nil, now: Instant) {
        // Clients' requests may move the keys meanwhile.
        if obstacle != nil, !found.isEmpty { restartScan() }
        (self.obstacle, isWaiting) = (obstacle, false)
        resumesAt = now.advanced(milliseconds: obstacle == nil ? 50 : 1000)
    }

    /// The size of the next key that has a value. A large one has a batch of its own.
    var nextByteCount: Int { Int(found.first { $0.number > 0 }?.number ?? 0) }

    /// The keys for the next loan. ``beginBatch()`` follows if they are taken.
    func batch(now: Instant) -> [[UInt8]] {
        guard !isWaiting, now >= resumesAt else { return [] }
        var (count, byteCount) = (0, UInt64(0))
        let limit =
            now < gentleUntil
            ? Self.gentleBatch : (byteCount: Self.batchByteCount, keyCount: Int.max)
        while count < found.count {
            byteCount += found[count].number
            if count > 0, byteCount > limit.byteCount || count >= limit.keyCount,
                KeyFamily.maySeparate(found[count - 1].key, found[count].key)
            {
                break
            }
            count += 1
        }
        return found[..<count].map(\.key)
    }

    mutating func noteLoanForClient(now: Instant) {
        gentleUntil = now.advanced(milliseconds: Self.gentleMilliseconds)
    }

    mutating func beginBatch() { isWaiting = true }

    mutating func endBatch(of count: Int) {
        assert(isWaiting, "a batch that has not begun")
        let keyCount = found[..<count].count { $0.number > 0 }
        found.removeFirst(count)
        (movedCount, movedInWindow) = (movedCount + keyCount, movedInWindow + keyCount)
        (isWaiting, obstacle) = (false, nil)
    }
}
