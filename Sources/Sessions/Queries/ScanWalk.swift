import Commands
import Keyspace
import Primitives
import RESP
import ShardState

/// One page of `SCAN` on its way over the loops of a node: it goes through the slots of the shards that this node
/// leads, in the order of the slots. Each loop knows of its own shards for certain whether it leads them.
package struct ScanWalk: Sendable {
    /// Who asked, and the reply that it is given.
    package let connection: NodeConnection
    package let sequence: UInt64
    package let version: RESPVersion
    package let filter: ScanFilter
    package var purpose: Purpose
    /// See ``Session/seesOneLoop``.
    package let staysOnLoop: Bool
    /// What is left of the page.
    package var budget: ScanBudget
    /// Where to go on; `nil` at the end.
    package var cursor: ScanCursor?
    package var keys: [[UInt8]] = []

    package init(
        connection: NodeConnection, sequence: UInt64, version: RESPVersion, filter: ScanFilter,
        purpose: Purpose, staysOnLoop: Bool, budget: ScanBudget, cursor: ScanCursor
    ) {
        self.connection = connection
        self.sequence = sequence
        self.version = version
        self.filter = filter
        self.purpose = purpose
        self.staysOnLoop = staysOnLoop
        self.budget = budget
        self.cursor = cursor
    }

    /// Which command walks.
    package enum Purpose: Sendable {
        /// `SCAN`, with the client's request and its cursor.
        case scan(request: [UInt8], start: ScanCursor)
        /// `KEYS`: there is only one page.
        case keys
        /// `RANDOMKEY`: the key in ``keys`` was drawn from this many.
        case randomKey(SeededGenerator, drawnFrom: Int)
    }

    package enum Progress {
        /// The page is full, or nothing is left.
        case end
        /// The next shard belongs to another loop.
        case elsewhere(Int)
        /// The page begins in a shard that this node has led lately, and another one leads now.
        case atFormerShard
        /// The next shard can't be read yet.
        case blocked
        /// It goes on in the next turn.
        case turnSpent
    }

    /// Valid on the loop of ``connection``.
    package var ticket: ReplyTicket {
        let id = connection.connection
        return ReplyTicket(
            session: SessionReference(
                index: SessionIndex(Int(id.index)), generation: id.generation),
            sequence: sequence, version: version)
    }

    package func write(_ error: CommandError?, into writer: inout ReplyWriter) {
        if let error { return writer.error(error.text) }
        switch (purpose, keys.first) {
        case (.scan, _): ScanRequest.answer(next: cursor, keys: keys, into: &writer)
        case (.keys, _): ScanRequest.answer(keys: keys, into: &writer)
        case (.randomKey, let key?): writer.bulk(key)
        case (.randomKey, nil): writer.null()
        }
    }
}
