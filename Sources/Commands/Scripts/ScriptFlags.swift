/// What a script or a function says of itself (redis.io: "Script flags").
package struct ScriptFlags: OptionSet, Sendable {
    package let rawValue: UInt8
    package init(rawValue: UInt8) { self.rawValue = rawValue }

    package static let noWrites = ScriptFlags(rawValue: 1 << 0)
    static let allowOOM = ScriptFlags(rawValue: 1 << 1)
    static let noCluster = ScriptFlags(rawValue: 1 << 3)
    /// It has a first line with `#!`, or is a function. Of other scripts each command is judged when it comes.
    package static let areDeclared = ScriptFlags(rawValue: 1 << 7)

    /// By their bits, as `CLua.h` has them too.
    private static let allNames = [
        "no-writes", "allow-oom", "allow-stale", "no-cluster", "allow-cross-slot-keys",
    ]

    init?(name: String) {
        guard let bit = Self.allNames.firstIndex(of: name) else { return nil }
        rawValue = 1 << bit
    }

    var names: [String] {
        Self.allNames.indices.filter { rawValue & 1 << $0 != 0 }.map { Self.allNames[$0] }
    }
}
