import Journal
import Primitives

/// How far a group's history reaches, by the logs of a majority of its voters.
///
/// Commit marks trail by about a second, and after a crash that second has the writes that matter most. Every committed entry is
/// in the most up-to-date log of any majority, which a restart of those nodes would commit whole.
struct QuorumEnd: Equatable {
    struct Witness {
        let end: StoredLogEnd
        /// The wall time until which the replica's node is known to have run.
        let ranUntil: Int64
    }

    /// The last entry of the most up-to-date log.
    let term: Term
    let index: LogIndex
    /// No later entry was committed until this wall time.
    let time: Int64

    /// Fails without a majority of that log's configuration.
    init?(_ witnesses: [Witness]) {
        guard let best = witnesses.map(\.end).max(by: { ($0.term, $0.index) < ($1.term, $1.index) })
        else { return nil }
        var time = Int64.max
        for voters in [best.configuration.voters, best.configuration.outgoing] where !voters.isEmpty
        {
            // Copies of one directory count once.
            let times = voters.compactMap { voter in
                witnesses.filter { $0.end.replica == voter.replica }.map(\.ranUntil).max()
            }
            guard times.count > voters.count / 2 else { return nil }
            time = min(time, times.sorted(by: >)[voters.count / 2])
        }
        guard time != .max else { return nil }
        (term, index, self.time) = (best.term, best.index, time)
    }
}
