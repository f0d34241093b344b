import Primitives

/// Writing a snapshot: the state as it was at one moment, while it goes on changing.
extension Keyspace {
    /// What a step of the walk costs beside the bytes that it writes, in bytes.
    private static let slotCost = 4
    private static let keyCost = 64
    private static let keysAtOnce = 16
    private static let outputByteLimit = 64 << 20

    package var isSnapshotUnderWay: Bool { walk.isActive }

    /// Begins a snapshot of the present state; none may be under way.
    ///
    /// ``takeSnapshotOutput()`` gives what is written, at any time; each time it ends with a record.
    ///
    /// - Parameter missesChangedKeys: A bug planted to see the simulator find it: what changes before
    ///   the walk has come to it is left out.
    package mutating func beginSnapshot(missesChangedKeys: Bool = false) {
        precondition(!walk.isActive, "a snapshot begins during another one")
        era ^= Entry.eraBit
        walk = SnapshotWalk(keyCount: keyCount, missesChangedKeys: missesChangedKeys)
    }

    /// Writes some more of the snapshot.
    ///
    /// - Parameter byteBudget: About how many bytes to write, where each key counts for some more.
    /// - Returns: Whether all of it is written; then no snapshot is under way.
    package mutating func continueSnapshot(byteBudget: Int) -> Bool {
        precondition(walk.isActive, "no snapshot is under way")
        var budget = byteBudget
        while budget > 0 {
            let before = walk.output.count
            if let value = walk.currentValue {
                writePart(of: value)
            } else if walk.slot < tables.count {
                budget -= visitSome()
            } else {
                endSnapshot()
                return true
            }
            budget -= walk.output.count - before
        }
        return false
    }

    package var snapshotOutputByteCount: Int { walk.output.count }

    /// Hands out the records written since the last call.
    package mutating func takeSnapshotOutput() -> [UInt8] {
        var taken: [UInt8] = []
        swap(&taken, &walk.output)
        return taken
    }

    /// Whether output was dropped since the last call, which makes the snapshot useless. That happens when so many keys change
    /// between two calls of ``takeSnapshotOutput()`` that their old values would fill the memory, as in a long script.
    package mutating func takeSnapshotOverflow() -> Bool {
        exchange(&walk.hasOverflowed, with: false)
    }

    // MARK: Hot path

    /// Called before the entry, its value or deadline changes or goes.
    @inline(__always)
    mutating func willChange(_ entry: Entry, _ kind: KeyChanges.Kind = .value) {
        if entry.era != era { preserve(entry) }
        var kind = kind
        if entry.isMarked {
            removeMark(of: entry)
            if kind == .deadline { kind = .value }
        }
        note(kind, of: entry)
    }

    // MARK: Keys

    /// Not inlined, so that a change without a snapshot pays for a comparison only.
    @inline(never) private mutating func preserve(_ entry: Entry) {
        if walk.output.count > Self.outputByteLimit {
            (walk.output, walk.hasOverflowed) = ([], true)
        }
        if walk.missesChangedKeys, entry.isCompact {
            entry.era = era
            walk.missedKeyCount += 1
        } else {
            write(entry)
        }
    }

    /// Looks at the next keys of the walk.
    ///
    /// - Returns: What that costs beside the bytes written.
    private mutating func visitSome() -> Int {
        let table = detached.isEmpty ? tables[walk.slot] : detached[walk.slot]
        if table.isEmpty {
            walk.slot += 1
            return Self.slotCost
        }
        var found: [Entry] = []
        found.reserveCapacity(2 * Self.keysAtOnce)
        let next = table.scan(from: walk.hash, limit: Self.keysAtOnce, secret: hashSecret) {
            found.append($0)
        }
        walk.hash = next ?? 0
        if next == nil { walk.slot += 1 }
        for entry in found where entry.era != era { write(entry) }
        return Self.slotCost + found.count * Self.keyCost
    }

    /// Writes a key with its value, or that its value follows in parts.
    private mutating func write(_ entry: Entry) {
        entry.era = era
        walk.writtenKeyCount += 1
        guard let large = walk.write(entry, era: era) else { return }
        walk.output.append(SnapshotRecord.largeValue)
        walk.output.append(keyOf: entry)
        entry.isHeld = true
        walk.append(large)
    }

    private mutating func endSnapshot() {
        precondition(
            walk.writtenKeyCount + walk.missedKeyCount == walk.keyCount,
            "a snapshot of \(walk.keyCount) keys has \(walk.writtenKeyCount)")
        walk.output.append(SnapshotRecord.end)
        walk.output.append(littleEndian: UInt64(walk.writtenKeyCount))
        walk.end()
        buryDetached()
    }

    // MARK: Large values

    private mutating func writePart(of value: SnapshotWalk.LargeValue) {
        var value = value
        let hasMore = walk.writePart(of: &value, era: era)
        walk.currentValue = value
        if !hasMore { endValue(value.entry) }
    }

    private mutating func endValue(_ entry: Entry) {
        walk.output.append(SnapshotRecord.valueEnd)
        walk.currentValue = nil
        if entry.isHeld {
            entry.isHeld = false
            didWriteParts(of: entry)
        } else {
            // Removed meanwhile.
            release(entry)
        }
    }
}
