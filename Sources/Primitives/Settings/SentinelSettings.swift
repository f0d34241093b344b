/// What clients of the Sentinel port must know.
package struct SentinelSettings: Equatable, Sendable {
    package var masterNames: [String]
    package var password: Explicit<[UInt8]?>

    init(_ table: inout SettingsTable) {
        masterNames = table.declare(
            "sentinel.master-name", .names(lengths: 1...128, countLimit: 64), default: ["mymaster"],
            "The names that Sentinel clients ask for. All lead to the same master and the same data."
        )
        let text = table.declare(
            "sentinel.password", .secret(lengths: 1...512), default: nil,
            absence: "none: Sentinel clients need no password",
            example: "\"file:/etc/martlet/sentinel-password\"",
            """
            Password of the Sentinel port. It grants only discovery. Independent of \
            security.password.
            """)
        password = text.map { Array($0.utf8) }
    }
}
