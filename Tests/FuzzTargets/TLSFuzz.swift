import CCrypto
import EventLoop
import Glibc
import Primitives

/// Input: choices, cuts, then what a stranger says; or changes of a client's records, and its texts.
enum TLSFuzz {
    static func run(_ input: inout FuzzInput) throws(Finding) {
        let choices = input.byte()
        var cuts = Cuts(seed: input.byte())
        let server = TLSSession(accepting: contexts.server)
        guard choices & 1 == 1 else {
            let plain = feed(input.rest(), to: server, cuts: &cuts)
            return try expect(
                plain.isEmpty && !server.isEstablished, "a stranger's bytes made a connection")
        }
        let client = TLSSession(connecting: contexts.client, to: "localhost")
        var nothing: [UInt8] = []
        try? client.receive(Span(), into: &nothing)
        _ = feed(take(from: client), to: server, cuts: &cuts)
        _ = feed(take(from: server), to: client, cuts: &cuts)
        try expect(client.isEstablished, "the handshake doesn't end, in pieces")
        // The texts follow the last message of the handshake at once.
        let changes = input.piece()
        var sent: [UInt8] = []
        while !input.isAtEnd, sent.count < 100_000 {
            let text = Array(
                repeatElement(input.piece(), count: choices & 2 == 0 ? 1 : 2000).joined().prefix(
                    40_000))
            if !text.isEmpty { try? client.send(text.span) }
            sent += text
        }
        client.finish()
        let stream = take(from: client)
        let altered = stream.altered(by: changes)
        let plain = feed(altered, to: server, cuts: &cuts)
        try expect(sent.starts(with: plain), "what was opened was never sent")
        try expect(
            altered != stream || plain == sent && server.isAtEnd, "what was sent doesn't arrive")
    }

    private static func take(from session: TLSSession) -> [UInt8] {
        defer { session.output = [] }
        return session.output
    }

    private static func feed(_ bytes: [UInt8], to session: TLSSession, cuts: inout Cuts) -> [UInt8]
    {
        var plain: [UInt8] = []
        for range in cuts.ranges(of: bytes.count) {
            try? session.receive(bytes.span.extracting(range), into: &plain)
        }
        return plain
    }

    private static let contexts: (server: TLSContext, client: TLSClient) = {
        var name = Array("/tmp/martlet-fuzz-XXXXXX".utf8CString)
        let file = unsafe fdopen(mkstemp(&name), "w")
        let path = String(decoding: name.dropLast().map { UInt8(bitPattern: $0) }, as: UTF8.self)
        defer { unsafe unlink(path) }
        unsafe writeCertificateAndKey(to: file)
        unsafe fclose(file)
        var settings = TLSSettings()
        (settings.certificatePath, settings.keyPath) = (path, path)
        guard let server = try? TLSContext(serving: settings),
            let client = try? TLSContext(trusting: nil, showing: nil, checksServer: false)
        else { preconditionFailure("the certificate that was just made can't be used") }
        return (server, TLSClient(client, serverName: nil))
    }()

    /// Of Ed25519, whose signatures all have the same length.
    private static func writeCertificateAndKey(to file: UnsafeMutablePointer<FILE>?) {
        let key = unsafe EVP_PKEY_new_raw_private_key(
            EVP_PKEY_ED25519, nil, [UInt8](repeating: 3, count: 32), 32)
        let certificate = unsafe X509_new()
        unsafe X509_gmtime_adj(X509_getm_notBefore(certificate), 0)
        unsafe X509_gmtime_adj(X509_getm_notAfter(certificate), 86400)
        unsafe X509_set_pubkey(certificate, key)
        unsafe X509_sign(certificate, key, nil)
        unsafe PEM_write_X509(file, certificate)
        unsafe PEM_write_PrivateKey(file, key, nil, nil, 0, nil, nil)
        unsafe X509_free(certificate)
        unsafe EVP_PKEY_free(key)
    }

    static var seeds: [[UInt8]] {
        let starts: [(choices: UInt8, changes: [UInt8])] = [
            (1, []), (3, []), (1, [0, 90, 1]), (3, [4, 7, 30]),
        ]
        return starts.enumerated().map { number, start in
            var bytes = [start.choices, UInt8(number)]
            for piece in [start.changes, Array("PING\r\n".utf8), Array("GET some key\r\n".utf8)] {
                bytes.append(piece: piece)
            }
            return bytes
        } + [[0, 1, 0x16, 3, 1, 0, 8, 1, 0, 0, 4, 3, 3, 0, 0], [0, 0, 0x16, 3, 3, 0xFF, 0xFF, 1]]
    }
}
