import Commands
import Keyspace
import Primitives
import RESP
import Topology

/// Ends the loans of shards that were rebuilt to a causally consistent cut, so that each key remains in one of them.
package struct LoanSettlement {
    private let rules: SpreadRules
    private let ledger: KeyLedger
    /// The changed values of closed loans.
    private var values = NameTable<[UInt8]>()

    /// Removes the keys of closed loans from the home shard, unless they have moved there. It keeps those of open loans.
    package init(home: ReplicatedState) {
        (rules, ledger) = (home.spreadRules, exchange(&home.ledger, with: KeyLedger()))
        let database = home.numberedDatabases[0]
        for item in ledger.borrowed.items where [.changed, .unchanged].contains(item.value.state) {
            var place = database.keyspace.locate(item.name.span, now: 0)
            if item.value.state == .changed, database.keyspace.storedVersion(at: place) != nil {
                values.insert(item.name.span, database.keyspace.encodeForTransfer(at: place))
            }
            database.keyspace.remove(&place)
        }
    }

    /// The loan of each key that the home shard could still change.
    package var openLoans: [UInt64] {
        ledger.borrowed.items.filter { $0.value.state == .open }.map(\.value.loan)
    }

    /// Gives an owner what the loans' `commit` and `return` would. `index` is its last entry.
    ///
    /// - Returns: The lent keys that the home shard has no record of. They are unchanged, which is right unless it has forgotten them.
    package func settle(owner: ReplicatedState, index: LogIndex, _ executor: inout CommandExecutor)
        throws(DecodingFailure) -> [(
            loan: UInt64, slot: SlotID
        )]
    {
        commit(at: owner, index: index, &executor)
        let database = owner.numberedDatabases[0]
        let lent = exchange(&owner.ledger, with: KeyLedger()).lent
        var unknown: [(loan: UInt64, slot: SlotID)] = []
        var removed = ledger.borrowed.items.filter { $0.value.state == .open }.map(\.name)
        for item in lent.items {
            guard let record = ledger.record(of: item.name.span), record.loan == item.value else {
                unknown.append((item.value, SlotID(key: item.name.span)))
                continue
            }
            if let position = values.index(of: item.name.span) {
                try database.keyspace.receiveTransfer(
                    values[valueAt: position], as: item.name.span, shift: -record.shift, now: 0)
            } else if record.state != .unchanged {
                removed.append(item.name)
            }
        }
        // A key needs no loan to be deleted on one side of a move and created on the other.
        if owner.spreadRules.version != rules.version {
            database.keyspace.forEachEntry(inSegment: 0, bits: 0) {
                rules.placement(of: $0) == .home
            } _: { key, _, _ in
                removed.append([UInt8](copying: key))
            }
        }
        for key in removed {
            var place = database.keyspace.locate(key.span, now: 0)
            database.keyspace.remove(&place)
        }
        return unknown
    }

    private func commit(
        at owner: ReplicatedState, index: LogIndex, _ executor: inout CommandExecutor
    ) {
        var context = ExecutionContext(
            now: 0, index: index.rawValue, database: SpreadRules.database)
        var reply = ReplyWriter(isDiscarding: true)
        for loan in ledger.decisions.loans {
            guard let outcome = ledger.decisions.outcome(of: loan) else { continue }
            do {
                try PartExecution(on: owner).commit(
                    loan, in: SlotID(0)...SlotID(UInt16(SlotID.count - 1)), outcome, &context,
                    &executor, reply: &reply)
            } catch {
                preconditionFailure("loan \(loan) is suspended without a limit on its work")
            }
        }
    }
}
