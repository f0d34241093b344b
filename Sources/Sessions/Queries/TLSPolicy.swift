import Primitives
import Topology

/// A `CONFIG SET` of TLS parameters that name no file, and so mean the same on every node and proxy.
package struct TLSPolicy: Sendable {
    private static let names = [
        "tls-auth-clients", "tls-protocols", "tls-ciphers", "tls-ciphersuites",
        "tls-prefer-server-ciphers",
    ]

    /// Never empty.
    package let values: [ParameterValue]

    /// Returns `nil` if any of the parameters is specific to one host.
    package init?(_ values: [ParameterValue]) {
        guard !values.isEmpty, values.allSatisfy({ Self.names.contains($0.name) }) else {
            return nil
        }
        self.values = values
    }

    package init(reading reader: inout ByteReader) throws(DecodingFailure) {
        var values: [ParameterValue] = []
        for _ in 0..<(try reader.read(UInt8.self, "parameter count")) {
            let name = try reader.readText("parameter")
            values.append(ParameterValue(name, try reader.readText("value")))
        }
        guard let policy = TLSPolicy(values) else {
            throw DecodingFailure(what: "TLS policy", offset: reader.offset)
        }
        self = policy
    }

    /// `UInt8` count, then each name and value with its size.
    package func encode(into bytes: inout [UInt8]) {
        bytes.append(UInt8(values.count))
        for value in values {
            bytes.append(sized: value.name)
            bytes.append(sized: value.value)
        }
    }
}
