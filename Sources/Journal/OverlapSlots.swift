/// The two areas at the end of a segment that take copies of overlapping batches (``WriteOverlap``). A copy has the same bytes as its
/// batch, whose header says where it belongs.
struct OverlapSlots {
    /// A multiple of the block size for every segment size that can be configured, so that no two writes share a block.
    let byteCount: Int
    /// The offset of the first slot.
    let start: Int

    init(segmentByteCount: Int) {
        byteCount = max(8, min(64 << 10, segmentByteCount / 128 * 8))
        start = (segmentByteCount / byteCount - 2) * byteCount
    }

    func offset(ofSlot number: Int) -> Int { start + number * byteCount }
}

extension BatchReader {
    /// The copies in the segment's slots whose headers are intact, with their places.
    var copies: [(header: BatchHeader, place: Int)] {
        let slots = OverlapSlots(segmentByteCount: bytes.count)
        return (0..<2).compactMap { number in
            let place = slots.offset(ofSlot: number)
            guard let header = BatchHeader(copyAt: place, of: bytes), header.sequence == sequence,
                header.segmentID == segmentID, header.batchByteCount <= slots.byteCount,
                header.end <= slots.start
            else { return nil }
            return (header, place)
        }
    }

    /// Replaces the missing or torn batch at `offset` by its copy, which may be torn too. Returns whether that has changed anything.
    mutating func restoreCopy(at offset: Int) -> Bool {
        guard let (header, place) = copies.first(where: { $0.header.offset == offset }) else {
            return false
        }
        let copy = Array(bytes[place..<place + header.batchByteCount])
        guard !bytes[offset..<header.end].elementsEqual(copy) else { return false }
        bytes.replaceSubrange(offset..<header.end, with: copy)
        return true
    }

    /// The intact batch at `offset`, or else its intact copy.
    mutating func batchOrCopy(at offset: Int) -> Batch? {
        repeat {
            if let found = try? batch(at: offset, limit: bytes.count, number: nil) { return found }
        } while restoreCopy(at: offset)
        return nil
    }
}
