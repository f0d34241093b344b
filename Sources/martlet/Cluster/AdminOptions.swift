import ArgumentParser
import CommandLineSupport
import Primitives

/// How a command reaches an admin listener.
struct AdminOptions: ParsableArguments {
    @Option(help: ArgumentHelp("Address of a node's admin port.", valueName: "host:port"))
    var connect = "127.0.0.1:7080"

    @OptionGroup(title: "TLS") var tls: TLSOptions

    func client() throws -> AdminClient {
        guard let address = Address(connect) else {
            throw CommandFailure(.usage, "--connect \(connect): expected host:port")
        }
        return AdminClient(address: address, tls: try tls.client())
    }
}
