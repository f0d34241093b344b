/// The file that a client has asked for with `SYNC`.
package struct RDBRequest: Sendable {
    package let isFunctionsOnly: Bool
    /// The parameter `redis-version`, if it has been set.
    package let redisVersion: String?
    /// The client's user and address, for the log.
    package let client: String

    package init(isFunctionsOnly: Bool, redisVersion: String?, client: String) {
        self.isFunctionsOnly = isFunctionsOnly
        self.redisVersion = redisVersion
        self.client = client
    }
}
