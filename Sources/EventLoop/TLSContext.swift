import CCrypto
import Glibc
package import Primitives

/// Certificates and options for one end of TLS connections. A connection keeps the one that it began with.
///
/// Sendable and safe: nothing changes after `init`, and OpenSSL lets threads share an `SSL_CTX`.
@safe package final class TLSContext: Equatable, @unchecked Sendable {
    let raw: OpaquePointer
    /// Of each certificate in its own chain, the leaf first.
    package private(set) var validities: [Validity] = []
    /// The earliest end in the chain, not counting issuers that had expired when it was loaded.
    package private(set) var expiry: Int64?

    /// In seconds since 1970.
    package typealias Validity = (start: Int64, end: Int64)

    /// That of a server. Errors name the settings.
    package convenience init(serving settings: TLSSettings) throws(TLSFailure) {
        unsafe try self.init(TLS_server_method())
        guard let certificate = settings.certificatePath, let key = settings.keyPath else {
            throw TLSFailure("TLS needs tls.cert-file and tls.key-file")
        }
        try use(
            certificate: File("tls.cert-file", certificate), key: File("tls.key-file", key),
            password: settings.keyPassword)
        if let path = settings.authorityPath { try trust(File("tls.ca-cert-file", path)) }
        if let path = settings.authorityDirectory {
            try trust(directory: File("tls.ca-cert-dir", path))
        }
        try askClients(settings)
        try allow(protocols: settings.protocols)
        try allowCiphers(settings)
        // To resume a session would save a fifth of a handshake (docs/decisions/0054).
        unsafe SSL_CTX_set_num_tickets(raw, 0)
        unsafe SSL_CTX_set_options(raw, martlet_no_tickets)
        unsafe SSL_CTX_ctrl(raw, SSL_CTRL_SET_SESS_CACHE_MODE, Int(SSL_SESS_CACHE_OFF), nil)
    }

    /// That of a client.
    ///
    /// - Parameters:
    ///   - authority: Who has signed the servers' certificates; `nil`: one that the system trusts.
    ///   - own: What is shown to a server that asks for it.
    ///   - checksServer: Whether a server must have a valid certificate.
    /// - Throws: What is wrong with a file.
    package convenience init(
        trusting authority: File?, showing own: (certificate: File, key: File)?, checksServer: Bool
    ) throws(TLSFailure) {
        unsafe try self.init(TLS_client_method())
        if let own { try use(certificate: own.certificate, key: own.key, password: nil) }
        if let authority {
            try trust(authority)
        } else if checksServer {
            unsafe SSL_CTX_set_default_verify_paths(raw)
        }
        unsafe SSL_CTX_set_verify(raw, checksServer ? SSL_VERIFY_PEER : SSL_VERIFY_NONE, nil)
        try allow(protocols: nil)
    }

    private init(_ method: OpaquePointer?) throws(TLSFailure) {
        ERR_clear_error()
        guard let made = unsafe SSL_CTX_new(method) else {
            throw TLSFailure("OpenSSL refuses TLS: \(TLSFailure.takeReason())")
        }
        unsafe raw = made
        unsafe SSL_CTX_set_options(raw, martlet_no_renegotiation)
        // An idle connection takes 16 KB with it, and 50 KB without.
        unsafe SSL_CTX_ctrl(raw, SSL_CTRL_MODE, Int(SSL_MODE_RELEASE_BUFFERS), nil)
    }

    deinit { unsafe SSL_CTX_free(raw) }

    package static func == (left: TLSContext, right: TLSContext) -> Bool { left === right }

    /// A file, and the setting or option that names it.
    package struct File: CustomStringConvertible {
        let path: String
        package let description: String

        package init(_ name: String, _ path: String) {
            self.path = path
            description = "\(name) \(path)"
        }

        fileprivate func text() throws(TLSFailure) -> String {
            do throws(SystemError) {
                return String(decoding: try FileSystem.read(path), as: UTF8.self)
            } catch {
                throw TLSFailure("\(self) can't be read: \(error.reason)")
            }
        }
    }

    // MARK: Own certificate

    private func use(certificate: File, key: File, password: String?) throws(TLSFailure) {
        let text = try certificate.text()
        guard unsafe SSL_CTX_use_certificate_chain_file(raw, certificate.path) == 1 else {
            throw Self.refusal(of: certificate, text)
        }
        let privateKey = unsafe try Self.read(key: key, password: password)
        defer { unsafe EVP_PKEY_free(privateKey) }
        // A key of another algorithm would be kept beside the certificate, and no handshake would work.
        guard unsafe X509_check_private_key(SSL_CTX_get0_certificate(raw), privateKey) == 1,
            unsafe SSL_CTX_use_PrivateKey(raw, privateKey) == 1
        else {
            ERR_clear_error()
            throw TLSFailure("\(key) is not the key of the first certificate in \(certificate)")
        }
        var next: OpaquePointer? = unsafe SSL_CTX_get0_certificate(raw)
        var count: Int32 = 0
        let now = SystemClock.now().wallMilliseconds / 1000
        while let one = unsafe next {
            let start = unsafe Self.seconds(X509_get0_notBefore(one))
            let end = unsafe Self.seconds(X509_get0_notAfter(one))
            validities.append((start, end))
            if count == 0 || end >= now { expiry = min(end, expiry ?? .max) }
            unsafe next = martlet_chain_certificate(raw, count)
            count += 1
        }
    }

    /// Whether its own certificate is for this name or numeric address.
    package func isFor(host: String) -> Bool {
        let own = unsafe SSL_CTX_get0_certificate(raw)
        defer { ERR_clear_error() }
        return unsafe X509_check_ip_asc(own, host, 0) == 1
            || X509_check_host(own, host, 0, 0, nil) == 1
    }

    private static func refusal(of file: File, _ text: String) -> TLSFailure {
        let reason = TLSFailure.takeReason()
        return TLSFailure(
            text.firstRange(of: "CERTIFICATE-----") == nil
                ? "\(file) has no certificate in PEM (-----BEGIN CERTIFICATE-----)"
                : "\(file) can't be used: \(reason)")
    }

    private static func read(key: File, password: String?) throws(TLSFailure) -> OpaquePointer {
        let text = try key.text()
        // Without a password, be it an empty one, OpenSSL would ask at the terminal.
        let found = unsafe text.withCString { start in
            unsafe (password ?? "").withCString { password in
                let source = unsafe BIO_new_mem_buf(start, Int32(clamping: text.utf8.count))
                defer { unsafe BIO_free(source) }
                return unsafe PEM_read_bio_PrivateKey(
                    source, nil, nil, UnsafeMutableRawPointer(mutating: password))
            }
        }
        if let found = unsafe found { return unsafe found }
        ERR_clear_error()
        // The byte-order mark is tried first, because `openssl -passout file:` makes it part of the password.
        if let password, password.hasPrefix("\u{FEFF}") {
            return unsafe try read(key: key, password: String(password.dropFirst()))
        }
        guard text.firstRange(of: "ENCRYPTED") != nil else {
            throw TLSFailure("\(key) has no whole private key in PEM (-----BEGIN PRIVATE KEY-----)")
        }
        throw TLSFailure(
            "\(key) is encrypted, and its password is \(password == nil ? "not given" : "another one")"
        )
    }

    private static func seconds(_ time: UnsafePointer<ASN1_TIME>?) -> Int64 {
        var parts = unsafe tm()
        return unsafe ASN1_TIME_to_tm(time, &parts) == 1 ? Int64(timegm(&parts)) : 0
    }

    // MARK: The other end's certificate

    private func trust(_ file: File) throws(TLSFailure) {
        let text = try file.text()
        guard unsafe SSL_CTX_load_verify_file(raw, file.path) == 1 else {
            throw Self.refusal(of: file, text)
        }
    }

    private func trust(directory: File) throws(TLSFailure) {
        do throws(SystemError) {
            _ = try FileSystem.names(in: directory.path)
        } catch {
            throw TLSFailure("\(directory) can't be read: \(error.reason)")
        }
        guard unsafe SSL_CTX_load_verify_dir(raw, directory.path) == 1 else {
            throw TLSFailure("\(directory) can't be used: \(TLSFailure.takeReason())")
        }
    }

    private func askClients(_ settings: TLSSettings) throws(TLSFailure) {
        guard settings.clientCheck != "no" else { return }
        guard settings.hasAuthority else {
            throw TLSFailure(
                "tls.auth-clients is \"\(settings.clientCheck)\", which needs tls.ca-cert-file or tls.ca-cert-dir"
            )
        }
        let demand = settings.clientCheck == "yes" ? SSL_VERIFY_FAIL_IF_NO_PEER_CERT : 0
        unsafe SSL_CTX_set_verify(raw, SSL_VERIFY_PEER | demand, nil)
    }

    // MARK: Versions and ciphers

    private func allow(protocols: String?) throws(TLSFailure) {
        let known = [
            ("tlsv1", TLS1_VERSION), ("tlsv1.1", TLS1_1_VERSION), ("tlsv1.2", TLS1_2_VERSION),
            ("tlsv1.3", TLS1_3_VERSION),
        ]
        let words = (protocols ?? "TLSv1.2 TLSv1.3").lowercased().split(separator: " ")
        let versions = known.filter { words.contains($0.0[...]) }.map(\.1)
        guard versions.count == words.count, let least = versions.first, let most = versions.last,
            most - least + 1 == versions.count
        else {
            throw TLSFailure(
                "tls.protocols is \"\(protocols ?? "")\"; expected versions without a gap, of TLSv1 TLSv1.1 "
                    + "TLSv1.2 TLSv1.3")
        }
        guard most >= TLS1_2_VERSION else {
            throw TLSFailure(
                "tls.protocols needs TLSv1.2 or TLSv1.3: OpenSSL serves nobody by older ones alone")
        }
        unsafe SSL_CTX_ctrl(raw, SSL_CTRL_SET_MIN_PROTO_VERSION, Int(least), nil)
        unsafe SSL_CTX_ctrl(raw, SSL_CTRL_SET_MAX_PROTO_VERSION, Int(most), nil)
    }

    private func allowCiphers(_ settings: TLSSettings) throws(TLSFailure) {
        if let ciphers = settings.ciphers, unsafe SSL_CTX_set_cipher_list(raw, ciphers) != 1 {
            throw TLSFailure("tls.ciphers is \"\(ciphers)\": \(TLSFailure.takeReason())")
        }
        if let suites = settings.cipherSuites, unsafe SSL_CTX_set_ciphersuites(raw, suites) != 1 {
            throw TLSFailure("tls.ciphersuites is \"\(suites)\": \(TLSFailure.takeReason())")
        }
        if settings.prefersServerCiphers {
            unsafe SSL_CTX_set_options(raw, martlet_server_ciphers_first)
        }
    }
}

/// How a client speaks TLS with servers.
package struct TLSClient: Sendable {
    package let context: TLSContext
    /// What the servers' certificates are for; `nil`: the host that is connected to.
    package let serverName: String?

    /// How the options begin that failures point to.
    let optionPrefix: String

    package init(_ context: TLSContext, serverName: String?, optionPrefix: String = "--") {
        (self.context, self.serverName, self.optionPrefix) = (context, serverName, optionPrefix)
    }
}

/// What a listener takes. A connection's first byte tells whether it speaks TLS.
package struct TLSOffer: Sendable {
    /// `nil`: no TLS.
    package let context: TLSContext?
    /// What a client without TLS is told before it is closed; `nil`: it is served.
    package let refusal: String?

    package init(_ context: TLSContext?, refusal: String? = nil) {
        self.context = context
        self.refusal = refusal
    }
}
