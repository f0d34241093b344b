import Commands
import Keyspace
import NodeProtocol
import Primitives
import Telemetry
import Topology

/// The parameters that a loop uses, besides those in ``LoopSettings``.
package struct LoopParameters: Equatable, Sendable {
    /// Seconds; 0: a client may be idle for ever.
    package var idleSeconds = 0
    package var keepAliveSeconds = 300
    /// Negative: nothing is slow.
    var slowMicroseconds = 10_000
    package var slowLogCount = 128
    var accessLogCount = 128
    /// 0: nothing is noted.
    package var latencyMilliseconds = 0
    var tracksLatency = true
    package var compactLimits = CompactLimits()
    var scriptWorkLimit = ScriptTerms.usualWorkLimit
    /// `busy-reply-threshold`.
    package var busyMilliseconds = 5000
    package var streamNodeSize = StreamNodeSize.standard

    package init(
        idleSeconds: Int = 0, keepAliveSeconds: Int = 300, slowMicroseconds: Int = 10_000,
        slowLogCount: Int = 128, accessLogCount: Int = 128, latencyMilliseconds: Int = 0,
        tracksLatency: Bool = true, compactLimits: CompactLimits = CompactLimits(),
        scriptWorkLimit: UInt32 = ScriptTerms.usualWorkLimit, busyMilliseconds: Int = 5000,
        streamNodeSize: StreamNodeSize = StreamNodeSize.standard
    ) {
        self.idleSeconds = idleSeconds
        self.keepAliveSeconds = keepAliveSeconds
        self.slowMicroseconds = slowMicroseconds
        self.slowLogCount = slowLogCount
        self.accessLogCount = accessLogCount
        self.latencyMilliseconds = latencyMilliseconds
        self.tracksLatency = tracksLatency
        self.compactLimits = compactLimits
        self.scriptWorkLimit = scriptWorkLimit
        self.busyMilliseconds = busyMilliseconds
        self.streamNodeSize = streamNodeSize
    }
}
