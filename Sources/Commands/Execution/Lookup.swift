import Keyspace
import RESP

extension ExecutionContext {
    // MARK: Hot path

    /// Looks `key` up in order to use it.
    @inline(never)
    package mutating func locate(_ key: Span<UInt8>, in keyspace: borrowing Keyspace) -> Place {
        locateInPlace(key, in: keyspace)
    }

    @inline(__always)
    private mutating func locateInPlace(_ key: Span<UInt8>, in keyspace: borrowing Keyspace)
        -> Place
    {
        let place = keyspace.locateInPlace(key, slot: slot, now: judgedTime)
        note(place)
        // An expired key's entry is about to become a new key, which must not have the old one's uses.
        if touchesKeys || !place.isPresent {
            keyspace.noteUse(at: place, time: present, seed: seed)
            if place.isPresent { uses = (uses.count &+ 1, place.hash) }
        }
        return place
    }

    /// The same for `TOUCH`, which counts whatever ``touchesKeys`` says.
    package mutating func touch(_ key: Span<UInt8>, in keyspace: borrowing Keyspace) -> Place {
        let before = touchesKeys
        touchesKeys = true
        defer { touchesKeys = before }
        return locate(key, in: keyspace)
    }

    /// Looks `key` up, judging its end by ``now``, and notes an end that is not certain. That is no use of it.
    package mutating func inspect(_ key: Span<UInt8>, in keyspace: borrowing Keyspace) -> Place {
        let place = keyspace.locate(key, slot: slot, now: judgedTime)
        note(place)
        return place
    }

    private var judgedTime: Int64 { fault == .expiryByPresentClock ? present : now }

    @inline(__always)
    private mutating func note(_ place: borrowing Place) {
        if place.end > place.now, place.end <= present { report.sawUncertainDeadline = true }
        if place.isPresent { report.hits &+= 1 } else { report.misses &+= 1 }
    }

    /// For a walk through all keys: notes if one of them may have expired, which isn't certain yet.
    mutating func noteUncertainDeadlines(in keyspace: borrowing Keyspace) {
        guard present > now, let earliest = keyspace.earliestDeadlineBound else { return }
        if earliest <= present { report.sawUncertainDeadline = true }
    }

    /// Looks `key` up, which must be of `type` or absent.
    @inline(never)
    package mutating func locate(
        _ key: Span<UInt8>, of type: ValueType, in keyspace: borrowing Keyspace
    ) throws(CommandError) -> Place {
        let place = locateInPlace(key, in: keyspace)
        if let found = place.type {
            if found != type { throw found == .sharding ? foundShardedStream(key) : .wrongType }
        } else if PartitionKey.isOne(key) {
            throw .partitionGone
        }
        return place
    }

    /// The error for a request that was sent to the key of a sharded stream as if it were any other key.
    ///
    /// The stream was made meanwhile, or this leader had not applied that it was: asked again, the partitions do it. A
    /// transaction's commands, which can't wait, can't be done by partitions either.
    package func foundShardedStream(_ key: Span<UInt8>) -> CommandError {
        mayWait ? .becameSharded : .shardedStream(key)
    }

    // MARK: Members

    /// Looks up a collection of which any element may matter.
    @inline(__always)
    package mutating func locateElements(
        _ key: Span<UInt8>, of type: ValueType, in keyspace: borrowing Keyspace
    ) throws(CommandError) -> Place {
        let place = try locate(key, of: type, in: keyspace)
        noteUncertainMembers(at: place, in: keyspace)
        return place
    }

    /// Notes if the key is a set with a member that may have expired, which isn't certain yet.
    @inline(__always)
    package mutating func noteUncertainMembers(
        at place: borrowing Place, in keyspace: borrowing Keyspace
    ) {
        guard place.type == .set, present > place.now else { return }
        if keyspace.earliestMemberDeadline(at: place) <= present {
            report.sawUncertainDeadline = true
        }
    }

    /// The deadline of a set's member, if there is such a member. Notes a deadline that is not certain.
    package mutating func deadline(of member: Span<UInt8>, in elements: Elements) -> Int64? {
        let deadline = elements.deadline(of: member)
        if let deadline, deadline <= present { report.sawUncertainDeadline = true }
        return deadline
    }

    // MARK: Fields

    /// Looks up the hash that a request about some of its fields is for. Each may have to be looked for past
    /// all fields of a compact hash, which a request of many fields pays for.
    package mutating func locateHash(
        of request: borrowing Request, in keyspace: borrowing Keyspace
    ) throws(CommandError) -> Place {
        let place = try locate(request[1], of: .hash, in: keyspace)
        if place.isPresent {
            report.work += (request.count - 2) * keyspace.passedFieldCount(at: place)
            try willWork(report.work)
        }
        return place
    }

    /// Looks up a hash of which all fields matter; notes where one of their deadlines is not certain.
    package mutating func locateFields(
        _ key: Span<UInt8>, in keyspace: borrowing Keyspace
    ) throws(CommandError) -> Place {
        let place = try locate(key, of: .hash, in: keyspace)
        if place.isPresent { noteUncertainFields(at: place, in: keyspace) }
        return place
    }

    /// Notes if a field of a hash that is present may have expired, which isn't certain yet.
    @inline(__always)
    package mutating func noteUncertainFields(
        at place: borrowing Place, in keyspace: borrowing Keyspace
    ) {
        if keyspace.earliestFieldDeadline(at: place) <= present {
            report.sawUncertainDeadline = true
        }
    }

    /// The value of a field of a hash that is present, if it has the field; notes a deadline of it
    /// that is not certain.
    @_lifetime(borrow keyspace)
    package mutating func field(
        _ name: Span<UInt8>, at place: borrowing Place, in keyspace: borrowing Keyspace
    ) -> Span<UInt8>? {
        keyspace.field(
            name, at: place, present: present, endsByPresent: &report.sawUncertainDeadline)
    }

    /// The deadline of a field of a hash that is present, if it has the field; notes one that is not
    /// certain.
    package mutating func fieldDeadline(
        _ name: Span<UInt8>, at place: borrowing Place, in keyspace: borrowing Keyspace
    ) -> Int64? {
        let deadline = keyspace.fieldDeadline(name, at: place)
        if let deadline, deadline <= present { report.sawUncertainDeadline = true }
        return deadline
    }
}
