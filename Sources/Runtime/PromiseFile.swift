import Consensus
import EventLoop
import Glibc

/// The file `election-timeout` of a data directory: for how many milliseconds the node promises leaders not to vote.
///
/// Leases rest on that promise. A replica withholds its vote for one election timeout after a start, which is too short if the
/// restart has lowered the timeout.
struct PromiseFile {
    private let path: String

    init(directory: String) { path = directory + "/election-timeout" }

    /// Waits out the part of the previous process's promise that exceeds the new one, and records the new one.
    ///
    /// - Returns: The longest promise that the next start will honor. It is shorter than asked if the file can't be written.
    func renew(milliseconds: Int, warn: (String) -> Void) -> Int {
        var former = recordedMilliseconds ?? RaftSettings.shortestPromiseMilliseconds
        guard former != milliseconds else { return former }
        if former > milliseconds {
            warn(
                "raft.election-timeout was lowered from \(former) ms: startup waits \(former - milliseconds) ms "
                    + "for leases granted under the old value")
        }
        // Each second is recorded, so that a watchdog's restart doesn't begin the wait again.
        while former > milliseconds {
            let step = min(1000, former - milliseconds)
            let end = SystemClock.sinceBoot().advanced(milliseconds: step)
            while SystemClock.sinceBoot() < end { usleep(10_000) }
            former -= step
            if former > milliseconds { try? record(former) }
        }
        do throws(SystemError) {
            try record(milliseconds)
            return milliseconds
        } catch {
            warn("\(error): leases stay at most \(former) ms until the next start")
            return former
        }
    }

    private func record(_ milliseconds: Int) throws(SystemError) {
        try FileSystem.replace(path, with: Array("\(milliseconds)\n".utf8))
    }

    private var recordedMilliseconds: Int? {
        guard let bytes = try? FileSystem.read(path) else { return nil }
        return UInt16(String(decoding: bytes.dropLast(), as: UTF8.self)).map { Int($0) }
    }
}
