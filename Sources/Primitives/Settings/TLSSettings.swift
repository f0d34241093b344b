/// How a node speaks TLS with its clients. The names are those of Redis's `tls-…` options.
package struct TLSSettings: Equatable, Sendable {
    package enum Mode: String, CaseIterable, Sendable {
        case off
        case allowed
        case required
    }

    package var modeName: String
    package var certificatePath: Explicit<String?>
    package var keyPath: Explicit<String?>
    package var keyPassword: Explicit<String?>
    package var authorityPath: Explicit<String?>
    package var authorityDirectory: Explicit<String?>
    package var clientCheckName: String
    package var protocols: Explicit<String?>
    package var ciphers: Explicit<String?>
    package var cipherSuites: Explicit<String?>
    package var prefersServerCiphers: Bool

    package init() { self = NodeSettings.standard.tls }

    init(_ table: inout SettingsTable) {
        modeName = table.declare(
            "tls.mode", .choice(Mode.allCases.map(\.rawValue)), default: Mode.off.rawValue,
            """
            "allowed": accept TLS and plaintext. "required": new connections must use TLS, except metrics and \
            local admin connections.
            """)
        certificatePath = table.declare(
            "tls.cert-file", .optionalPath, default: nil, absence: "none",
            example: "\"/etc/martlet/node.crt\"",
            """
            Certificate chain (PEM), leaf first. Must cover advertise.host and the names that clients use. TLS \
            files are reloaded on change.
            """)
        keyPath = table.declare(
            "tls.key-file", .optionalPath, default: nil, absence: "none",
            example: "\"/etc/martlet/node.key\"",
            "Private key (PEM).")
        keyPassword = table.declare(
            "tls.key-file-pass", .secret(lengths: 1...1023), default: nil, absence: "none",
            example: "\"file:/etc/martlet/key-password\"",
            "Passphrase of an encrypted private key.")
        authorityPath = table.declare(
            "tls.ca-cert-file", .optionalPath, default: nil, absence: "none",
            example: "\"/etc/martlet/ca.crt\"",
            "CA bundle (PEM) for verifying client certificates.")
        authorityDirectory = table.declare(
            "tls.ca-cert-dir", .optionalPath, default: nil, absence: "none",
            example: "\"/etc/martlet/ca\"",
            "CA directory, prepared with `openssl rehash`.")
        clientCheckName = table.declare(
            "tls.auth-clients", .choice(["auto", "yes", "optional", "no"]), default: "auto",
            """
            Require client certificates (mutual TLS). "auto": yes if a CA is configured. "optional": verify one \
            if presented.
            """)
        protocols = table.declare(
            "tls.protocols", .optionalText, default: nil, absence: "TLSv1.2 TLSv1.3",
            example: "\"TLSv1.3\"",
            "Allowed TLS versions.")
        ciphers = table.declare(
            "tls.ciphers", .optionalText, default: nil, absence: "OpenSSL's default",
            example: "\"DEFAULT:!MEDIUM\"",
            "Cipher list up to TLS 1.2, in `openssl ciphers` format.")
        cipherSuites = table.declare(
            "tls.ciphersuites", .optionalText, default: nil, absence: "OpenSSL's default",
            example: "\"TLS_AES_256_GCM_SHA384\"", "TLS 1.3 cipher suites, colon-separated.")
        prefersServerCiphers = table.declare(
            "tls.prefer-server-ciphers", .flag, default: false,
            "Prefer the node's cipher order to the client's.")
    }

    package var mode: Mode { Mode(rawValue: modeName) ?? .off }

    package var hasAuthority: Bool { authorityPath != nil || authorityDirectory != nil }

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
        case "tls-ca-cert-dir": \.authorityDirectory
        case "tls-protocols": \.protocols
        case "tls-ciphers": \.ciphers
        case "tls-ciphersuites": \.cipherSuites
        default: nil
        }
    }
}
