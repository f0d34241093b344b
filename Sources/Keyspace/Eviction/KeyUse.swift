/// How fast uses are forgotten: each counts half after a half-life (LRFU; Lee and others, 2001).
package struct HalfLife: Equatable, Sendable {
    /// While nothing has to be evicted. With it, `OBJECT FREQ` falls by 1 in an idle minute.
    package static let standard = HalfLife(milliseconds: 8 * 60_000)

    package let milliseconds: Int
    /// What 1024 milliseconds take from a ``logarithm(_:)``.
    private let rate: Int

    /// It is kept between 200 ms and a week.
    package init(milliseconds: Int) {
        self.milliseconds = min(max(milliseconds, 200), 7 * 86_400_000)
        rate = (1 << 33) / self.milliseconds
    }

    /// By how much the logarithm of a count falls in that time.
    func fall(inMilliseconds time: Int) -> Int { (time &* rate) >> 10 }
}

/// About 2²³ × log₂ of a positive number: the bits of a `Float` are that.
func logarithm(_ number: Int) -> Int { Int(Float(number).bitPattern) - Int(Float(1).bitPattern) }

/// When a key was used last, and how often, on this replica. No part of the state: only the leader knows of all reads.
///
/// The high 24 bits are the second of the last use, and come round after 194 days. The low 8 are the key's **heat** in that
/// second: the logarithm of its uses, 5 for one and 8 more for each doubling. So nothing has to age keys, and
/// the half-life may change at any time.
package struct KeyUse: Equatable, Sendable {
    private static let heatOfOne = 5
    /// A step of heat as a ``logarithm(_:)`` is 1 shifted by this.
    private static let stepShift = 20
    private static let secondBits: UInt32 = 0xFF_FFFF
    /// Of a key that has come with a snapshot.
    static let unknown = KeyUse(word: 0)

    let word: UInt32

    init(word: UInt32) { self.word = word }

    /// - Parameters:
    ///   - time: In milliseconds since the epoch, as all times here.
    ///   - idleSeconds: How long before that it was used.
    ///   - frequency: Its heat then; that of a new key, if it is `nil`.
    package init(at time: Int64, idleSeconds: Int64 = 0, frequency: UInt8? = nil) {
        let idle = min(idleSeconds, Int64(Self.secondBits / 2))
        self.init(second: time / 1000 &- idle, heat: frequency.map(Int.init) ?? Self.heatOfOne)
    }

    private init(second: Int64, heat: Int) {
        word = UInt32(truncatingIfNeeded: second) << 8 | UInt32(truncatingIfNeeded: min(heat, 255))
    }

    // MARK: Hot path

    package func idleSeconds(at time: Int64) -> UInt32 {
        let idle = (UInt32(truncatingIfNeeded: time / 1000) &- word >> 8) & Self.secondBits
        // A read may have had a later time than the write behind it.
        return idle > Self.secondBits - 3600 ? 0 : idle
    }

    /// The logarithm of the uses, as they count in the second of `time`.
    private func uses(inSecondOf time: Int64, _ halfLife: HalfLife) -> Int {
        heldUses &- halfLife.fall(inMilliseconds: Int(idleSeconds(at: time)) &* 1000)
    }

    /// The same in the second of the last use.
    private var heldUses: Int { (Int(word & 0xFF) &- Self.heatOfOne) << Self.stepShift }

    /// With one more use. A step of heat is coarse, so `seed` decides how the sum is rounded.
    @inline(__always)
    func used(at time: Int64, seed: UInt64, _ halfLife: HalfLife) -> KeyUse {
        let one = Int(Float(1).bitPattern)
        // Within a second nothing is forgotten.
        let isSameSecond = UInt32(truncatingIfNeeded: time / 1000) << 8 == word & ~0xFF
        let former = isSameSecond ? heldUses : max(uses(inSecondOf: time, halfLife), -(64 << 23))
        let sum = Float(bitPattern: UInt32(truncatingIfNeeded: one &+ former)) + 1
        let luck = Int((~seed &* 0x9E37_79B9_7F4A_7C15) >> UInt64(64 - Self.stepShift))
        return KeyUse(
            second: time / 1000,
            heat: (Int(sum.bitPattern) &- one &+ luck) >> Self.stepShift &+ Self.heatOfOne)
    }

    // MARK: Measure

    /// The ``logarithm(_:)`` of the uses, as they count at `time`. It falls evenly, and not once a second.
    func uses(at time: Int64, _ halfLife: HalfLife) -> Int {
        uses(inSecondOf: time, halfLife) - halfLife.fall(inMilliseconds: Int(time % 1000))
    }

    /// The heat at `time`, as `OBJECT FREQ` answers it.
    package func frequency(at time: Int64, _ halfLife: HalfLife) -> UInt32 {
        let steps = (uses(inSecondOf: time, halfLife) + 1 << (Self.stepShift - 1)) >> Self.stepShift
        return UInt32(max(0, steps + Self.heatOfOne))
    }
}

extension Keyspace {
    /// Counts a use of the key at `place`, if there is one. A read may do that.
    @inline(__always)
    package func noteUse(at place: borrowing Place, time: Int64, seed: UInt64) {
        guard let entry = place.entry else { return }
        // What has expired is about to become a new key.
        entry.use =
            place.isPresent
            ? use(of: entry).used(at: time, seed: seed, halfLife) : KeyUse(at: time)
    }

    /// Of a key that is present.
    package func use(at place: borrowing Place) -> KeyUse { use(of: presentEntry(place)) }

    package func setUse(_ use: KeyUse, at place: borrowing Place) { presentEntry(place).use = use }

    @inline(__always)
    func use(of entry: Entry) -> KeyUse {
        entry.use == .unknown ? KeyUse(at: snapshotTime) : entry.use
    }
}
