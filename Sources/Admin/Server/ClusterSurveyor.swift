package import Telemetry

/// The local node, through which the admin port queries the keys of the cluster.
///
/// Each `reply` is called on one of the node's threads, or never if the node has stopped.
package protocol ClusterSurveyor: Sendable {
    /// Polls the cluster for key samples, and replies with the answers to earlier polls.
    func keySamples(
        for observer: UInt64, asking poll: KeySampleAnswers.Poll,
        _ reply: @escaping @Sendable (KeySampleAnswers) -> Void)

    /// Sends `polls`, if any. Replies with the answers to the latest ones, or with `nil` while some are pending.
    func inventory(
        _ polls: [InventoryPoll], _ reply: @escaping @Sendable (InventoryPoll.Answers?) -> Void)
}
