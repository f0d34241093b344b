import Commands
import Keyspace
import Primitives
import RESP

/// The arguments of `XSETID` behind the ID.
struct StreamSetIDOptions {
    private var addedCount: Int64?
    private var greatestDeletedID: StreamID?

    init(parsing request: borrowing Request, _ id: StreamID) throws(CommandError) {
        var index = 3
        while index < request.count {
            guard index + 1 < request.count else { throw .syntax }
            if request[index].equalsIgnoringCase("entriesadded") {
                let count = try request[index + 1].integerArgument()
                guard count >= 0 else { throw CommandError("ERR entries_added must be positive") }
                addedCount = count
            } else if request[index].equalsIgnoringCase("maxdeletedid") {
                let deleted = try StreamID(argument: request[index + 1])
                guard id >= deleted else {
                    throw .smallerID(than: "the provided max_deleted_entry_id")
                }
                greatestDeletedID = deleted
            } else {
                throw .syntax
            }
            index += 2
        }
    }

    /// Makes `id` the last one of a stream, and sets what else was given.
    func set(_ id: StreamID, of stream: inout Stream, featureVersion: UInt16) throws(CommandError) {
        guard !stream.isCapturing else { throw .notOfCaptureStreams("XSETID") }
        if featureVersion >= FeatureVersion.deletedStreamIDs, id < stream.greatestDeletedID {
            throw .smallerID(than: "current max_deleted_entry_id")
        }
        if let last = stream.lastEntryID {
            guard id >= last else { throw .smallerID(than: "the target stream top item") }
            if let addedCount, addedCount < stream.count {
                throw CommandError(
                    "ERR The entries_added specified in XSETID is smaller than the target stream "
                        + "length")
            }
        }
        try stream.checkLeavesSchedule(id)
        stream.lastID = id
        if let addedCount { stream.addedCount = UInt64(addedCount) }
        if let greatestDeletedID, greatestDeletedID != .smallest {
            stream.greatestDeletedID = greatestDeletedID
        }
    }
}

extension CommandError {
    fileprivate static func smallerID(than other: String) -> CommandError {
        CommandError("ERR The ID specified in XSETID is smaller than \(other)")
    }
}
