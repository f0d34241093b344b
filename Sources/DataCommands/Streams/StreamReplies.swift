import Commands
import Keyspace
import RESP

/// How replies show streams' entries.
extension ReplyWriter {
    mutating func id(_ id: StreamID) {
        if !isDiscarding { bulk(StreamIDText(id).bytes) }
    }

    /// An entry: its ID, and an array of names and values.
    mutating func entry(_ id: StreamID, _ entry: borrowing StreamEntry) {
        if isDiscarding { return }
        array(2)
        self.id(id)
        fields(of: entry)
    }

    mutating func fields(of entry: borrowing StreamEntry) {
        array(entry.fieldCount * 2)
        entry.forEachField { name, value in
            bulk(name)
            bulk(value)
        }
    }

    /// The entry with `id`, which must be there.
    mutating func entry(_ id: StreamID, of stream: borrowing Stream) {
        if isDiscarding { return }
        stream.withEntry(id) { entry(id, $0) }
    }

    /// Announces and writes an array of up to `limit` entries of `range`, from the last to the first when `isReversed`.
    mutating func entries(
        of stream: borrowing Stream, in range: ClosedRange<StreamID>, limit: Int,
        isReversed: Bool = false, _ context: inout ExecutionContext
    ) throws(CommandError) {
        var rest = min(stream.count(in: range), limit)
        array(rest)
        guard rest > 0, !isDiscarding else { return }
        let byteLimit = try context.willReply(&self, work: rest &* Stream.workByEntry)
        stream.forEachEntry(in: range, isReversed: isReversed) { id, entry in
            self.entry(id, entry)
            rest -= 1
            return rest > 0 && !isTooLong
        }
        try context.didReply(&self, restoring: byteLimit)
    }

    /// Says of `count` entries that they aren't there, as `XDELEX` does.
    mutating func noEntries(_ count: Int) {
        array(count)
        for _ in 0..<count { integer(StreamRemoval.noEntry.rawValue) }
    }
}
