import Commands
import Keyspace

/// The parameters that a loop uses, besides those in ``LoopSettings``.
package struct LoopParameters: Equatable, Sendable {
    /// Seconds; 0: a client may be idle for ever.
    package var idleSeconds: Int
    package var keepAliveSeconds: Int
    /// Negative: nothing is slow.
    var slowMicroseconds: Int
    package var slowLogCount: Int
    var accessLogCount: Int
    /// 0: nothing is noted.
    package var latencyMilliseconds: Int
    var tracksLatency: Bool
    package var compactLimits: CompactLimits
    var scriptWorkLimit: UInt32
    /// `busy-reply-threshold`.
    package var busyMilliseconds: Int
    package var streamNodeSize: StreamNodeSize

    package init(
        idleSeconds: Int = 0, keepAliveSeconds: Int = 300, slowMicroseconds: Int = 10_000,
        slowLogCount: Int = 128, accessLogCount: Int = 128, latencyMilliseconds: Int = 0,
        tracksLatency: Bool = true,
        compactLimits: CompactLimits = CompactLimits(itemByteCount: 1024),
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
