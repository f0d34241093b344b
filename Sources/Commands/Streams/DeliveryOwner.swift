import Keyspace
import Primitives
import RESP

/// The option `OWNER consumer [DELIVERY token]`, which limits a command to the pending entries that this consumer holds, and
/// optionally to one delivery of them. See ``PendingEntry/deliveryToken``.
package struct DeliveryOwner {
    /// Where the consumer's name is; `nil` without the option.
    private let index: Int?
    private let token: Int?

    package static var any: Self { Self(index: nil, token: nil) }

    package var isNamed: Bool { index != nil }
    /// How many of the request's words the option takes.
    package var wordCount: Int { index == nil ? 0 : token == nil ? 2 : 4 }

    private init(index: Int?, token: Int?) { (self.index, self.token) = (index, token) }

    /// - Returns: `nil` unless the option begins at `index`, and all replicas know it.
    /// - Throws: If the token is no number.
    package static func parse(_ request: borrowing Request, at index: Int, featureVersion: UInt16)
        throws(CommandError) -> Self?
    {
        guard featureVersion >= FeatureVersion.deliveryOwners, index + 1 < request.count,
            request[index].equalsIgnoringCase("owner")
        else {
            return nil
        }
        guard index + 3 < request.count, request[index + 2].equalsIgnoringCase("delivery") else {
            return Self(index: index + 1, token: nil)
        }
        guard let token = request[index + 3].decimalInteger(), token >= 0 else {
            throw CommandError("ERR DELIVERY must be a token from XREADGROUP WITHDELIVERY")
        }
        return Self(index: index + 1, token: Int(token))
    }

    /// The option behind the IDs of `XACK`, and where those are.
    @inline(always)
    package static func ofAcknowledgement(_ request: borrowing Request, featureVersion: UInt16)
        throws(CommandError) -> (owner: Self, ids: Range<Int>)
    {
        guard request.count > 5 else { return (.any, 3..<request.count) }
        let hasToken =
            request.count > 7 && request[request.count - 2].equalsIgnoringCase("delivery")
        let start = request.count - (hasToken ? 4 : 2)
        guard let owner = try parse(request, at: start, featureVersion: featureVersion) else {
            return (.any, 3..<request.count)
        }
        return (owner, 3..<start)
    }

    /// Whether the command may change the entry `id` of the group.
    @inline(always)
    package func allows(
        _ id: StreamID, of group: borrowing StreamGroup, _ request: borrowing Request
    ) -> Bool {
        guard let index else { return true }
        guard let consumer = group.findConsumer(request[index]), let pending = group.pending(id),
            pending.consumer == consumer
        else { return false }
        guard let token else { return true }
        return pending.isDelivery(named: token)
    }
}
