extension StateMachine {
    package var isDefragmenting: Bool {
        keyspace.isDefragmenting || heldDatabases.contains { $0.keyspace.isDefragmenting }
    }

    /// Called once per tick; a step takes about 0.1 ms for each table that is being resized.
    package func continueResizes(stepCount: Int = 1) {
        for database in heldDatabases {
            database.keyspace.continueResize(bucketCount: 2048 * stepCount)
        }
    }

    /// See ``Keyspace/defragment(limit:)``.
    package func defragment(limit: Int) {
        if let database = heldDatabases.first(where: { $0.keyspace.isDefragmenting }) {
            database.keyspace.defragment(limit: limit)
        } else {
            keyspace.defragment(limit: limit)
        }
    }
}
