/// An array that stores its first element inline, for per-request lists that usually have one element.
package struct SmallArray<Element>: RandomAccessCollection, ExpressibleByArrayLiteral {
    private var head: Element?
    /// `nil` instead of empty, because even the shared empty array is reference counted.
    private var tail: [Element]?

    @inline(__always)
    package init() {}

    package init(_ elements: some Sequence<Element>) {
        for element in elements { append(element) }
    }

    package init(arrayLiteral elements: Element...) { self.init(elements) }

    package var startIndex: Int { 0 }
    package var endIndex: Int {
        @inline(__always) get { head == nil ? 0 : 1 &+ (tail?.count ?? 0) }
    }

    package subscript(index: Int) -> Element {
        @inline(__always) get {
            guard let element = index == 0 ? head : tail?[index - 1] else {
                preconditionFailure("index out of range")
            }
            return element
        }
    }

    package mutating func reserveCapacity(_ capacity: Int) {
        guard capacity > 1 else { return }
        if tail == nil { tail = [] }
        tail?.reserveCapacity(capacity - 1)
    }

    @inline(__always)
    package mutating func append(_ element: Element) {
        guard head != nil else { return head = element }
        if tail == nil { tail = [] }
        tail?.append(element)
    }
}
