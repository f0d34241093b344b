import Settings

/// The addresses of a `bind` directive, without those that a wildcard covers.
struct BindAddresses {
    /// The address that the node advertises, and to which it confines its other ports. It must be available.
    let main: String
    let others: [(host: String, isOptional: Bool)]
    /// Whether `::` opens IPv4 interfaces that the directive doesn't name.
    let addsIPv4: Bool

    /// Returns `nil` if there is no address.
    init?(_ text: String) {
        let aliases = ["*": "0.0.0.0", "::*": "::", "localhost": "127.0.0.1"]
        var optionality: [String: Bool] = [:]
        for word in text.lowercased().split(separator: " ") {
            let name = String(word.trimmingPrefix("-"))
            let host = aliases[name] ?? name
            // Older stock files have ::1 without the dash, also on machines without IPv6.
            optionality[host] = (word.hasPrefix("-") || host == "::1") && optionality[host] ?? true
        }
        func rank(_ host: String) -> Int {
            if let place = ["::", "0.0.0.0"].firstIndex(of: host) { return place }
            return 2 + (optionality[host] == true ? 2 : 0) + (HostKind(host) == .loopback ? 1 : 0)
        }
        let hosts = optionality.keys.sorted { (rank($0), $0) < (rank($1), $1) }
        guard let main = hosts.first else { return nil }
        self.main = main
        others = hosts.dropFirst()
            .filter { main != "::" && (main != "0.0.0.0" || $0.utf8.contains(UInt8(ascii: ":"))) }
            .map { ($0, optionality[$0] == true) }
        addsIPv4 = main == "::" && optionality["0.0.0.0"] == nil
    }
}
