/// The file that a client has asked for with `SYNC`.
package struct RDBRequest: Sendable {
    package let isFunctionsOnly: Bool
    /// The version that the cluster reports.
    package let redisVersion: String
    /// The client's user and address, for the log.
    package let client: String

    package init(isFunctionsOnly: Bool, redisVersion: String, client: String) {
        self.isFunctionsOnly = isFunctionsOnly
        self.redisVersion = redisVersion
        self.client = client
    }
}
