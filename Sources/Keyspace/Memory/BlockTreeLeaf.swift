import CPrimitives
import Glibc

/// A block of a ``BlockTree``: elements in the order of their keys, in one piece of memory.
///
/// ```
///  0  next           the block behind this one in the tree's list
///  8  previous
/// 16  base           UInt64 x 2  what the keys are stored relative to (``BlockTreeKeyPacking``)
/// 32  capacity       UInt32      bytes of the block
/// 36  payload bytes  UInt32      of all elements
/// 40  count          UInt16      of elements, removed ones at the beginning included
/// 42  removed        UInt16      how many elements at the beginning were removed but still take room
/// 44  width          UInt8       bytes of a key
/// 45  low bits       UInt8
/// 46  flags          UInt8       1: era, 2: held, 4: large, 8: pinned
/// 48  payload 0, payload 1, ...  -> free room <-  ..., slot 1, slot 0, then 8 unused bytes
/// ```
///
/// A slot is where its payload begins, as a UInt16, and the key. The unused bytes let every key be read as
/// 8 bytes.
///
/// A large element has a block of its own, which never changes. `era` and `held` are the walk's, see
/// ``BlockTree/beginWalk()``.
///
/// Safe because only its tree holds it.
@safe struct BlockTreeLeaf: Equatable {
    private static let headerByteCount = 48
    private static let tailByteCount = 8
    static let eraFlag: UInt8 = 1
    private static let heldFlag: UInt8 = 2
    private static let largeFlag: UInt8 = 4
    private static let pinnedFlag: UInt8 = 8

    let base: UnsafeMutableRawPointer

    init(base: UnsafeMutableRawPointer) { unsafe self.base = base }

    static func == (one: Self, other: Self) -> Bool { unsafe one.base == other.base }

    // MARK: Making and freeing

    /// What a block needs to hold `count` elements with keys of `width` bytes.
    static func byteCount(count: Int, payloadByteCount: Int, width: Int) -> Int {
        headerByteCount + payloadByteCount + count * (width + 2) + tailByteCount
    }

    /// A block without elements.
    static func allocate(
        capacity: Int, packing: BlockTreeKeyPacking, era: UInt8, isLarge: Bool = false
    ) -> BlockTreeLeaf {
        precondition(capacity <= UInt32.max, "a block of \(capacity) bytes")
        let leaf = unsafe BlockTreeLeaf(
            base: UnsafeMutableRawPointer.allocate(byteCount: capacity, alignment: 16))
        leaf.next = nil
        leaf.previous = nil
        leaf.set(packing.base.high, at: 16)
        leaf.set(packing.base.low, at: 24)
        leaf.set(UInt32(capacity), at: 32)
        leaf.set(0 as UInt32, at: 36)
        leaf.set(0 as UInt32, at: 40)
        leaf.set(UInt8(packing.width), at: 44)
        leaf.set(UInt8(packing.lowBitCount), at: 45)
        leaf.set(era | (isLarge ? largeFlag : 0), at: 46)
        return leaf
    }

    /// A copy for the walk, which has yet to write this block.
    func allocateHeldCopy() -> BlockTreeLeaf {
        let copy = unsafe BlockTreeLeaf(
            base: UnsafeMutableRawPointer.allocate(byteCount: capacity, alignment: 16))
        let slots = count * stride + Self.tailByteCount
        unsafe copy.base.copyMemory(
            from: base, byteCount: Self.headerByteCount + payloadByteCount)
        unsafe (copy.base + capacity - slots).copyMemory(
            from: base + capacity - slots, byteCount: slots)
        copy.hold()
        return copy
    }

    /// Frees the block, unless it has a second owner.
    func deallocate() {
        guard flags & Self.pinnedFlag == 0 else { return set(flags & ~Self.pinnedFlag, at: 46) }
        unsafe base.deallocate()
    }

    /// Gives a block that is leaving its tree a second owner, the ``UndoLog``. Both call ``deallocate()``, in any order.
    func pin() { set(flags | Self.pinnedFlag, at: 46) }

    // MARK: Header

    var next: BlockTreeLeaf? {
        get { link(at: 0) }
        nonmutating set { setLink(newValue, at: 0) }
    }
    var previous: BlockTreeLeaf? {
        get { link(at: 8) }
        nonmutating set { setLink(newValue, at: 8) }
    }
    var capacity: Int { Int(load(at: 32) as UInt32) }
    private(set) var payloadByteCount: Int {
        get { Int(load(at: 36) as UInt32) }
        nonmutating set { set(UInt32(truncatingIfNeeded: newValue), at: 36) }
    }
    /// How many elements there are, those removed at the beginning included.
    private(set) var count: Int {
        get { Int(load(at: 40) as UInt16) }
        nonmutating set { set(UInt16(truncatingIfNeeded: newValue), at: 40) }
    }
    /// How many elements at the beginning were removed; so the first one left has this index.
    var removedCount: Int {
        get { Int(load(at: 42) as UInt16) }
        nonmutating set { set(UInt16(truncatingIfNeeded: newValue), at: 42) }
    }
    private var width: Int { Int(load(at: 44) as UInt8) }
    private var stride: Int { width + 2 }
    var packing: BlockTreeKeyPacking {
        BlockTreeKeyPacking(
            base: BlockTreeKey(load(at: 16), load(at: 24)), width: width,
            lowBitCount: Int(load(at: 45) as UInt8))
    }
    /// Bytes of the block that are in use.
    var byteCount: Int {
        Self.byteCount(count: count, payloadByteCount: payloadByteCount, width: width)
    }
    private var flags: UInt8 { load(at: 46) }
    var era: UInt8 {
        get { flags & Self.eraFlag }
        nonmutating set { set(flags & ~Self.eraFlag | newValue, at: 46) }
    }
    /// Whether the block is no longer the tree's and only stays for the walk.
    var isHeld: Bool { flags & Self.heldFlag != 0 }
    var isLarge: Bool { flags & Self.largeFlag != 0 }

    func hold() { set(flags | Self.heldFlag, at: 46) }

    /// All elements, those removed at the beginning included.
    var totals: BlockTreeTotals {
        BlockTreeTotals(count: count, payloadByteCount: payloadByteCount)
    }

    private func load<Number: BitwiseCopyable>(at offset: Int) -> Number {
        unsafe base.loadUnaligned(fromByteOffset: offset, as: Number.self)
    }

    private func set<Number: BitwiseCopyable>(_ number: Number, at offset: Int) {
        unsafe base.storeBytes(of: number, toByteOffset: offset, as: Number.self)
    }

    private func link(at offset: Int) -> BlockTreeLeaf? {
        guard
            let other = unsafe base.load(
                fromByteOffset: offset, as: UnsafeMutableRawPointer?.self)
        else { return nil }
        return unsafe BlockTreeLeaf(base: other)
    }

    private func setLink(_ leaf: BlockTreeLeaf?, at offset: Int) {
        unsafe base.storeBytes(
            of: leaf?.base, toByteOffset: offset, as: UnsafeMutableRawPointer?.self)
    }

    // MARK: Hot path

    /// Where the slot of an element is. Later ones are before it.
    private func slot(_ index: Int) -> Int {
        capacity &- Self.tailByteCount &- (index &+ 1) &* stride
    }

    private func start(_ index: Int) -> Int { Int(load(at: slot(index)) as UInt16) }

    /// Where the payload of an element ends.
    private func end(_ index: Int) -> Int {
        index + 1 < count ? start(index + 1) : payloadByteCount
    }

    func key(at index: Int) -> BlockTreeKey {
        let (packing, slot) = (packing, slot(index))
        guard !packing.isWhole else {
            return BlockTreeKey(load(at: slot + 2), load(at: slot + 10))
        }
        return packing.key(of: load(at: slot + 2) & packing.mask)
    }

    @_lifetime(borrow self)
    func payload(at index: Int) -> Span<UInt8> {
        let (start, end) = (start(index), end(index))
        let span = unsafe Span<UInt8>(
            _unsafeStart: (base + Self.headerByteCount + start).assumingMemoryBound(to: UInt8.self),
            count: end - start)
        return unsafe _overrideLifetime(span, borrowing: self)
    }

    /// Bytes of the payloads of the elements in `range`.
    func payloadByteCount(of range: Range<Int>) -> Int {
        let end = range.upperBound < count ? start(range.upperBound) : payloadByteCount
        return range.isEmpty ? 0 : end - start(range.lowerBound)
    }

    /// The index of the first element that is not before `key`; the count if there is none.
    func index(notBefore key: BlockTreeKey) -> Int {
        let packing = packing
        guard !packing.isWhole else { return indexAmongWhole(notBefore: key) }
        guard let least = packing.leastWord(notBefore: key) else { return count }
        // The processor would mispredict half of the branches that depend on keys: the sign of a difference
        // chooses the half instead.
        let (mask, stride) = (packing.mask, stride)
        var index = removedCount
        var length = count &- index
        var place = slot(index) &+ 2
        // Queues mostly ask for their first element.
        if length == 0 || load(at: place) & mask >= least { return index }
        if length > 8 { prefetchSlots() }
        while length > 0 {
            let half = (length &+ 1) &>> 1
            let last = place &- (half &- 1) &* stride
            let difference = Int(bitPattern: UInt(load(at: last) & mask &- least))
            let step = half & difference &>> 63
            index &+= step
            place &-= step &* stride
            length = length &- half
        }
        return index
    }

    /// Loads the header and the first payloads into the processor's cache.
    func prefetch() { unsafe martlet_prefetch_two(base) }

    /// Loads the first `byteCount` bytes at once. A change in the middle of a block needs most of it.
    func prefetch(byteCount: Int) {
        for offset in Swift.stride(from: 0, to: byteCount, by: 64) {
            unsafe martlet_prefetch(base + offset)
        }
    }

    /// Loads what removing the first element and appending another need. The header should be loaded already.
    func prefetchEnds() {
        unsafe martlet_prefetch(base + slot(removedCount))
        unsafe martlet_prefetch(base + slot(count))
        unsafe martlet_prefetch_two(base + (Self.headerByteCount &+ payloadByteCount))
    }

    /// The step after ``prefetchEnds()``.
    func prefetchFirstPayload() {
        unsafe martlet_prefetch_two(base + (Self.headerByteCount &+ start(removedCount)))
    }

    /// Asks for all slots at once, of which a search would ask for one after the other.
    private func prefetchSlots() {
        var place = slot(count &- 1)
        while place < capacity {
            unsafe martlet_prefetch(base + place)
            place &+= 64
        }
    }

    private func indexAmongWhole(notBefore key: BlockTreeKey) -> Int {
        var range = indices
        while !range.isEmpty {
            let middle = range.lowerBound + range.count / 2
            range =
                self.key(at: middle) < key
                ? middle + 1..<range.upperBound : range.lowerBound..<middle
        }
        return range.lowerBound
    }

    /// The index of the first element behind `key`; the count if there is none.
    func index(behind key: BlockTreeKey) -> Int {
        if key == .last { return count }
        let index = index(notBefore: key)
        return hasKey(key, at: index) ? index + 1 : index
    }

    /// Whether there is an element at `index`, and it has this key.
    func hasKey(_ key: BlockTreeKey, at index: Int) -> Bool {
        index < count && self.key(at: index) == key
    }

    /// Calls `visit` with the elements in `range`, in their order or from the last to the first, until it returns
    /// false.
    ///
    /// - Returns: Whether it never did.
    func forEach(
        in range: Range<Int>, isReversed: Bool, _ visit: (BlockTreeKey, Span<UInt8>) -> Bool
    ) -> Bool {
        guard !range.isEmpty else { return true }
        let (packing, stride) = (packing, stride)
        let mask = packing.mask
        let payloads = unsafe (base + Self.headerByteCount).assumingMemoryBound(to: UInt8.self)
        var slot = slot(isReversed ? range.upperBound &- 1 : range.lowerBound)
        // Where the payload begins that is next to the one at `slot` and not visited yet.
        var border = isReversed ? end(range.upperBound - 1) : start(range.lowerBound)
        for rest in (0..<range.count).reversed() {
            let start = isReversed ? Int(load(at: slot) as UInt16) : border
            let end =
                isReversed
                ? border
                : rest > 0 || range.upperBound < count
                    ? Int(load(at: slot &- stride) as UInt16) : payloadByteCount
            let key =
                packing.isWhole
                ? BlockTreeKey(load(at: slot &+ 2), load(at: slot &+ 10))
                : packing.key(of: load(at: slot &+ 2) & mask)
            let payload = unsafe Span(_unsafeStart: payloads + start, count: end &- start)
            guard visit(key, payload) else { return false }
            border = isReversed ? start : end
            slot = isReversed ? slot &+ stride : slot &- stride
        }
        return true
    }

    /// Adds an element behind the others, if that is where its key belongs, if there is room, and if the key can
    /// be stored in few bytes.
    func append(_ key: BlockTreeKey, _ payload: Span<UInt8>) -> Bool {
        let (count, start, packing) = (count, payloadByteCount, packing)
        let end = start &+ payload.count
        let mask = packing.mask
        guard !packing.isWhole, let word = packing.word(of: key),
            load(at: slot(count &- 1) &+ 2) & mask < word,
            Self.byteCount(count: count &+ 1, payloadByteCount: end, width: packing.width)
                <= capacity
        else { return false }
        write(payload, at: start)
        writeSlot(count, start: start, word: word, mask: mask)
        self.count = count &+ 1
        payloadByteCount = end
        return true
    }

    private func write(_ payload: Span<UInt8>, at start: Int) {
        let target = unsafe base + Self.headerByteCount + start
        unsafe payload.withUnsafeBytes { source in
            if let start = source.baseAddress {
                unsafe target.copyMemory(from: start, byteCount: source.count)
            }
        }
    }

    private func writeSlot(_ index: Int, start: Int, word: UInt64, mask: UInt64) {
        let slot = slot(index)
        set(UInt16(truncatingIfNeeded: start), at: slot)
        let rest = load(at: slot + 2) & ~mask
        set(rest | word, at: slot + 2)
    }

    // MARK: In front

    /// Whether ``prepend(_:)`` can be done: keys take no room, and the removed elements have enough.
    func mayPrepend(_ byteCount: Int) -> Bool {
        guard width == 0, removedCount > 0 else { return false }
        return removedCount > 1 ? start(removedCount) >= byteCount : start(1) == byteCount
    }

    /// Gives the place of the last removed element to a new one. The block's ``totals`` stay the same.
    func prepend(_ payload: Span<UInt8>) {
        let start = start(removedCount) - payload.count
        write(payload, at: start)
        removedCount -= 1
        var index = removedCount
        repeat {
            set(UInt16(start), at: slot(index))
            index -= 1
        } while index >= 0 && self.start(index) > start
    }

    /// Turns the free room into removed elements of a size, if keys take no room and that is worth moving all others.
    ///
    /// - Returns: What is added to ``totals``.
    func makeRoomInFront(forElementsOf size: Int) -> BlockTreeTotals? {
        let added = (capacity - byteCount) / (size + 2)
        guard width == 0, removedCount == 0, added >= 4 else { return nil }
        let (count, end) = (count, payloadByteCount)
        let (payloads, lowest) = unsafe (base + Self.headerByteCount, base + slot(count - 1))
        unsafe memmove(payloads + added * size, payloads, end)
        unsafe memmove(lowest - 2 * added, lowest, 2 * count)
        shiftStarts(of: added..<count + added, by: added * size)
        for index in 0..<added { set(UInt16(index * size), at: slot(index)) }
        (self.count, removedCount, payloadByteCount) = (count + added, added, end + added * size)
        return BlockTreeTotals(count: added, payloadByteCount: added * size)
    }

    // MARK: Changes

    /// Adds an element; there must be room for it, and its key must be one that can be stored.
    func insert(_ key: BlockTreeKey, _ payload: Span<UInt8>, at index: Int) {
        let (count, end) = (count, payloadByteCount)
        let start = index < count ? start(index) : end
        precondition(
            Self.byteCount(
                count: count + 1, payloadByteCount: end + payload.count, width: width) <= capacity,
            "\(payload.count) bytes for a block of \(capacity) with \(count) elements")
        if index < count {
            let payloads = unsafe base + Self.headerByteCount + start
            unsafe memmove(payloads + payload.count, payloads, end - start)
            let lowest = unsafe base + slot(count - 1)
            unsafe memmove(lowest - stride, lowest, (count - index) * stride)
            shiftStarts(of: index + 1..<count + 1, by: payload.count)
        }
        write(payload, at: start)
        writeSlot(index, start: start, key: key)
        self.count = count + 1
        payloadByteCount = end + payload.count
    }

    private func writeSlot(_ index: Int, start: Int, key: BlockTreeKey) {
        let packing = packing
        guard !packing.isWhole else {
            let slot = slot(index)
            set(UInt16(truncatingIfNeeded: start), at: slot)
            set(key.high, at: slot + 2)
            return set(key.low, at: slot + 10)
        }
        guard let word = packing.word(of: key) else {
            preconditionFailure("\(key) in a block from \(packing.base) on")
        }
        writeSlot(index, start: start, word: word, mask: packing.mask)
    }

    private func shiftStarts(of range: Range<Int>, by byteCount: Int) {
        guard width > 0 else {
            return unsafe (base + slot(range.upperBound - 1)).add(byteCount, toNumbers: range.count)
        }
        let stride = stride
        var slot = slot(range.lowerBound)
        for _ in range {
            set(load(at: slot) &+ UInt16(truncatingIfNeeded: byteCount), at: slot)
            slot -= stride
        }
    }

    func remove(_ range: Range<Int>) {
        let (count, end) = (count, payloadByteCount)
        let (start, next) = (start(range.lowerBound), self.end(range.upperBound - 1))
        let payloads = unsafe base + Self.headerByteCount
        unsafe memmove(payloads + start, payloads + next, end - next)
        shiftStarts(of: range.upperBound..<count, by: start - next)
        let lowest = unsafe base + slot(count - 1)
        unsafe memmove(lowest + range.count * stride, lowest, (count - range.upperBound) * stride)
        self.count = count - range.count
        payloadByteCount = end - (next - start)
    }

    /// Where to split the block so that both halves take about as much; there must be two elements.
    var middle: Int {
        let half = (payloadByteCount + count * stride) / 2
        var (low, high) = (1, count - 1)
        while low < high {
            let index = (low + high) / 2
            if start(index) + index * stride < half { low = index + 1 } else { high = index }
        }
        return low
    }

    /// Removes the elements from `index` on.
    func truncate(to index: Int) {
        payloadByteCount -= payloadByteCount(of: index..<count)
        count = index
    }

    /// Gives an element another payload of the same length.
    func overwrite(_ payload: Span<UInt8>, at index: Int) {
        precondition(payload.count == end(index) - start(index), "a payload of another length")
        write(payload, at: start(index))
    }

    /// Appends copies of elements of `other`, for which there must be room.
    func append(_ range: Range<Int>, of other: BlockTreeLeaf) {
        guard !range.isEmpty else { return }
        let (count, end) = (count, payloadByteCount)
        let byteCount = other.payloadByteCount(of: range)
        precondition(
            Self.byteCount(
                count: count + range.count, payloadByteCount: end + byteCount, width: width)
                <= capacity, "\(range.count) elements for a block of \(capacity)")
        let first = other.start(range.lowerBound)
        unsafe (base + Self.headerByteCount + end).copyMemory(
            from: other.base + Self.headerByteCount + first, byteCount: byteCount)
        if packing == other.packing {
            unsafe (base + slot(count + range.count - 1)).copyMemory(
                from: other.base + other.slot(range.upperBound - 1),
                byteCount: range.count * stride)
            shiftStarts(of: count..<count + range.count, by: end - first)
        } else {
            for index in range {
                writeSlot(
                    count + index - range.lowerBound, start: other.start(index) - first + end,
                    key: other.key(at: index))
            }
        }
        self.count = count + range.count
        payloadByteCount = end + byteCount
    }

    /// The elements that are not removed.
    var indices: Range<Int> { removedCount..<count }

    /// What the keys of all elements span that are not removed; there must be one.
    var bounds: BlockTreeKeyBounds {
        var bounds = BlockTreeKeyBounds(key(at: removedCount))
        if width == 0 { return bounds }
        for index in indices.dropFirst() { bounds.include(key(at: index)) }
        return bounds
    }
}

/// What elements come to.
struct BlockTreeTotals: Equatable {
    var count = 0
    var payloadByteCount = 0

    static func += (one: inout Self, other: Self) {
        one.count += other.count
        one.payloadByteCount += other.payloadByteCount
    }

    static func -= (one: inout Self, other: Self) {
        one.count -= other.count
        one.payloadByteCount -= other.payloadByteCount
    }
}
