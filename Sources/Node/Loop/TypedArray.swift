import BasicContainers

/// An index into one kind of array, which can't be mixed up with an index into another kind.
protocol TypedIndex: Strideable, Hashable, Sendable where Stride == Int {
    var rawValue: Int { get }

    init(_ rawValue: Int)
}

extension TypedIndex {
    static func < (left: Self, right: Self) -> Bool { left.rawValue < right.rawValue }

    func distance(to other: Self) -> Int { other.rawValue - rawValue }

    func advanced(by distance: Int) -> Self { Self(rawValue + distance) }
}

/// Where a session is in its loop's ``Connections``.
struct SessionIndex: TypedIndex {
    let rawValue: Int

    init(_ rawValue: Int) { self.rawValue = rawValue }
}

/// Where a shard's replica is in its loop's ``Replicas``.
struct ShardIndex: TypedIndex {
    let rawValue: Int

    init(_ rawValue: Int) { self.rawValue = rawValue }
}

/// An array whose indices have a type of their own. Its elements are read and changed in place. With an
/// `Array` inside another struct, reading one field of a large element copies all of it.
///
/// The type of its elements must not be private: Swift 6.3 can't build that for debugging.
struct TypedArray<Index: TypedIndex, Element: ~Copyable>: ~Copyable {
    private var elements = UniqueArray<Element>()

    init() {}

    var count: Int { elements.count }
    var indices: Range<Index> { Index(0)..<Index(elements.count) }
    var endIndex: Index { Index(elements.count) }
    /// The index of the last element; there must be one.
    var lastIndex: Index { Index(elements.count - 1) }

    mutating func append(_ element: consuming Element) { elements.append(element) }

    /// Makes sure that there is an element at `index`; those that are missing are `element`.
    mutating func extend(through index: Index, with element: @autoclosure () -> Element) {
        while elements.count <= index.rawValue { elements.append(element()) }
    }

    // MARK: Hot path

    subscript(index: Index) -> Element {
        @inline(__always) _read { yield elements[index.rawValue] }
        @inline(__always) _modify { yield &elements[index.rawValue] }
    }
}

extension TypedArray: Sendable where Element: Sendable & ~Copyable {}
