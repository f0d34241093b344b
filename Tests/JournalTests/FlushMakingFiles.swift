import Journal
import Primitives

extension WriteAheadLog {
    /// Flushes as if files were there as soon as they are asked for: the requests that make them stand
    /// before those that need them. `refusingAt`, 200 ms ago, the disk had no room for the one that was asked for then.
    mutating func flushMakingFiles(
        now: Moment, refusingAt: Moment? = nil, into requests: inout [DiskRequest]
    ) -> UInt64? {
        if let batch = flush(now: now, into: &requests) { return batch }
        if let refusingAt, !canFlush, case .createSegment(let sequence, _)? = requests.last {
            // Nothing was done.
            requests[requests.count - 1] = .remove(.segment(sequence))
            segmentRefused(now: refusingAt)
            tick(now: now, into: &requests)
        }
        while !canFlush {
            segmentMade()
            if let batch = flush(now: now, into: &requests) { return batch }
        }
        return nil
    }
}
