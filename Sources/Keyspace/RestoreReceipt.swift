import Primitives

/// The record that one version of a key has been restored. A queue's contents can't tell that, because consumers remove them.
///
/// It is a hidden key in the slot of the restored one, written by the same command. It is never evicted, and a flush removes
/// it together with the entries that it stands for.
package struct RestoreReceipt {
    private static let lifetimeMilliseconds: Int64 = 7 * 86_400_000

    package let key: [UInt8]

    package init(_ number: Int64, in slot: SlotID) {
        key = StagingKey.name(in: slot, transfer: number)
    }

    /// Whether the version must not be restored again. A deleted key may return as a copy, or if neither run is a merge.
    func prevents(
        _ mode: RestoreTerms.Mode, isKeyPresent: Bool, in keyspace: borrowing Keyspace, now: Int64
    ) -> Bool {
        let place = keyspace.locate(key.span, now: now)
        guard place.type == .once else { return false }
        return mode.merges || isKeyPresent || mode == .keep && keyspace.bytes(at: place)[0] != 0
    }

    func write(_ mode: RestoreTerms.Mode, in keyspace: inout Keyspace, now: Int64) {
        let value = [UInt8](repeating: mode.merges ? 1 : 0, count: ValueType.onceHeaderByteCount)
        var place = keyspace.locate(key.span, now: now)
        keyspace.remove(&place)
        keyspace.setBytes(
            value.span, .once, of: key.span, at: &place,
            deadline: now + Self.lifetimeMilliseconds)
    }
}
