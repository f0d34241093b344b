extension StateMachine {
    package var isDefragmenting: Bool {
        keyspace.isDefragmenting || heldDatabases.contains { $0.keyspace.isDefragmenting }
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
