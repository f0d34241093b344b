import Commands
import Primitives

/// What an owner's ``QueueReserve`` offers to the writes of one key, while its memory is full. The home shard judges each request by these.
///
/// The owner refuses the `room` step, and appends one letter for each of its keys to the error.
package struct ReserveReport: Equatable {
    private enum Bit: UInt8 {
        case hasBacklog, hasFirstHalf, hasShare, hasMost
    }

    private static let separator: Character = "|"
    private static let firstLetter = UInt8(ascii: "!")

    /// The key's standing, followed by each ``Bit``; `nil` if the reserve is used up.
    private let bits: UInt8?

    package init(
        _ standing: ReserveDemand.Standing, hasBacklog: Bool, hasFirstHalf: Bool, hasShare: Bool,
        hasMost: Bool
    ) {
        bits = [hasMost, hasShare, hasFirstHalf, hasBacklog].reduce(standing.rawValue) {
            $0 << 1 | ($1 ? 1 : 0)
        }
    }

    private init(bits: UInt8?) { self.bits = bits }

    package var standing: ReserveDemand.Standing {
        bits.flatMap { ReserveDemand.Standing(rawValue: $0 >> 4) } ?? .absent
    }

    package func admits(_ claim: ReserveClaim) -> Bool {
        guard bits != nil, has(.hasBacklog) || !claim.needsBacklog else { return false }
        switch claim.depth {
        case .firstHalf: return has(.hasFirstHalf)
        case .share: return has(.hasFirstHalf) || has(.hasShare)
        case .most: return has(.hasMost)
        case .whole: return true
        }
    }

    private func has(_ bit: Bit) -> Bool { (bits ?? 0) >> bit.rawValue & 1 == 1 }

    package static func error(_ cause: CommandError, with reports: [Self]) -> CommandError {
        let letters = reports.compactMap(\.bits).map { firstLetter + $0 }
        assert(letters.count == reports.count, "a reserve without room is reported")
        return CommandError("\(cause.text)\(separator)\(String(decoding: letters, as: UTF8.self))")
    }

    /// Divides an owner's error into its cause and the reports on `keyCount` keys.
    package static func read(_ error: String, keyCount: Int) -> (
        cause: CommandError, reports: [Self]
    ) {
        let parts = error.split(separator: separator, maxSplits: 1)
        guard parts.count == 2, parts[1].utf8.count == keyCount else {
            return (CommandError(error), Array(repeating: Self(bits: nil), count: keyCount))
        }
        return (CommandError(String(parts[0])), parts[1].utf8.map { Self(bits: $0 &- firstLetter) })
    }
}
