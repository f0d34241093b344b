package import Primitives

extension ByteReader {
    /// Reads a count of type `Count`, then that many elements.
    package mutating func readList<Count: FixedWidthInteger & BitwiseCopyable, Element>(
        _ type: Count.Type, _ what: String,
        of element: (inout ByteReader) throws(DecodingFailure) -> Element
    ) throws(DecodingFailure) -> [Element] {
        // The count is untrusted, so no capacity is reserved.
        var elements: [Element] = []
        for _ in 0..<Int(clamping: try read(type, what)) { elements.append(try element(&self)) }
        return elements
    }
}
