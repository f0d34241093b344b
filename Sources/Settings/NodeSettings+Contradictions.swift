import Primitives

extension NodeSettings {
    /// Settings that contradict each other, though each value is allowed by itself.
    func contradictions(
        isProxy: Bool, redis: RedisSettings, origin: (String) -> SettingOrigin
    ) -> [SettingProblem] {
        var problems: [SettingProblem] = []
        func refuse(_ key: String, place: String, found: String, expected: String) {
            problems.append(
                SettingProblem(
                    location: origin(key).location(of: key + place), found: found,
                    expected: expected))
        }
        checkProxySecret(refuse)
        if UInt32(String(unixSocketModeDigits), radix: 8) == nil {
            refuse(
                "listen.unix-mode", place: "", found: "\(unixSocketModeDigits)",
                expected: "octal digits, such as 770")
        }
        if isProxy {
            checkAsProxy(origin: origin, refuse)
            checkTLS(refuse)
            return problems
        }
        checkCluster(refuse)
        checkListeners(refuse)
        if case .open(let location) = redis.defaultUser, password != nil {
            problems.append(
                SettingProblem(
                    location: location,
                    found: "nopass for the default user, which would disable its password",
                    expected: "either nopass or a password"))
        }
        if redis.defaultUser != .protected || unlocksDefaultUser {
            var otherHosts: [String] = []
            if case .directive = origin("listen.plain") {
                otherHosts = redis.otherHosts.map(\.host)
            }
            checkOpenAccess(otherPlainHosts: otherHosts, refuse)
        }
        checkTiming(refuse)
        checkTLS(refuse)
        return problems
    }

    typealias Refusal = (
        _ key: String, _ place: String, _ found: String, _ expected: String
    ) -> Void

    private func checkCluster(_ refuse: Refusal) {
        if !cluster.seeds.isEmpty, secret == nil {
            refuse(
                "cluster.secret", "", "no value",
                "the secret that all nodes share, since cluster.seeds names some")
        }
        if !cluster.seeds.isEmpty, cluster.isStandalone {
            refuse(
                "cluster.standalone", "", "true, though cluster.seeds names others",
                "one of the two settings")
        }
        for (index, seed) in cluster.seeds.enumerated() {
            if HostKind(seed.host) == .wildcard {
                refuse(
                    "cluster.seeds", "[\(index)]", "the wildcard address \(seed)",
                    "an address at which other nodes reach it")
            }
            if cluster.seeds[..<index].contains(seed) {
                refuse("cluster.seeds", "[\(index)]", "\(seed) again", "each seed once")
            }
        }
    }

    private func checkListeners(_ refuse: Refusal) {
        var listeners: [(name: String, listen: Address, advertise: Address?)] = [
            ("cluster", clusterListen, clusterAdvertise), ("peer", peerListen, peerAdvertise),
            ("admin", adminListen, adminAdvertise),
        ]
        if let plainListen { listeners.append(("plain", plainListen, plainAdvertise)) }
        if let sentinelListen { listeners.append(("sentinel", sentinelListen, sentinelAdvertise)) }
        if let replicaListen { listeners.append(("replica", replicaListen, replicaAdvertise)) }
        for (index, listener) in listeners.enumerated() {
            for other in listeners[..<index] where collide(listener.listen, other.listen) {
                refuse(
                    "listen.\(listener.name)", "", "\(listener.listen)",
                    "another port than listen.\(other.name)'s")
            }
            if let address = listener.advertise, HostKind(address.host) == .wildcard {
                refuse(
                    "advertise.\(listener.name)", "",
                    "the wildcard address \(address)",
                    "the address at which others reach listen.\(listener.name)")
            }
        }
        let unnamed = listeners.filter {
            $0.advertise == nil && HostKind(advertised($0.listen).host) == .wildcard
        }
        if !unnamed.isEmpty {
            refuse(
                "advertise.host", "",
                advertisedHost.map { "the wildcard address \($0)" } ?? "no value",
                "the name or address at which others reach "
                    + unnamed.map { "listen.\($0.name)" }.joined(separator: ", "))
        }
        if let replicaAdvertise, let plainListen,
            replicaAdvertise == plainAdvertise ?? advertised(plainListen)
        {
            refuse(
                "advertise.replica", "", "\(replicaAdvertise)",
                "another address than the standalone port's")
        }
        if let metricsListen {
            for other in listeners where collide(metricsListen, other.listen) {
                refuse(
                    "listen.metrics", "", "\(metricsListen)",
                    "another port than listen.\(other.name)'s")
            }
        }
        checkLoopPorts(
            beside: listeners.map { ($0.name, $0.listen) }
                + (metricsListen.map { [("metrics", $0)] } ?? []), refuse)
    }

    /// Reports only the first open port: one choice settles all of them.
    private func checkOpenAccess(otherPlainHosts: [String], _ refuse: Refusal) {
        var listeners: [(String, Address?)] = [
            ("plain", plainListen), ("cluster", clusterListen), ("replica", replicaListen),
            ("admin", adminListen),
        ]
        if let port = plainListen?.port {
            for host in otherPlainHosts {
                listeners.append(("plain", Address(host: host, port: port)))
            }
        }
        for (name, address) in listeners {
            guard let address, HostKind(address.host) != .loopback, password == nil, !isInsecure
            else { continue }
            return refuse(
                "listen.\(name)", "", "\(address), not on loopback, without a password",
                """
                a loopback address or one of these:
                    martlet serve --requirepass PASSWORD    (or security.password, or MARTLET_SECURITY_PASSWORD)
                    martlet serve --insecure                (open to anyone; or MARTLET_SECURITY_INSECURE=true)
                """)
        }
    }

    private func checkLoopPorts(
        beside listeners: [(name: String, address: Address)], _ refuse: Refusal
    ) {
        func ports(behind port: Int) -> [Int] {
            portsOfLoops(behind: port, step: loopPortStep, loopCount: loopCount)
        }
        let (listened, told) = (Int(clusterListen.port), Int(clusterAdvertise?.port ?? 0))
        if let last = ports(behind: max(listened, told)).last, last > UInt16.max {
            return refuse(
                "listen.loop-step", "", "\(loopPortStep), which gives an event loop port \(last)",
                "ports up to 65535, counted from that of \(told > listened ? "advertise" : "listen").cluster"
            )
        }
        for port in ports(behind: listened) {
            let address = Address(host: clusterListen.host, port: UInt16(port))
            for other in listeners where collide(address, other.address) {
                refuse(
                    "listen.loop-step", "",
                    "\(loopPortStep), which gives an event loop port \(port)",
                    "another port than listen.\(other.name)'s")
            }
        }
    }

    private func checkTiming(_ refuse: Refusal) {
        if electionMilliseconds < 3 * heartbeatMilliseconds {
            refuse(
                "raft.election-timeout", "", durationText(electionMilliseconds),
                "at least three times raft.heartbeat (\(durationText(heartbeatMilliseconds)))")
        }
    }

    private func checkTLS(_ refuse: Refusal) {
        guard tls.mode != .off else { return }
        for (key, path) in [("tls.cert-file", tls.certificatePath), ("tls.key-file", tls.keyPath)]
        where path == nil {
            refuse(key, "", "no value", "a file, since tls.mode is \"\(tls.modeName)\"")
        }
    }

    func collide(_ left: Address, _ right: Address) -> Bool {
        guard left.port == right.port, left.port != 0 else { return false }
        return left.host == right.host || HostKind(left.host) == .wildcard
            || HostKind(right.host) == .wildcard
    }
}
