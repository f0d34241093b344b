import Primitives

/// What the end of a loan means to the clients that track one of its keys (docs/internals/spread.md).
///
/// `BCAST` clients need none: the home shard has reported each change. It is the text of a ``FeedRecord/Kind/changed``, so that a
/// loop which doesn't know it invalidates the key.
package enum LoanNotice: Equatable {
    case stale
    /// The key stays cached if its owner still has this version; `nil` if it is absent.
    case unchanged(version: UInt32?)

    /// `nil` for an empty text.
    package init?(_ text: Span<UInt8>) {
        guard !text.isEmpty else { return nil }
        switch (text[0], text.count) {
        case (1, 1): self = .unchanged(version: nil)
        case (1, 5): self = .unchanged(version: text.littleEndian(UInt32.self, at: 1))
        default: self = .stale
        }
    }

    package var text: [UInt8] {
        guard case .unchanged(let version) = self else { return [0] }
        var bytes: [UInt8] = [1]
        if let version { bytes.append(littleEndian: version) }
        return bytes
    }
}
