import Primitives

/// Where a walk over the keys stands: a slot, and where in the order of its keys' hashes.
///
/// As a number it has the slot in bits 48…61 and the first 48 bits of the hash below, so it fits a
/// signed 64-bit integer; 0 is the beginning.
package struct ScanCursor: Equatable, Sendable {
    package let slot: SlotID
    /// The first hash not seen yet; its low 16 bits are 0.
    let hash: UInt64

    package init(slot: SlotID) { self.init(slot: slot, hash: 0) }

    package static let beginning = ScanCursor(slot: SlotID(0))

    init(slot: SlotID, hash: UInt64) {
        self.slot = slot
        self.hash = hash
    }

    /// The cursor that `number` stands for; any number is a place to go on from.
    package init(rawValue number: UInt64) {
        slot = SlotID(UInt16(truncatingIfNeeded: number >> 48 & 0x3FFF))
        hash = number << 16
    }

    package var rawValue: UInt64 { UInt64(slot.rawValue) << 48 | hash >> 16 }
}

/// How much a step of a walk may do: it ends once either is used up.
package struct ScanBudget: Sendable {
    /// About how many keys to look at.
    package var keyCount: Int
    /// What looking at them may take, in bytes worked on.
    package var work: Int

    package init(keyCount: Int, work: Int = .max) {
        self.keyCount = keyCount
        self.work = work
    }

    package var isUsedUp: Bool { keyCount <= 0 || work <= 0 }
}

extension Entry {
    /// Whether clients see it as a key.
    func isShown(now: Int64) -> Bool { end > now && !PartitionKey.isOne(key) }
}

/// Which keys a walk returns.
package struct ScanFilter: Sendable {
    /// Names of keys must match it.
    package var pattern: GlobPattern?
    package var type: ScanType

    package enum ScanType: Equatable, Sendable {
        case any
        case only(ValueType)
        /// A type that no key has.
        case nothing
    }

    package init(pattern: GlobPattern? = nil, type: ScanType = .any) {
        self.pattern = pattern
        self.type = type
    }

    package func matches(_ key: Span<UInt8>, of valueType: ValueType) -> Bool {
        switch type {
        case .any: break
        case .only(let type): if valueType.name != type.name { return false }
        case .nothing: return false
        }
        return pattern?.matches(key) ?? true
    }
}

extension Keyspace {
    /// Walks keys from `cursor` on, at most to the end of `slots`.
    ///
    /// Follow the returned cursors to the end, and each key that was there all the time has been returned at
    /// least once. Keys may be added and removed meanwhile, and each step may run on another replica.
    ///
    /// - Parameters:
    ///   - cursor: Where to go on; its slot must be in `slots`.
    ///   - slots: The slots to walk.
    ///   - budget: Lowered by what was done.
    ///   - filter: Which of them to return.
    ///   - now: Keys whose deadline is not later are left out.
    ///   - keys: What is found is appended here.
    /// - Returns: Where to go on; `nil` when `slots` has been walked.
    package func scan(
        from cursor: ScanCursor, in slots: ClosedRange<SlotID>, budget: inout ScanBudget,
        filter: ScanFilter, now: Int64, into keys: inout [[UInt8]]
    ) -> ScanCursor? {
        var slot = Int(max(cursor.slot, slots.lowerBound).rawValue)
        var hash = cursor.slot < slots.lowerBound ? 0 : cursor.hash
        while slot <= Int(slots.upperBound.rawValue) {
            guard !budget.isUsedUp else {
                return ScanCursor(slot: SlotID(UInt16(slot)), hash: hash)
            }
            var looked = 0
            var work = 0
            let limit = min(budget.keyCount, Self.keysLookedAtAtOnce)
            let next = tables[slot].scan(from: hash, limit: limit, secret: hashSecret) { entry in
                looked += 1
                work += Self.workForKey + (filter.pattern?.work(for: entry.key.count) ?? 0)
                guard entry.isShown(now: now), filter.matches(entry.key, of: entry.type) else {
                    return
                }
                keys.append([UInt8](copying: entry.key))
            }
            budget.keyCount -= looked
            budget.work -= work
            if next == nil { slot += 1 }
            hash = next ?? 0
        }
        return nil
    }

    /// After so many keys a walk looks at what is left of its budget.
    private static let keysLookedAtAtOnce = 256
    /// What a key costs that has to come from memory, in bytes worked on.
    private static let workForKey = 64

    /// Walks all keys, as ``scan(from:in:budget:filter:now:into:)`` walks some slots.
    package func scan(
        from cursor: ScanCursor, budget: inout ScanBudget, filter: ScanFilter, now: Int64,
        into keys: inout [[UInt8]]
    ) -> ScanCursor? {
        guard isWhole else {
            return scan(
                from: cursor, in: SlotID(0)...SlotID(UInt16(SlotID.count - 1)), budget: &budget,
                filter: filter, now: now, into: &keys)
        }
        // Wherever a cursor of the sharded keyspace points, its hash is a place here.
        let start = ScanCursor(slot: SlotID(0), hash: cursor.hash)
        return scan(
            from: start, in: SlotID(0)...SlotID(0), budget: &budget, filter: filter, now: now,
            into: &keys)
    }
}
