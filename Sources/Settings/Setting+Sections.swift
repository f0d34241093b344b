package import Primitives

extension Setting {
    /// A key without a section stands first, because TOML has no way back out of a section.
    private static let sections = [
        "", "node", "listen", "advertise", "plain", "cluster", "security", "tls", "sentinel",
        "limits", "raft", "journal", "proxy", "log",
    ]

    /// All settings with their defaults, in the order in which files and documentation show them.
    package static let all: [Setting] = {
        let declared = SettingsTable.declarations.map { (section: $0.section, setting: $0) }
        precondition(declared.allSatisfy { sections.contains($0.section) }, "unlisted section")
        return sections.flatMap { name in declared.filter { $0.section == name }.map(\.setting) }
    }()

    /// What each section is about.
    package static func summary(ofSection section: String) -> String {
        switch section {
        case "node": "Node identity and placement."
        case "listen": "Bind addresses: numeric IP and port."
        case "advertise":
            "Addresses announced to clients and peers, if they differ from the bind addresses (DNS, NAT, "
                + "containers, wildcards)."
        case "cluster": "The cluster to bootstrap or join. Use the same values on every node."
        case "plain": "The standalone port, for clients without cluster support."
        case "sentinel": "The Sentinel port (listen.sentinel). Use the same values on every node."
        case "security": "Authentication."
        case "tls":
            "Client TLS, on the regular ports. Reloaded on SIGHUP; see docs/security.md."
        case "limits":
            "Client and memory limits. Defaults match Redis where it has the same limit."
        case "raft":
            "Raft consensus. Safe to change one node at a time."
        case "journal": "The write-ahead log (WAL) and snapshots."
        case "proxy": "Sidecar proxies; see docs/proxy.md."
        case "log": "Logging."
        default: "Top-level settings."
        }
    }
}
