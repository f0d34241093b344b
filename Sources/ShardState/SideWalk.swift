/// The part of a snapshot that is in no database and too large for the first block: captured events and staged values.
struct SideWalk {
    private var events: CaptureOutbox.Walk?
    private var slices: StagedValues.Walk?
    /// Written, and not taken yet.
    private var blocks: [[UInt8]] = []

    var isUnderWay: Bool { events != nil || slices != nil }
    var outputByteCount: Int { blocks.reduce(0) { $0 + $1.count } }

    mutating func begin(with outbox: CaptureOutbox) {
        if outbox.byteCount > 0 { events = CaptureOutbox.Walk(outbox) }
    }

    mutating func begin(with staged: StagedValues) {
        if !staged.isEmpty { slices = StagedValues.Walk(staged) }
    }

    /// - Returns: `false` if nothing was left to write.
    mutating func writeBlock(byteBudget: Int) -> Bool {
        guard let block = events?.nextBlock(byteBudget: byteBudget) ?? slices?.nextBlock() else {
            (events, slices) = (nil, nil)
            return false
        }
        blocks.append(block)
        return true
    }

    mutating func takeBlocks() -> [[UInt8]] {
        defer { blocks = [] }
        return blocks
    }
}
