package import Primitives

/// Settings of ``Founding``: those from the configuration, and its intervals.
package struct FoundingSettings: Equatable, Sendable {
    /// The most addresses that a list of seeds may have: an answer must fit a datagram.
    package static let maxSeedCount = 32

    /// The cluster's name.
    package var name: String
    /// The list of seeds. Empty: the node founds a cluster of its own, if it may.
    package var seeds: [Address]
    /// Whether it may: somebody has said so, or started the node by itself.
    package var foundsAlone = true
    /// Whether bootstrap waits for `martlet cluster init`.
    package var isBootstrapManual = false
    /// The path of the node's data folder, for people.
    package var dataDirectory = "its data directory"
    /// This node's.
    package var addresses: AdvertisedAddresses
    /// What database 0 of the plain listener is in a cluster that this node founds. All founders must want the same.
    package var plainDatabaseZero = DatabaseID.whole(0)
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

    package init(name: String, seeds: [Address], addresses: AdvertisedAddresses) {
        self.name = name
        self.seeds = seeds
        self.addresses = addresses
    }
}
