import ShardState

/// What admission has decided for a write that involves spread keys.
package struct WriteTerms {
    package var kind = EntryCommandKind.request
    /// Whether an owner of its borrowed keys has no memory left.
    package var isMemoryFull = false
    /// The claim by which the reserves of full owners admit it. It rests on all keys of the request, wherever they are.
    package var claim: ReserveClaim?
    /// Whether `min-replicas-to-write` stops the writes of such an owner.
    package var lacksReplicas = false
    /// Whether a loan is open for the write, and would close if the write waited for the ``WorkWindow``.
    package var hasBorrowedKey = false

    /// What it needs beyond its own size: less for the replies in a transaction's remainder, and more for the writes that `room` announces.
    package var extraByteCount = 0

    package init() {}
}
