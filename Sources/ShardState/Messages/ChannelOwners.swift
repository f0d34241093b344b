import Commands
import Primitives

/// Decides which slot's leader orders a channel's messages.
///
/// Ordinary channels belong to the *hub*, the shard of slot 0, so they share one order. Sharded channels belong to their hash
/// slots, as all channels do below ``FeatureVersion/channelHub``. Nodes learn of that feature version at different times, so around an upgrade
/// subscribers listen to both owners.
package struct ChannelOwners {
    /// A split never moves it.
    package static let hubSlot = SlotID(0)

    /// Lets messages to the former owners arrive first.
    private static let pauseMilliseconds = 200
    /// How long another node may still publish to the former owners.
    private static let overlapMilliseconds = 60_000

    private var featureVersion = FeatureVersion.first
    private var upgradedAt: Instant?

    package init() {}

    package var usesHub: Bool { featureVersion >= FeatureVersion.channelHub }

    /// Takes the cluster's feature version.
    package mutating func follow(featureVersion next: UInt16, now: Instant) {
        if featureVersion >= FeatureVersion.messages, !usesHub, next >= FeatureVersion.channelHub {
            upgradedAt = now
        }
        featureVersion = next
    }

    package func slot(of channel: Span<UInt8>, _ kind: TopicKind) -> SlotID {
        kind == .channel && usesHub ? Self.hubSlot : SlotID(key: channel)
    }

    /// Whether a new subscription must listen to its channel's hash slot.
    package func listensToHashSlot(_ kind: TopicKind, now: Instant) -> Bool {
        kind == .shardChannel || !usesHub || isUpgraded(within: Self.overlapMilliseconds, now: now)
    }

    package func isHubPaused(now: Instant) -> Bool {
        isUpgraded(within: Self.pauseMilliseconds, now: now)
    }

    private func isUpgraded(within milliseconds: Int, now: Instant) -> Bool {
        upgradedAt.map { now.milliseconds(since: $0) < milliseconds } ?? false
    }
}
