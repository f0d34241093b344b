import NodeProtocol
import Primitives
import Sessions
import ShardState

/// Tells whether an event loop forwards so much that read batches pay off.
struct ForwardingLoad {
    /// How long batching outlasts the load.
    private static var holdMilliseconds: Int { 100 }

    /// The count of forwarded requests from which this tick is a busy one.
    private var busyForwardCount = Int.max
    /// A bit for each client, modulo 64, that has sent reads since then.
    private var busyClients: UInt64 = 0
    private var busyUntil = Instant.zero

    /// Below this count of forwarded requests, ``isHigh(with:now:_:)`` is false.
    private(set) var leastForwardCount = Int.max

    /// Starts the next measurement.
    mutating func tick(now: Instant, _ services: borrowing LoopServices) {
        guard let load = services.settings.batchingLoad else { return }
        (busyForwardCount, busyClients) = (services.statistics.forwards + load.requestsPerTick, 0)
        leastForwardCount = now < busyUntil ? 0 : busyForwardCount
    }

    mutating func isHigh(with index: SessionIndex, now: Instant, _ services: borrowing LoopServices)
        -> Bool
    {
        if services.statistics.forwards >= busyForwardCount, services.connections[index].hasSocket {
            busyClients |= 1 &<< UInt64(truncatingIfNeeded: index.rawValue)
            if busyClients.nonzeroBitCount >= services.settings.batchingLoad?.clientCount ?? .max {
                busyUntil = now.advanced(milliseconds: Self.holdMilliseconds)
            }
        }
        return now < busyUntil
    }
}
