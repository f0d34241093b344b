import Keyspace

/// When an entry is to enter its stream: `DELAY milliseconds` or `AT unix-time-milliseconds` of `XADD`.
enum EntryTime {
    case after(Int64)
    case at(Int64)

    /// - Returns: `nil` when `word` is neither.
    /// - Throws: When `value` is no such time.
    init?(_ word: Span<UInt8>, _ value: Span<UInt8>) throws(CommandError) {
        if word.isKeyword("delay") {
            self = .after(try value.duration("DELAY"))
        } else if word.equalsIgnoringCase("at") {
            self = .at(try value.duration("AT", from: 0))
        } else {
            return nil
        }
    }
}

extension Stream {
    /// Checks that an entry can be scheduled for `time`.
    package func checkSchedule(at time: Int64) throws(CommandError) {
        guard !isCapturing else { throw .notOfCaptureStreams("a delayed entry") }
        guard UInt64(time) > lastID.milliseconds else {
            throw CommandError(
                "ERR The stream's last ID has a later time than the entry would have")
        }
    }

    /// Checks that an ID, which is to be the stream's last one, leaves room for the scheduled entries.
    package func checkLeavesSchedule(_ id: StreamID) throws(CommandError) {
        guard scheduledTime == Keyspace.noDeadline || id.milliseconds < UInt64(scheduledTime)
        else {
            throw CommandError(
                "ERR The ID must have an earlier time than the entries that are scheduled")
        }
    }
}
