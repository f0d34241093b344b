import Consensus
import Journal
import Primitives

/// The last entry of a group whose nodes have stopped, by the logs of a majority of its voters.
///
/// Commit marks trail by about a second, and after a crash that second has the writes that matter most. Every committed entry is
/// in the most up-to-date log of any majority, which a restart of those nodes would commit whole.
struct QuorumEnd: Equatable {
    let term: Term
    let index: LogIndex

    /// Fails without a majority of the most up-to-date log's configuration.
    init?(_ ends: [StoredLogEnd]) {
        guard let best = ends.max(by: { ($0.term, $0.index) < ($1.term, $1.index) }) else {
            return nil
        }
        // Copies of one directory count once.
        let present = Set(ends.map(\.replica))
        guard Quorum(best.configuration).isReached(where: present.contains) else { return nil }
        (term, index) = (best.term, best.index)
    }
}
