package import Primitives

/// The last entry of a replica's log, which has every entry that the replica has acknowledged.
package struct StoredLogEnd: Equatable, Sendable {
    package let replica: ReplicaID
    package let term: Term
    package let index: LogIndex
    package let stamp: Int64
    /// The configuration in force at that entry.
    package let configuration: Configuration

    package init(
        replica: ReplicaID, term: Term, index: LogIndex, stamp: Int64, configuration: Configuration
    ) {
        (self.replica, self.term, self.index) = (replica, term, index)
        (self.stamp, self.configuration) = (stamp, configuration)
    }

    /// Fails if the replica may have forgotten entries, or if `log` lacks one that follows the snapshot.
    init?(_ state: GroupState, _ log: HistoryScan.Log) {
        guard !state.isAmnesiac, state.quarantine == nil else { return nil }
        var (term, index) = (state.snapshot?.term ?? .zero, state.baseIndex)
        for page in log.pages.sorted(by: { $0.first < $1.first }) where page.last > index {
            guard page.first <= index.next else { return nil }
            (term, index) = (page.term, page.last)
        }
        guard index == state.lastIndex else { return nil }
        let logged = log.configurations.filter { index, _ in index > state.baseIndex }.last?.1
        self.init(
            replica: state.replica, term: term, index: index,
            stamp: max(log.lastStamp, state.snapshot?.stamp ?? 0),
            configuration: logged ?? state.snapshot?.configuration ?? state.initialConfiguration)
    }
}
