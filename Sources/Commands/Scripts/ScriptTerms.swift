import Primitives

/// What the leader decides about scripts. It travels in the log, so that all replicas go by the same.
package struct ScriptTerms: Equatable, Sendable {
    /// The default of `script-work-limit`. A unit takes about 5 ns.
    package static let usualWorkLimit: UInt32 = 2_000_000_000
    /// The default and the maximum below ``FeatureVersion/longCommands``, where a script blocks its event loop.
    private static let formerWorkLimits: (usual: UInt32, most: UInt32) = (4_000_000, 100_000_000)
    package static let leastMemoryLimit = 64 << 20
    /// How much of ``CommandReport/work`` a unit is.
    package static let workOfUnit = 4

    /// In units: each is an instruction of Lua's machine, or takes as long.
    package var workLimit: UInt32
    private var memoryMebibytes = UInt16(leastMemoryLimit >> 20)
    /// Bits 0, 2 and 3: ``memory``; bit 1: ``lacksReplicas``.
    private var flags: UInt8 = 0
    /// 0 for no ``allowance``.
    private var allowanceExponent: UInt8 = 0

    /// Which scripts may store data. The reserve's cases are from ``FeatureVersion/queueReserve`` on.
    package enum Memory: UInt8, Sendable {
        case available = 0
        case full = 1
        /// All but the producers of a long queue.
        case reserve = 5
        /// Only those that take an element.
        case workersReserve = 13

        fileprivate static let mask: UInt8 = 13

        package var isReserve: Bool { self == .reserve || self == .workersReserve }
    }

    package var memory: Memory {
        get { Memory(rawValue: flags & Memory.mask) ?? .full }
        set { flags = flags & ~Memory.mask | newValue.rawValue }
    }

    /// Whether the limit is reached. Setting it withdraws the reserve.
    package var isMemoryFull: Bool {
        get { flags & 1 != 0 }
        set { memory = newValue ? .full : .available }
    }

    /// Whether `min-replicas-to-write` refuses the scripts' writes, from ``FeatureVersion/clusterWideControls`` on.
    package var lacksReplicas: Bool {
        get { flags & 2 != 0 }
        set { flags = flags & ~2 | (newValue ? 2 : 0) }
    }

    /// The bytes that the entry's scripts may add without a grant, from ``FeatureVersion/scriptAdmission`` on. Rounded down to a power
    /// of two; `nil`: only ``memoryLimit`` bounds them.
    package var allowance: Int? {
        get { allowanceExponent == 0 ? nil : 1 &<< Int(allowanceExponent) }
        set { allowanceExponent = newValue.map { UInt8(63 - max(2, $0).leadingZeroBitCount) } ?? 0 }
    }

    /// The bytes that a script may take on each replica: its Lua values, what it stores, and its undo log. Whole MiB.
    package var memoryLimit: Int {
        get { Int(memoryMebibytes) << 20 }
        set { memoryMebibytes = UInt16(clamping: max(Self.leastMemoryLimit, newValue) >> 20) }
    }

    package init(workLimit: UInt32 = usualWorkLimit, isMemoryFull: Bool = false) {
        self.workLimit = workLimit
        self.isMemoryFull = isMemoryFull
    }

    /// These terms as far as a feature version supports them. Where an entry names none, the default ones at its feature version hold.
    package func supported(at featureVersion: UInt16) -> ScriptTerms {
        guard featureVersion < FeatureVersion.longCommands else {
            var terms = self
            if featureVersion < FeatureVersion.scriptAdmission { terms.allowanceExponent = 0 }
            return terms
        }
        let (usual, most) = Self.formerWorkLimits
        return ScriptTerms(
            workLimit: workLimit > most ? usual : workLimit, isMemoryFull: isMemoryFull)
    }

    /// `UInt32` work limit · `UInt8` flags · `UInt16` memory limit in MiB · `UInt8` exponent of the allowance.
    /// Trailing fields with their default values are left out.
    package var bytes: [UInt8] {
        var bytes: [UInt8] = []
        bytes.reserveCapacity(8)
        bytes.append(littleEndian: workLimit)
        bytes.append(flags)
        if memoryLimit > Self.leastMemoryLimit || allowanceExponent > 0 {
            bytes.append(littleEndian: memoryMebibytes)
        }
        if allowanceExponent > 0 { bytes.append(allowanceExponent) }
        return bytes
    }

    package init?(_ bytes: Span<UInt8>) {
        guard bytes.count == 5 || bytes.count == 7 || bytes.count == 8 && bytes[7] < 63 else {
            return nil
        }
        workLimit = bytes.littleEndian(UInt32.self, at: 0)
        flags = bytes[4]
        if bytes.count >= 7 { memoryLimit = Int(bytes.littleEndian(UInt16.self, at: 5)) << 20 }
        if bytes.count == 8 { allowanceExponent = bytes[7] }
    }
}
