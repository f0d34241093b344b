import NodeProtocol
import Primitives
import Synchronization

/// The period from a start on a copied data directory until all its replicas have caught up. Shared by all event loops.
///
/// A copy may lack entries that it acknowledged, so its replicas start amnesiac. It may also have forgotten a term, and would then
/// give a deposed leader a quorum; ``Embargo`` prevents that. See docs/internals/membership.md, Stale data directories.
final class CopyProbation: Sendable {
    /// Discards the Raft traffic of a new link until a leader that has no quorum without this node has stepped down.
    struct Embargo {
        /// The leader's quorum check takes up to two election timeouts.
        private static let electionTimeoutCount = 3

        private let end: Instant

        init(electionMilliseconds: Int, now: Instant) {
            end = now.advanced(milliseconds: Self.electionTimeoutCount * electionMilliseconds)
        }

        /// - Returns: Whether the embargo still holds.
        func filter(_ frames: inout [PeerFrame], now: Instant) -> Bool {
            guard now < end else { return false }
            frames.removeAll { [.consensus, .sizedConsensus, .snapshotChunk].contains($0.type) }
            return true
        }
    }

    /// Whether the process started on a copy.
    let isCopy: Bool
    private let waitingLoopCount: Atomic<Int>

    init(isCopy: Bool, loopCount: Int) {
        self.isCopy = isCopy
        waitingLoopCount = Atomic(isCopy ? loopCount : 0)
    }

    var isActive: Bool { waitingLoopCount.load(ordering: .acquiring) > 0 }

    /// Each event loop of a copy calls this once.
    func loopCaughtUp() { waitingLoopCount.subtract(1, ordering: .releasing) }
}
