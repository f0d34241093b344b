/// A setting's declaration. The file reader, the flags, `--help`, `cluster.example.toml` and
/// `docs/reference/configuration.md` are derived from it.
package struct Setting: Sendable {
    /// The syntax and range of a value.
    package enum Kind: Sendable {
        /// Letters, digits, `.`, `_` and `-`.
        case text(lengths: ClosedRange<Int>)
        /// One name, or a list of different ones.
        case names(lengths: ClosedRange<Int>, countLimit: Int)
        /// A text of its own, or `file:` and the path of a file that holds it.
        case secret(lengths: ClosedRange<Int>)
        case path
        case optionalPath
        case optionalText
        case integer(ClosedRange<Int>)
        /// A number of bytes, or a text with Redis's units (`"64mb"`).
        case byteCount(ClosedRange<Int>)
        /// The same, or `"auto"`.
        case optionalByteCount(ClosedRange<Int>)
        /// A text with `ms`, `s`, `m`, `h` or `d` (`"300ms"`).
        case milliseconds(ClosedRange<Int>)
        case flag
        case choice([String])
        /// See ``EvictionRules``.
        case databaseRules
        /// A numeric address to listen on, and a port.
        case listener
        /// The same, or `"off"`.
        case optionalListener
        case optionalAddress
        /// A name or a numeric address, without a port.
        case optionalHost
        case addresses
    }

    package let key: String
    package let kind: Kind
    /// The default, until the loader replaces it. Its type is the one that ``Typed`` pairs with the kind.
    package var value: (any Sendable)?
    package let summary: String
    /// What the documentation shows as the default where there is no value.
    package let absence: String?
    /// What `cluster.example.toml` shows, commented out, where there is no default value.
    package let example: String?

    /// A kind with the type of its values, so that the compiler checks a setting's default and storage.
    struct Typed<Value> {
        let kind: Kind

        private init(_ kind: Kind) { self.kind = kind }

        static func text(lengths: ClosedRange<Int>) -> Typed<String> {
            .init(.text(lengths: lengths))
        }
        static func names(lengths: ClosedRange<Int>, countLimit: Int) -> Typed<[String]> {
            .init(.names(lengths: lengths, countLimit: countLimit))
        }
        static func secret(lengths: ClosedRange<Int>) -> Typed<String?> {
            .init(.secret(lengths: lengths))
        }
        static var path: Typed<String> { .init(.path) }
        static var optionalPath: Typed<String?> { .init(.optionalPath) }
        static var optionalText: Typed<String?> { .init(.optionalText) }
        static func integer(_ range: ClosedRange<Int>) -> Typed<Int> { .init(.integer(range)) }
        static func byteCount(_ range: ClosedRange<Int>) -> Typed<Int> { .init(.byteCount(range)) }
        static func optionalByteCount(_ range: ClosedRange<Int>) -> Typed<Int?> {
            .init(.optionalByteCount(range))
        }
        static func milliseconds(_ range: ClosedRange<Int>) -> Typed<Int> {
            .init(.milliseconds(range))
        }
        static var flag: Typed<Bool> { .init(.flag) }
        static func choice(_ names: [String]) -> Typed<String> { .init(.choice(names)) }
        static var databaseRules: Typed<String> { .init(.databaseRules) }
        static var listener: Typed<Address> { .init(.listener) }
        static var optionalListener: Typed<Address?> { .init(.optionalListener) }
        static var optionalAddress: Typed<Address?> { .init(.optionalAddress) }
        static var optionalHost: Typed<String?> { .init(.optionalHost) }
        static var addresses: Typed<[Address]> { .init(.addresses) }
    }
}
