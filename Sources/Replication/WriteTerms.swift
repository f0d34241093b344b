import ShardState

/// What admission has decided for a write that involves spread keys.
package struct WriteTerms {
    package var kind = EntryCommandKind.request
    /// Whether an owner of its borrowed keys has no memory left.
    package var isMemoryFull = false

    package init() {}
}
