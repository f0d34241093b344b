/// The name of a user. It is bytes: as `String`s, two names that look the same would be one.
package struct UserName: Comparable, Sendable, CustomStringConvertible {
    package let bytes: [UInt8]

    /// Who a connection is until it logs in as somebody else.
    package static let standard = UserName(Array("default".utf8))

    package static let byteLimit = 256

    package init(_ bytes: [UInt8]) { self.bytes = bytes }

    package static func < (left: Self, right: Self) -> Bool {
        left.bytes.lexicographicallyPrecedes(right.bytes)
    }

    package var description: String { String(decoding: bytes, as: UTF8.self) }
}
