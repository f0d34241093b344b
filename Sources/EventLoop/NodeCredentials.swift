package import Primitives

/// What a node proves itself with, to other nodes and to clients. It may change while the node runs.
package struct NodeCredentials: Equatable, Sendable {
    /// It uses the first and takes all. None in a cluster that has no other node: then no other node can prove one.
    package var secrets: [[UInt8]] = []
    package var tls = TLSSettings()
    /// Made of ``tls``; `nil` while that is off.
    package var context: TLSContext?
    /// Why its files or settings have something else by now; empty when they haven't.
    package var problem = ""
    /// Settings in use that look like mistakes.
    package var warnings: [String] = []

    package init() {}

    /// What the clients' listeners take.
    package var offer: TLSOffer {
        TLSOffer(
            context,
            refusal: tls.mode == .required
                ? "-ERR this server takes only connections with TLS: use rediss://, or --tls\r\n"
                : nil)
    }
}
