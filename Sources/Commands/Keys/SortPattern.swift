/// A pattern of `SORT`, after `BY` or `GET`, that names a key for each element: `prefix*suffix` or `prefix*suffix->field`.
package struct SortPattern {
    /// The position of the byte that the element replaces.
    package let star: Int
    /// Where the key ends. `->field` may follow.
    package let keyEnd: Int

    /// Fails for a pattern without a star.
    package init?(_ text: Span<UInt8>) {
        guard let star = text.indices.first(where: { text[$0] == UInt8(ascii: "*") }) else {
            return nil
        }
        let arrow = (star..<text.count).dropLast(2).first {
            text[$0] == UInt8(ascii: "-") && text[$0 + 1] == UInt8(ascii: ">")
        }
        (self.star, keyEnd) = (star, arrow ?? text.count)
    }
}
