import ArgumentParser
import CommandLineSupport
import EventLoop

/// How a command speaks TLS with the cluster; the names are those of redis-cli.
struct TLSOptions: ParsableArguments {
    @Flag(help: "Connect with TLS. Implied by the other TLS options.")
    var tls = false

    @Option(
        help: ArgumentHelp(
            "CA bundle for verifying the server (default: the system trust store).",
            valueName: "file"),
        completion: .file())
    var cacert: String?

    @Option(
        help: ArgumentHelp("Client certificate.", valueName: "file"),
        completion: .file())
    var cert: String?

    @Option(
        help: ArgumentHelp("Private key of the client certificate.", valueName: "file"),
        completion: .file())
    var key: String?

    @Option(
        help: ArgumentHelp(
            "Server name for SNI and certificate verification.",
            valueName: "name"))
    var sni: String?

    @Flag(help: "Skip certificate verification (unsafe).")
    var insecure = false

    /// `nil` without TLS.
    func client() throws -> TLSClient? {
        guard tls || insecure || [cacert, cert, key, sni].contains(where: { $0 != nil }) else {
            return nil
        }
        return try TLSClient(
            options: "--", cacert: cacert, cert: cert, key: key, sni: sni, insecure: insecure)
    }
}

extension TLSClient {
    /// From options whose names begin with `prefix`.
    init(
        options prefix: String, cacert: String?, cert: String?, key: String?, sni: String?,
        insecure: Bool
    ) throws {
        guard key == nil || cert != nil else {
            throw CommandFailure(.usage, "\(prefix)key needs \(prefix)cert")
        }
        let own = cert.map { cert in
            (
                TLSContext.File(prefix + "cert", cert),
                TLSContext.File(
                    prefix + (key == nil ? "key is not given, and \(prefix)cert" : "key"),
                    key ?? cert)
            )
        }
        do {
            let context = try TLSContext(
                trusting: cacert.map { TLSContext.File(prefix + "cacert", $0) }, showing: own,
                checksServer: !insecure)
            self.init(context, serverName: sni, optionPrefix: prefix)
        } catch {
            throw CommandFailure(.usage, error.description)
        }
    }
}
