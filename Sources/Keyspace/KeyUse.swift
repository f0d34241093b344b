/// When a key was used last, and how often, on this replica. No part of the state: only leaders see reads.
///
/// The high 24 bits are a second, and come round after 194 days. The low 8 count uses on the logarithmic scale of Redis's
/// `OBJECT FREQ`: 5 for a new key, 10 after a hundred uses, 255 after a million; one less for each idle minute.
package struct KeyUse: Equatable, Sendable {
    private static let firstFrequency: UInt32 = 5
    private static let secondBits: UInt32 = 0xFF_FFFF
    /// Of a key that has come with a snapshot.
    static let unknown = KeyUse(word: 0)

    let word: UInt32

    init(word: UInt32) { self.word = word }

    /// - Parameters:
    ///   - time: In milliseconds since the epoch, as all times here.
    ///   - idleSeconds: How long before that it was used.
    ///   - frequency: That of a new key, if it is `nil`.
    package init(at time: Int64, idleSeconds: Int64 = 0, frequency: UInt8? = nil) {
        let idle = min(idleSeconds, Int64(Self.secondBits / 2))
        word =
            UInt32(truncatingIfNeeded: time / 1000 - idle) << 8
            | (frequency.map(UInt32.init) ?? Self.firstFrequency)
    }

    // MARK: Hot path

    package func idleSeconds(at time: Int64) -> UInt32 {
        let idle = (UInt32(truncatingIfNeeded: time / 1000) &- word >> 8) & Self.secondBits
        // A read may have had a later time than the write behind it.
        return idle > Self.secondBits - 3600 ? 0 : idle
    }

    package func frequency(at time: Int64) -> UInt32 {
        let (counted, minutes) = (word & 0xFF, idleSeconds(at: time) / 60)
        return counted > minutes ? counted &- minutes : 0
    }

    /// With one more use; `seed` decides whether that counts.
    @inline(__always)
    func used(at time: Int64, seed: UInt64) -> KeyUse {
        let second = KeyUse(at: time, frequency: 0).word
        let frequency = UInt64(word & ~0xFF == second ? word & 0xFF : frequency(at: time))
        let odds = frequency > Self.firstFrequency ? frequency &* 10 &- 49 : 1
        let luck = (~seed &* 0x9E37_79B9_7F4A_7C15) >> 32
        let counts = luck &* odds < 1 << 32 && frequency < 255
        return KeyUse(word: second | UInt32(truncatingIfNeeded: frequency &+ (counts ? 1 : 0)))
    }
}

extension Keyspace {
    /// Counts a use of the key at `place`, if there is one. A read may do that.
    package func noteUse(at place: borrowing Place, time: Int64, seed: UInt64) {
        guard let entry = place.entry else { return }
        // What has expired is about to become a new key.
        entry.use = place.isPresent ? use(of: entry).used(at: time, seed: seed) : KeyUse(at: time)
    }

    /// Of a key that is present.
    package func use(at place: borrowing Place) -> KeyUse { use(of: presentEntry(place)) }

    package func setUse(_ use: KeyUse, at place: borrowing Place) { presentEntry(place).use = use }

    private func use(of entry: Entry) -> KeyUse {
        entry.use == .unknown ? KeyUse(at: snapshotTime) : entry.use
    }
}
