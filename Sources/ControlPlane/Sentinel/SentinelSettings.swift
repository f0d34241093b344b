/// What clients of the Sentinel port must know.
package struct SentinelSettings: Sendable {
    /// Aliases of the one master.
    package var masterNames = ["mymaster"]
    package var password: [UInt8]?

    package init() {}
}
