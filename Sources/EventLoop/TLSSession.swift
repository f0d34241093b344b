import CCrypto
import Glibc
import Primitives

/// One end of a TLS connection: bytes in, bytes out. Confined to one thread.
///
/// Safe: OpenSSL has this object's address only as long as it lives, and that of the input only during a call.
@safe package final class TLSSession {
    /// What must be sent to the other end, also after a failure. The owner takes it away.
    package var output: [UInt8] = []
    /// Whether the handshake is over.
    package private(set) var isEstablished = false
    /// Whether the other end has said that nothing more comes.
    package private(set) var isAtEnd = false

    private let ssl: OpaquePointer
    /// What OpenSSL has not read yet of the bytes of the present call.
    private var input = unsafe UnsafeRawBufferPointer(start: nil, count: 0)
    private var maySend = true
    /// Of a client; see ``TLSClient/optionPrefix``.
    private var optionPrefix: String?

    /// The most plain bytes of a record.
    private static let recordByteCount = 16 << 10

    package convenience init(accepting context: TLSContext) {
        self.init(context)
        unsafe SSL_set_accept_state(ssl)
    }

    /// The first ``receive(_:into:)``, of no bytes, begins the handshake.
    package convenience init(connecting client: TLSClient, to host: String) {
        self.init(client.context)
        optionPrefix = client.optionPrefix
        unsafe SSL_set_connect_state(ssl)
        let name = client.serverName ?? host
        // It takes numeric addresses too.
        unsafe SSL_set1_host(ssl, name)
        guard SocketAddress(Address(host: name, port: 0)) == nil else { return }
        _ = unsafe name.withCString {
            unsafe SSL_ctrl(
                ssl, SSL_CTRL_SET_TLSEXT_HOSTNAME, Int(TLSEXT_NAMETYPE_host_name),
                UnsafeMutableRawPointer(mutating: $0))
        }
    }

    private init(_ context: TLSContext) {
        guard let made = unsafe SSL_new(context.raw), let pipe = unsafe BIO_new(Self.pipe) else {
            preconditionFailure("no memory for a TLS connection")
        }
        unsafe ssl = made
        unsafe BIO_set_data(pipe, Unmanaged.passUnretained(self).toOpaque())
        unsafe BIO_set_init(pipe, 1)
        unsafe SSL_set_bio(ssl, pipe, pipe)
    }

    deinit { unsafe SSL_free(ssl) }

    // MARK: Hot path

    /// Takes all of what has come.
    ///
    /// - Parameters:
    ///   - bytes: Any part of what the other end sends.
    ///   - plain: Gets what the whole records hold; also those before a failure.
    /// - Throws: Why the connection must be closed once ``output`` is sent.
    package func receive(_ bytes: Span<UInt8>, into plain: inout [UInt8]) throws(TLSFailure) {
        guard !isAtEnd else { return }
        forgetErrors()
        let status = unsafe bytes.withUnsafeBytes { bytes in
            unsafe input = bytes
            defer { unsafe input = UnsafeRawBufferPointer(start: nil, count: 0) }
            return read(into: &plain)
        }
        if !isEstablished { isEstablished = unsafe SSL_is_init_finished(ssl) == 1 }
        guard status <= 0 else { return }
        switch unsafe SSL_get_error(ssl, status) {
        case SSL_ERROR_WANT_READ: break
        case SSL_ERROR_ZERO_RETURN: isAtEnd = true
        default: throw failure()
        }
    }

    /// OpenSSL reads no further than to the end of a record, so none is left once it has read all input.
    private func read(into plain: inout [UInt8]) -> Int32 {
        var status: Int32 = 0
        repeat {
            plain.append(addingCapacity: Self.recordByteCount) { room in
                unsafe room.withUnsafeMutableBufferPointer { room, count in
                    status = unsafe SSL_read(ssl, room.baseAddress, Int32(Self.recordByteCount))
                    count = Int(max(0, status))
                }
            }
        } while unsafe status > 0 && !input.isEmpty
        return status
    }

    /// Adds records with all of `bytes`, which are not empty, to ``output``.
    package func send(_ bytes: Span<UInt8>) throws(TLSFailure) {
        guard maySend else { throw TLSFailure("the connection has ended") }
        forgetErrors()
        let status = unsafe bytes.withUnsafeBytes {
            unsafe SSL_write(ssl, $0.baseAddress, Int32($0.count))
        }
        guard status == bytes.count else { throw failure() }
    }

    /// The errors are those of the thread. To look costs less than to clear.
    private func forgetErrors() {
        if ERR_peek_error() != 0 { ERR_clear_error() }
    }

    // MARK: End

    /// Adds the word to ``output`` that nothing more comes.
    package func finish() {
        guard isEstablished, maySend else { return }
        maySend = false
        unsafe SSL_shutdown(ssl)
    }

    private func failure() -> TLSFailure {
        (maySend, isAtEnd) = (false, true)
        let reason = TLSFailure.takeReason()
        let isServer = unsafe SSL_is_server(ssl) == 1
        let verdict = unsafe SSL_get_verify_result(ssl)
        if reason == "certificate verify failed" {
            let text = unsafe String(cString: X509_verify_cert_error_string(verdict))
            let hint =
                switch Int32(verdict) {
                case X509_V_ERR_HOSTNAME_MISMATCH, X509_V_ERR_IP_ADDRESS_MISMATCH:
                    self.hint("sni specifies the expected name")
                case X509_V_ERR_CERT_HAS_EXPIRED, X509_V_ERR_CERT_NOT_YET_VALID: ""
                default: self.hint("cacert specifies the CA certificate")
                }
            return TLSFailure("\(TLSFailure.refusedCertificate): \(text)\(hint)")
        }
        if let alert = reason.firstRange(of: " alert ") {
            let hint = reason.hasSuffix("certificate required") ? hint("cert names one") : ""
            return TLSFailure("it has ended the connection: \(reason[alert.upperBound...])\(hint)")
        }
        if !isServer, reason == "wrong version number" { return TLSFailure("it does not use TLS") }
        return TLSFailure(reason)
    }

    private func hint(_ option: String) -> String { optionPrefix.map { " (\($0)\(option))" } ?? "" }

    // MARK: What OpenSSL reads from and writes to

    /// OpenSSL's own pipes in memory copy each byte once more, and never shrink. Made once, and never changed.
    private nonisolated(unsafe) static let pipe: OpaquePointer? = {
        let method = unsafe BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "martlet")
        unsafe BIO_meth_set_read(method) { pipe, room, byteCount in
            unsafe TLSSession.of(pipe).take(upTo: Int(byteCount), into: room, by: pipe)
        }
        unsafe BIO_meth_set_write(method) { pipe, start, byteCount in
            let bytes = unsafe UnsafeRawBufferPointer(start: start, count: Int(byteCount))
            unsafe TLSSession.of(pipe).output.append(
                contentsOf: bytes.assumingMemoryBound(to: UInt8.self))
            return byteCount
        }
        unsafe BIO_meth_set_ctrl(method) { _, command, _, _ in command == BIO_CTRL_FLUSH ? 1 : 0 }
        return unsafe method
    }()

    private static func of(_ pipe: OpaquePointer?) -> TLSSession {
        unsafe Unmanaged<TLSSession>.fromOpaque(BIO_get_data(pipe)).takeUnretainedValue()
    }

    private func take(
        upTo byteCount: Int, into room: UnsafeMutablePointer<CChar>?, by pipe: OpaquePointer?
    ) -> Int32 {
        let again = BIO_FLAGS_READ | BIO_FLAGS_SHOULD_RETRY
        guard let room = unsafe room, let start = unsafe input.baseAddress, unsafe !input.isEmpty
        else {
            unsafe BIO_set_flags(pipe, again)
            return -1
        }
        unsafe BIO_clear_flags(pipe, again)
        let count = unsafe min(byteCount, input.count)
        unsafe memcpy(room, start, count)
        unsafe input = UnsafeRawBufferPointer(rebasing: input[count...])
        return Int32(count)
    }
}
