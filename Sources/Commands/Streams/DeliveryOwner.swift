import Keyspace
import Primitives
import RESP

/// The option `OWNER consumer`, which limits a command to the pending entries that this consumer holds.
package struct DeliveryOwner {
    /// Where the consumer's name is; `nil` without the option.
    private let index: Int?

    package static var any: Self { Self(index: nil) }

    package var isNamed: Bool { index != nil }

    private init(index: Int?) { self.index = index }

    /// - Returns: `nil` unless the option begins at `index`, and all replicas know it.
    package init?(in request: borrowing Request, at index: Int, featureVersion: UInt16) {
        guard featureVersion >= FeatureVersion.deliveryOwners, index + 1 < request.count,
            request[index].equalsIgnoringCase("owner")
        else {
            return nil
        }
        self.index = index + 1
    }

    /// The option behind the IDs of `XACK`, and where those are.
    @inline(always)
    package static func ofAcknowledgement(_ request: borrowing Request, featureVersion: UInt16) -> (
        owner: Self, ids: Range<Int>
    ) {
        guard request.count > 5,
            let owner = Self(in: request, at: request.count - 2, featureVersion: featureVersion)
        else {
            return (.any, 3..<request.count)
        }
        return (owner, 3..<request.count - 2)
    }

    /// Whether the command may change the entry `id` of the group.
    @inline(always)
    package func allows(
        _ id: StreamID, of group: borrowing StreamGroup, _ request: borrowing Request
    ) -> Bool {
        guard let index else { return true }
        guard let consumer = group.findConsumer(request[index]) else { return false }
        return group.pending(id)?.consumer == consumer
    }
}
