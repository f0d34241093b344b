import Commands
import Keyspace
import Primitives

/// What only this replica knows of a shard. It stays with the event loop while a worker thread has the ``StateMachine``.
package final class LocalShardState {
    /// What the listeners need to learn of a write.
    struct Interest: Equatable {
        var hasWaitingReads = false
        var wantsKeys = false
        var wantsEvents = false
        var eventClasses = EventClasses()
    }

    /// Blocked reads, on the leader.
    package var waitingReads: WaiterQueue {
        @inline(__always) _read { yield storedWaitingReads }
        @inline(__always) _modify {
            defer { updateInterest() }
            yield &storedWaitingReads
        }
    }
    private var storedWaitingReads = WaiterQueue()
    /// The loops that get messages and changes from this replica.
    package var audience: Audience {
        @inline(__always) _read { yield storedAudience }
        @inline(__always) _modify {
            defer { updateInterest() }
            yield &storedAudience
        }
    }
    private var storedAudience = Audience()
    package var recentChannels = RecentChannels()
    package var receipts = ReceiptLog()
    package var memory = ShardMemory()
    package var pacing = LoanPacing()
    package var nextAbortWarningAt = Instant.zero
    /// How much of a ``RequestInParts`` a due snapshot has last seen, and since when.
    package var seenParts = (byteCount: 0, since: Instant.zero)
    /// What all replicas can give a script (``ScriptHeadroom``).
    package var scriptMemoryLimit = 0
    /// ``StateMachine/changeCount`` at the start of the latest snapshot, and of the latest complete one.
    package var changeCountAtSnapshot = 0
    package var savedChangeCount = 0
    /// The ``CommandReport/work`` of workers since the latest snapshot began, which a restart would repeat.
    package var replayWork = 0

    private var interest = Interest()

    package init() {}
    private unowned var machine: StateMachine?

    /// Connects the two, on the loop's thread.
    package func attach(_ machine: StateMachine) {
        (self.machine, machine.local, machine.interest) = (machine, self, interest)
    }

    /// Afterwards neither can reach the other.
    package func detach() {
        machine?.local = nil
        machine = nil
    }

    private func updateInterest() {
        let present = Interest(
            hasWaitingReads: !waitingReads.isEmpty, wantsKeys: audience.wantsKeys,
            wantsEvents: audience.wantsEvents,
            eventClasses: audience.eventClasses)
        guard present != interest else { return }
        interest = present
        machine?.interest = present
    }
}
