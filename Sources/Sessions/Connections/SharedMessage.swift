import Primitives

/// Encoded messages whose subscribers all send from one copy. Confined to its event loop.
///
/// Each subscriber's account in the ``ClientBudget`` includes them, so the budget must subtract all copies but one.
package final class SharedMessage: @unchecked Sendable {
    let bytes: [UInt8]
    private var countedHolderCount = 0

    package init(copying bytes: Span<UInt8>) { self.bytes = [UInt8](copying: bytes) }

    /// Sharing costs each subscriber a system call per message, whereas copies leave together.
    @inline(__always)
    package static func isWorthwhile(byteCount: Int, subscriberCount: Int) -> Bool {
        byteCount >= 8 << 10 && byteCount * subscriberCount >= 64 << 10
    }

    /// Adds or removes a holder that the budget counts, and returns the change in duplicate bytes.
    func countHolder(_ isAdded: Bool) -> Int {
        let former = max(1, countedHolderCount)
        countedHolderCount += isAdded ? 1 : -1
        assert(countedHolderCount >= 0, "a holder has left twice")
        return (max(1, countedHolderCount) - former) * bytes.count
    }
}
