import BasicContainers

/// An index into one kind of array, which can't be mixed up with an index into another kind.
package protocol TypedIndex: Strideable, Hashable, Sendable where Stride == Int {
    var rawValue: Int { get }

    init(_ rawValue: Int)
}

extension TypedIndex {
    package static func < (left: Self, right: Self) -> Bool { left.rawValue < right.rawValue }

    package func distance(to other: Self) -> Int { other.rawValue - rawValue }

    package func advanced(by distance: Int) -> Self { Self(rawValue + distance) }
}

/// Where a session is in its loop's ``Connections``.
package struct SessionIndex: TypedIndex {
    package let rawValue: Int

    package init(_ rawValue: Int) { self.rawValue = rawValue }
}

/// Where a shard's replica is in its loop's ``Replicas``.
package struct ShardIndex: TypedIndex {
    package let rawValue: Int

    package init(_ rawValue: Int) { self.rawValue = rawValue }
}

/// An array whose indices have a type of their own. Its elements are read and changed in place. With an
/// `Array` inside another struct, reading one field of a large element copies all of it.
///
/// The type of its elements must not be private: Swift 6.3 can't build that for debugging.
package struct TypedArray<Index: TypedIndex, Element: ~Copyable>: ~Copyable {
    private var elements = UniqueArray<Element>()

    package init() {}

    package var count: Int { elements.count }
    package var indices: Range<Index> { Index(0)..<Index(elements.count) }
    package var endIndex: Index { Index(elements.count) }
    /// The index of the last element; there must be one.
    package var lastIndex: Index { Index(elements.count - 1) }

    package mutating func append(_ element: consuming Element) { elements.append(element) }

    /// Makes sure that there is an element at `index`; those that are missing are `element`.
    package mutating func extend(through index: Index, with element: @autoclosure () -> Element) {
        while elements.count <= index.rawValue { elements.append(element()) }
    }

    // MARK: Hot path

    package subscript(index: Index) -> Element {
        @inline(__always) _read { yield elements[index.rawValue] }
        @inline(__always) _modify { yield &elements[index.rawValue] }
    }
}

extension TypedArray: Sendable where Element: Sendable & ~Copyable {}
