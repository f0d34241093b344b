import Keyspace

extension Keyspace {
    /// Stores canonical text, and keeps the key's TTL.
    @inline(__always)
    package mutating func setDocument(
        _ text: Span<UInt8>, of key: Span<UInt8>, at place: inout Place
    ) {
        setBytes(
            text, .json, of: key, at: &place,
            deadline: place.isPresent ? place.deadline : Self.noDeadline)
    }
}
