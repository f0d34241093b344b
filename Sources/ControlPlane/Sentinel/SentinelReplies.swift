import Commands
import Primitives
import RESP

/// Formats a ``SentinelView`` with the fields of Redis Sentinel 7.0. Link statistics have no counterpart here, and are constant.
struct SentinelReplies {
    private typealias Fields = [(String, String)]

    static let noSuchMaster = CommandError("ERR No such master with that name")

    let view: SentinelView
    let names: [String]

    func master(_ master: SentinelView.Instance, named name: String, into writer: inout ReplyWriter)
    {
        let more: Fields = [
            ("info-refresh", "0"), ("role-reported", "master"), ("role-reported-time", "0"),
            ("config-epoch", "\(view.epoch)"), ("num-slaves", "\(view.replicas.count)"),
            ("num-other-sentinels", "\(view.peers.count)"), ("quorum", "\(view.quorum)"),
            ("failover-timeout", "180000"), ("parallel-syncs", "1"),
        ]
        write(master, name: name, role: "master", more, into: &writer)
    }

    func replicas(into writer: inout ReplyWriter) {
        let more: Fields = [
            ("info-refresh", "0"), ("role-reported", "slave"), ("role-reported-time", "0"),
            ("master-link-down-time", "0"), ("master-link-status", "ok"),
            ("master-host", view.master?.address.host ?? "?"),
            ("master-port", "\(view.master?.address.port ?? 0)"),
            ("slave-priority", "100"), ("slave-repl-offset", "0"), ("replica-announced", "1"),
        ]
        writer.array(view.replicas.count)
        for replica in view.replicas {
            write(replica, name: replica.address.description, role: "slave", more, into: &writer)
        }
    }

    func sentinels(into writer: inout ReplyWriter) {
        let more: Fields = [
            ("last-hello-message", "0"), ("voted-leader", "?"), ("voted-leader-epoch", "0"),
        ]
        writer.array(view.peers.count)
        for peer in view.peers {
            write(peer, name: peer.node.clusterName, role: "sentinel", more, into: &writer)
        }
    }

    func quorum(into writer: inout ReplyWriter) {
        let count = 1 + view.peers.count { !$0.isDown }
        if view.hasQuorum {
            writer.simple(
                "OK \(count) usable Sentinels. Quorum and failover authorization can be reached")
        } else {
            writer.error("NOQUORUM \(count) usable Sentinels. The cluster metadata has no leader")
        }
    }

    func info(sections: [String], into writer: inout ReplyWriter) {
        let isAll =
            sections.isEmpty || sections.contains { ["all", "default", "everything"].contains($0) }
        var texts: [[String]] = []
        if isAll || sections.contains("server") {
            texts.append([
                "# Server", "redis_version:\(view.redisVersion)", "redis_mode:sentinel",
                "run_id:\(view.node.clusterName)",
            ])
        }
        if isAll || sections.contains("sentinel") {
            var lines = [
                "# Sentinel", "sentinel_masters:\(view.master == nil ? 0 : names.count)",
                "sentinel_tilt:0",
                "sentinel_tilt_since_seconds:-1", "sentinel_running_scripts:0",
                "sentinel_scripts_queue_length:0", "sentinel_simulate_failure_flags:0",
            ]
            for (number, name) in names.enumerated() {
                guard let master = view.master else { break }
                lines.append(
                    "master\(number):name=\(name),status=\(master.isDown ? "sdown" : "ok"),"
                        + "address=\(master.address.host):\(master.address.port),"
                        + "slaves=\(view.replicas.count),sentinels=\(view.peers.count + 1)")
            }
            texts.append(lines)
        }
        writer.bulk(
            texts.map { $0.joined(separator: "\r\n") + "\r\n" }.joined(separator: "\r\n"))
    }

    static func help(into writer: inout ReplyWriter) {
        let lines = [
            "SENTINEL <subcommand> [<master-name>]. Subcommands are:", "CKQUORUM <master-name>",
            "FAILOVER <master-name>", "GET-MASTER-ADDR-BY-NAME <master-name>",
            "MASTER <master-name>", "MASTERS", "MYID",
            "REPLICAS <master-name>", "SENTINELS <master-name>",
            "Use `martlet cluster` to manage the cluster.",
        ]
        writer.array(lines.count)
        for line in lines { writer.simple(line) }
    }

    private func write(
        _ instance: SentinelView.Instance, name: String, role: String, _ more: Fields,
        into writer: inout ReplyWriter
    ) {
        let common: Fields = [
            ("name", name), ("ip", instance.address.host), ("port", "\(instance.address.port)"),
            ("runid", instance.node.clusterName),
            ("flags", instance.isDown ? "s_down,\(role)" : role), ("link-pending-commands", "0"),
            ("link-refcount", "1"), ("last-ping-sent", "0"), ("last-ok-ping-reply", "0"),
            ("last-ping-reply", "0"), ("down-after-milliseconds", "\(view.downAfterMilliseconds)"),
        ]
        writer.map(common.count + more.count)
        for (field, value) in common + more {
            writer.bulk(field)
            writer.bulk(value)
        }
    }
}
