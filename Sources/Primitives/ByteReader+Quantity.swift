/// The bound on sizes and counts from parameters and peers. No machine reaches it, and sums of such numbers can't overflow.
package let largestQuantity = 1 << 48

extension ByteReader {
    /// Reads a `UInt64` size or count that a peer reports, clamped to ``largestQuantity``.
    package mutating func readQuantity(_ what: String) throws(DecodingFailure) -> Int {
        min(Int(clamping: try read(UInt64.self, what)), largestQuantity)
    }
}
