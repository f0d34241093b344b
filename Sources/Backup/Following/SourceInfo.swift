import Primitives
import RESP

/// The fields of one `INFO` reply of a source server.
struct SourceInfo {
    private var fields: [Substring: Substring] = [:]

    init(_ reply: Reply) {
        for line in (reply.text ?? "").split(whereSeparator: \.isNewline) {
            let parts = line.split(separator: ":", maxSplits: 1)
            if parts.count == 2 { fields[parts[0]] = parts[1] }
        }
    }

    subscript(name: Substring) -> Substring? { fields[name] }

    /// The end of the replication stream.
    var place: ReplicationPlace? {
        guard let id = self["master_replid"],
            let offset = self["master_repl_offset"].flatMap({ Int64($0) })
        else { return nil }
        return ReplicationPlace(id: String(id), offset: offset)
    }

    /// The connected replicas that accept connections, from lines such as `slave0:ip=10.0.0.2,port=6379,state=online`.
    var replicas: [Address] {
        (0..<(self["connected_slaves"].flatMap { Int($0) } ?? 0)).compactMap { number in
            let parts = self["slave\(number)"]?.split(separator: ",") ?? []
            func value(_ prefix: String) -> Substring {
                parts.first { $0.hasPrefix(prefix) }?.dropFirst(prefix.count) ?? ""
            }
            return Address(host: value("ip="), port: value("port="))
        }
    }

    /// Whether a save has finished since `earlier`, which resets the server's write counter.
    func hasSaved(since earlier: SourceInfo) -> Bool {
        differs(from: earlier, in: ["rdb_last_save_time"])
    }

    /// Whether the counters prove that data has expired since `earlier`, and that no client has written.
    ///
    /// Replicas receive the same `DEL`, `UNLINK` or `HDEL` for an expiry as for a deletion, but only a deletion counts as a write.
    func showsOnlyExpiry(since earlier: SourceInfo) -> Bool {
        let writes: Substring = "rdb_changes_since_last_save"
        return self[writes] != nil && !differs(from: earlier, in: [writes])
            && !hasSaved(since: earlier)
            && differs(from: earlier, in: ["expired_keys", "expired_subkeys", "expired_fields"])
    }

    private func differs(from other: SourceInfo, in names: [Substring]) -> Bool {
        names.contains { self[$0] != other[$0] }
    }
}
