package import Primitives

/// Settings of ``Bootstrap``: those from the configuration, and its intervals.
package struct BootstrapSettings: Equatable, Sendable {
    package var cluster: ClusterSettings
    /// Whether a new node without seeds bootstraps a cluster of its own.
    package var bootstrapsAlone = true
    /// Whether an empty node may be a former member of a cluster, and so looks for that before it bootstraps one.
    package var mayHaveLostData = false
    /// The path of the node's data directory, for people.
    package var dataDirectory = "its data directory"
    /// This node's.
    package var addresses: AdvertisedAddresses
    /// How often each address is asked.
    package var askMilliseconds = 200
    /// How often a member asks each address, and how long it remembers who was there.
    package var watchMilliseconds = 1_000
    package var memoryMilliseconds = 60_000
    /// How long an answer says who is at an address.
    package var freshMilliseconds = 2_000
    /// How long after the start the first problem is reported.
    package var patienceMilliseconds = 5_000
    /// How often one problem is reported.
    package var reportMilliseconds = 60_000

    package init(cluster: ClusterSettings, addresses: AdvertisedAddresses) {
        self.cluster = cluster
        self.addresses = addresses
    }
}
