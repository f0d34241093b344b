/// How large a hash or a collection may be that is kept in one block (Redis: `hash-max-listpack-entries`,
/// `hash-max-listpack-value` and their like).
///
/// Replicas may differ in them: neither state nor replies tell how a value is kept, but for those of
/// `OBJECT ENCODING` and `MEMORY USAGE`.
package struct CompactLimits: Equatable, Sendable {
    /// No hash with more fields or more bytes of names and values is ever kept in one block: a field
    /// is looked for by passing all others, and a snapshot writes the block at one go.
    static let largestFieldCount = 1024
    static let largestByteCount = 128 << 10
    /// No longer name or value lies in such a block.
    static let largestItemByteCount = 4 << 10

    let fieldCount: Int
    /// Of a name or a value.
    let itemByteCount: Int
    /// The most elements of a list; or -1 for 4 KiB, -2 for 8 KiB and so on.
    package var listSize = -2
    /// The most members of a set that has only integers.
    package var integerCount = 512
    package var set = Members()
    package var sortedSet = Members()

    package struct Members: Equatable, Sendable {
        let count: Int
        /// Of each.
        let byteCount: Int

        package init(count: Int = 128, byteCount: Int = 64) {
            self.count = count
            self.byteCount = byteCount
        }
    }

    /// - Parameters:
    ///   - fieldCount: The most fields; more than 1024 count as 1024.
    ///   - itemByteCount: The most bytes of a name or a value; more than 4096 count as 4096.
    package init(fieldCount: Int = 512, itemByteCount: Int = 64) {
        self.fieldCount = min(fieldCount, Self.largestFieldCount)
        self.itemByteCount = min(itemByteCount, Self.largestItemByteCount)
    }

    func admit(_ name: Span<UInt8>, _ value: Span<UInt8>) -> Bool {
        name.count <= itemByteCount && value.count <= itemByteCount
    }

    /// Whether a compact collection stays so with another element, with which its block has `byteCount` bytes.
    func admit(_ order: UInt64, _ element: Span<UInt8>, to entry: Entry, byteCount: Int) -> Bool {
        guard element.count <= Self.largestItemByteCount, byteCount <= 32 << 10 else {
            return false
        }
        let (count, type) = (ElementBlock(entry).count + 1, entry.type)
        if type == .list {
            return listSize < 0 ? byteCount <= 2048 << min(-listSize, 4) : count <= listSize
        }
        guard count <= Self.largestFieldCount else { return false }
        if type == .set, order < ElementOrder.firstHashed, Elements(entry).areIntegers {
            return count <= integerCount
        }
        let members = type == .set ? set : sortedSet
        return count <= members.count && element.count <= members.byteCount
    }
}
