package import Client
package import Primitives

/// How to reach a Redis server that an import follows.
package struct SourceAccess: Sendable {
    package var address: Address
    package var server = ServerAccess()
    /// For sentinels that demand another password than the server's.
    package var sentinelPassword: String?
    /// Whether the URL ends in `/0`, as most do without meaning to exclude other databases.
    package let namesDatabase: Bool

    /// Reads `scheme://[[user]:password@]host[:port][/0]`; TLS is for the caller to add. No error shows the password.
    ///
    /// A single word before `@` is the password, as for redis-cli, or the user if `password` is given.
    package init(url: String, password: String? = nil) throws(BackupFailure) {
        var rest = url.drop { $0 != ":" }.dropFirst("://".count)
        if let at = rest.lastIndex(of: "@") {
            let parts = rest[..<at].split(
                separator: ":", maxSplits: 1, omittingEmptySubsequences: false)
            if parts.count == 2 || password != nil, !parts[0].isEmpty {
                server.user = Self.decode(parts[0])
            }
            server.password = parts.last.flatMap { $0.isEmpty ? nil : Self.decode($0) }
            rest = rest[rest.index(after: at)...]
        }
        if let password { server.password = password }
        if rest.hasSuffix("/") { rest.removeLast() }
        namesDatabase = rest.hasSuffix("/0")
        if namesDatabase { rest.removeLast(2) }
        guard !rest.contains("/"), !rest.contains("?") else {
            throw .refused(
                "import takes all databases and no options: leave out what follows the port")
        }
        guard let address = Address(String(rest)) ?? Address("\(rest):6379") else {
            throw .refused("the source must be given as redis://host:port")
        }
        self.address = address
    }

    /// Replaces each `%` and two hexadecimal digits by that byte.
    private static func decode(_ text: Substring) -> String {
        var (rest, bytes) = (text.utf8[...], [UInt8]())
        while let byte = rest.popFirst() {
            let digits = String(decoding: rest.prefix(2), as: UTF8.self)
            guard byte == UInt8(ascii: "%"), digits.count == 2, digits.allSatisfy(\.isHexDigit),
                let code = UInt8(digits, radix: 16)
            else {
                bytes.append(byte)
                continue
            }
            bytes.append(code)
            rest = rest.dropFirst(2)
        }
        return String(decoding: bytes, as: UTF8.self)
    }
}

/// A key of the server that is followed.
struct SourceKey: Hashable, Sendable {
    var database: UInt64
    var name: [UInt8]
}
