/// Makes records of a snapshot of what a step of ``BlockTree/continueWalk(byteBudget:_:)`` visits.
struct ElementPartWriter {
    private var elements: StreamElementWriter?
    /// How many bytes of a large element are written.
    private var offset: Int

    /// - Parameter offset: What ``end(_:)`` has answered in the step before; 0 at first.
    init(offset: Int) { self.offset = offset }

    mutating func append(
        _ key: BlockTreeKey, byteCount: Int, part: Span<UInt8>, into output: inout [UInt8]
    ) {
        if part.count == byteCount {
            if elements == nil {
                output.append(SnapshotRecord.elements)
                elements = StreamElementWriter(&output)
            }
            elements?.append(key, part, into: &output)
            return
        }
        elements?.end(&output)
        elements = nil
        if offset == 0 {
            output.append(SnapshotRecord.begunElement)
            output.append(short: key.high)
            output.append(short: key.low)
        }
        output.append(SnapshotRecord.bytes)
        output.append(counted: part)
        offset += part.count
        if offset == byteCount { offset = 0 }
    }

    /// Ends the last record, and answers where the next step goes on.
    func end(_ output: inout [UInt8]) -> Int {
        elements?.end(&output)
        return offset
    }
}
