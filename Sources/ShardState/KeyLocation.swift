import Primitives

/// Where a request's keys are.
package struct KeyLocation: Equatable, Sendable {
    package var slot: SlotID
    package var database: DatabaseID

    /// The location for what concerns no key.
    package static let none = KeyLocation(sharded: SlotID(0))

    /// A slot of the sharded keyspace.
    package init(sharded slot: SlotID) {
        self.slot = slot
        database = .sharded
    }

    package init(slot: SlotID, database: DatabaseID) {
        self.slot = slot
        self.database = database
    }
}

/// A key that is being prefetched. It is looked for again in each step, since anything may happen in between.
package struct KeyHint: Sendable {
    package var location: KeyLocation
    package var hash: UInt64

    package init(location: KeyLocation, hash: UInt64) {
        self.location = location
        self.hash = hash
    }
}
