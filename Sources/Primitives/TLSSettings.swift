/// How a node speaks TLS with its clients. The names are those of Redis's `tls-…` options.
package struct TLSSettings: Equatable, Sendable {
    package enum Mode: String, CaseIterable, Sendable {
        case off
        case allowed
        case required
    }

    package var modeName = Mode.off.rawValue
    package var certificatePath: String?
    package var keyPath: String?
    package var keyPassword: String?
    package var authorityPath: String?
    package var authorityFolder: String?
    /// One of ``clientCheckNames``.
    package var clientCheckName = "auto"
    /// Versions with blanks between them; `nil`: TLS 1.2 and 1.3.
    package var protocols: String?
    /// In OpenSSL's syntax, up to TLS 1.2 and for TLS 1.3; `nil`: the system's.
    package var ciphers: String?
    package var cipherSuites: String?
    package var prefersServerCiphers = false

    package static let clientCheckNames = ["auto", "yes", "optional", "no"]

    package init() {}

    package var mode: Mode { Mode(rawValue: modeName) ?? .off }

    package var hasAuthority: Bool { authorityPath != nil || authorityFolder != nil }

    /// Whether clients must show a certificate: `yes`, `optional` or `no`.
    package var clientCheck: String {
        clientCheckName == "auto" ? hasAuthority ? "yes" : "no" : clientCheckName
    }

    /// The value of a parameter of `CONFIG`, without secrets; `nil` for other parameters.
    package func value(ofParameter name: String) -> String? {
        switch name {
        case "tls-mode": modeName
        case "tls-auth-clients": clientCheck
        case "tls-prefer-server-ciphers": prefersServerCiphers ? "yes" : "no"
        case "tls-key-file-pass": ""
        default: Self.text(ofParameter: name).map { self[keyPath: $0] ?? "" }
        }
    }

    /// Takes over a checked value of `CONFIG SET`.
    package mutating func set(parameter name: String, to value: String) {
        if name == "tls-auth-clients" { clientCheckName = value }
        if name == "tls-prefer-server-ciphers" { prefersServerCiphers = value == "yes" }
        if let path = Self.text(ofParameter: name) {
            self[keyPath: path] = value.isEmpty ? nil : value
        }
    }

    private static func text(ofParameter name: String) -> WritableKeyPath<Self, String?>? {
        switch name {
        case "tls-cert-file": \.certificatePath
        case "tls-key-file": \.keyPath
        case "tls-key-file-pass": \.keyPassword
        case "tls-ca-cert-file": \.authorityPath
        case "tls-ca-cert-dir": \.authorityFolder
        case "tls-protocols": \.protocols
        case "tls-ciphers": \.ciphers
        case "tls-ciphersuites": \.cipherSuites
        default: nil
        }
    }
}
