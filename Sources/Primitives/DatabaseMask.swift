/// A set of databases. In the log it is a `UInt32` with a bit for each raw value, or no bytes when it is empty.
package struct DatabaseMask: Equatable, Sendable {
    package private(set) var bits: UInt32 = 0

    package init(bits: UInt32 = 0) { self.bits = bits }

    package init?(decoding bytes: Span<UInt8>) {
        if bytes.isEmpty { return }
        guard bytes.count == 4 else { return nil }
        bits = bytes.littleEndian(UInt32.self, at: 0)
    }

    package func encode() -> [UInt8] {
        var bytes: [UInt8] = []
        if bits != 0 { bytes.append(littleEndian: bits) }
        return bytes
    }

    package var isEmpty: Bool { bits == 0 }

    package func contains(_ database: DatabaseID) -> Bool { bits >> database.rawValue & 1 != 0 }

    package mutating func insert(_ database: DatabaseID) { bits |= 1 << database.rawValue }

    package mutating func remove(_ database: DatabaseID) { bits &= ~(1 << database.rawValue) }

    package mutating func formIntersection(_ other: DatabaseMask) { bits &= other.bits }
}
