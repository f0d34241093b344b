import HeapModule

/// Events in the order of their virtual time; those of one time in the order of their scheduling.
///
/// A heap over small keys; the events themselves stay where they are until they are taken.
package struct EventQueue<Event> {
    private struct Key: Comparable {
        var time: UInt64
        var sequence: UInt64
        var slot: Int32

        static func < (left: Key, right: Key) -> Bool {
            (left.time, left.sequence) < (right.time, right.sequence)
        }
    }

    private var heap = Heap<Key>()
    private var events: [Event?] = []
    private var freeSlots: [Int32] = []
    private var nextSequence: UInt64 = 0

    /// The virtual time of the event taken last, in nanoseconds.
    package private(set) var now: UInt64 = 0

    package init() {}

    package var isEmpty: Bool { heap.isEmpty }
    package var count: Int { heap.count }

    /// When the next event is due.
    package var nextTime: UInt64? { heap.min?.time }

    /// Adds `event` at `time`; a time that has passed counts as now.
    package mutating func schedule(_ event: Event, at time: UInt64) {
        let slot: Int32
        if let free = freeSlots.popLast() {
            slot = free
            events[Int(free)] = event
        } else {
            slot = Int32(events.count)
            events.append(event)
        }
        heap.insert(Key(time: max(time, now), sequence: nextSequence, slot: slot))
        nextSequence += 1
    }

    package mutating func schedule(_ event: Event, after nanoseconds: UInt64) {
        schedule(event, at: now + nanoseconds)
    }

    /// Takes the earliest event and moves ``now`` to its time.
    package mutating func next() -> Event? {
        guard let first = heap.popMin() else { return nil }
        now = first.time
        freeSlots.append(first.slot)
        return events[Int(first.slot)].take()
    }
}
