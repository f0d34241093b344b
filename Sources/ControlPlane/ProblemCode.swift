/// Identifies a kind of problem independently of its wording.
///
/// The raw values appear in the admin API: cases may be added, but never renamed.
package enum ProblemCode: String, Sendable {
    // Startup and configuration
    case starting
    case notBootstrapped = "not-bootstrapped"
    case notReady = "not-ready"
    case shardsNotCreated = "shards-not-created"
    case seedConflict = "seed-conflict"
    case databaseZeroIgnored = "database0-ignored"
    case suspiciousSetting = "suspicious-setting"
    case unresolvedHost = "unresolved-host"
    case outdatedRelease = "outdated-release"
    case outdatedProxy = "outdated-proxy"
    case mixedDurability = "mixed-durability"
    case clockSkew = "clock-skew"

    // Availability
    case noFaultTolerance = "no-fault-tolerance"
    case quorumLost = "quorum-lost"
    case noLeader = "no-leader"
    case noMetadataLeader = "no-metadata-leader"
    case nodeDown = "node-down"
    case nodeSlow = "node-slow"
    case clientsPaused = "clients-paused"
    case tooFewReplicas = "too-few-replicas"

    // Replication
    case underReplicated = "under-replicated"
    case replicaLagging = "replica-lagging"
    case nodeCatchingUp = "node-catching-up"
    case replicaHalted = "replica-halted"
    case replicaQuarantined = "replica-quarantined"
    case staleDataDirectory = "stale-data-directory"
    case copiedDataDirectory = "copied-data-directory"
    case unconfirmedDataDirectory = "unconfirmed-data-directory"
    case nodeRefused = "node-refused"
    case logConflict = "log-conflict"

    // Membership and rebalancing
    case nodeLeaving = "node-leaving"
    case removalBlocked = "removal-blocked"
    case abandonedNodeRunning = "abandoned-node-running"
    case rebalancing
    case rebalanceBlocked = "rebalance-blocked"
    case splitStalled = "split-stalled"

    // Spread keys
    case spreadRefusals = "spread-refusals"
    case spreadStalled = "spread-stalled"

    // Resources
    case diskLow = "disk-low"
    case diskFull = "disk-full"
    case diskStalled = "disk-stalled"
    case memoryLow = "memory-low"
    case memoryFull = "memory-full"
    case quotaFull = "quota-full"
    case queueGrowing = "queue-growing"
    case tooManyClients = "too-many-clients"
    case recoveryWindowShrunk = "recovery-window-shrunk"

    // Security
    case certificateExpiring = "certificate-expiring"
    case certificateExpired = "certificate-expired"
    case reloadFailed = "reload-failed"
    case passwordMismatch = "password-mismatch"
    case secretMismatch = "secret-mismatch"
    case aclUnlocked = "acl-unlocked"
}
