import ArgumentParser
import CommandLineSupport
import Primitives

/// How a command reaches an admin listener.
struct AdminOptions: ParsableArguments {
    @Option(help: ArgumentHelp("Address of a node's admin port.", valueName: "host:port"))
    var connect = "127.0.0.1:7080"

    @Option(
        help: ArgumentHelp(
            "File containing the password (default: the REDISCLI_AUTH variable). Root and the node's user need none on its machine.",
            valueName: "file"), completion: .file())
    var passwordFile: String?

    @Option(help: "ACL user name.")
    var user: String?

    @OptionGroup(title: "TLS") var tls: TLSOptions

    func client() throws -> AdminClient {
        guard let address = Address(connect) else {
            throw CommandFailure(.usage, "--connect \(connect): expected host:port")
        }
        let password = try ClusterAccessOptions.password(file: passwordFile)
        return AdminClient(address: address, tls: try tls.client(), user: user, password: password)
    }
}
