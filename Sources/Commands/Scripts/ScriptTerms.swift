/// What the leader decides about scripts. It travels in the log, so that all replicas go by the same.
package struct ScriptTerms: Equatable, Sendable {
    /// Holds where an entry names none. A unit takes about 5 ns.
    package static let usualWorkLimit: UInt32 = 4_000_000
    /// How much of ``CommandReport/work`` a unit is.
    package static let workOfUnit = 4

    /// In units: each is an instruction of Lua's machine, or takes as long.
    package var workLimit: UInt32
    package var isMemoryFull: Bool
    package var memoryLimit = 128 << 20

    package init(workLimit: UInt32 = usualWorkLimit, isMemoryFull: Bool = false) {
        self.workLimit = workLimit
        self.isMemoryFull = isMemoryFull
    }

    /// The limit, lowest byte first, and 1 if memory is full.
    package var bytes: [UInt8] {
        (0..<4).map { UInt8(truncatingIfNeeded: workLimit >> (8 * $0)) } + [isMemoryFull ? 1 : 0]
    }

    package init?(_ bytes: Span<UInt8>) {
        guard bytes.count == 5 else { return nil }
        workLimit = 0
        for index in 0..<4 { workLimit |= UInt32(bytes[index]) << (8 * index) }
        isMemoryFull = bytes[4] != 0
    }
}
