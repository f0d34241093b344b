/// What clients of the Sentinel port must know.
package struct SentinelSettings: Sendable {
    package var masterName = "mymaster"
    package var password: [UInt8]?

    package init() {}
}
