import Keyspace
import Primitives
import RESP

/// `INFO` in a script: only the fields on which all replicas agree. The text belongs to the feature version.
package enum ScriptInfo {
    package static let body: ReadBody = { keyspace, request, context, reply throws(CommandError) in
        let wanted = request.words.dropFirst().map {
            String(decoding: $0, as: UTF8.self).lowercased()
        }
        let wantsAll =
            wanted.isEmpty || wanted.contains { ["all", "default", "everything"].contains($0) }
        let isSharded = context.database.isSharded
        let isExact =
            context.featureVersion >= FeatureVersion.equalReplies
            && context.fault != .scriptInfoCountsHeap
        let expiringCount = isExact ? keyspace.expiringKeyCount : keyspace.deadlineCount
        let counts = "keys=\(keyspace.shownKeyCount),expires=\(expiringCount)"
        let sections: [(name: String, fields: [String])] = [
            (
                "Server",
                ["redis_version:7.0.15", "redis_mode:\(isSharded ? "cluster" : "standalone")"]
            ),
            ("Persistence", ["loading:0"]),
            ("Replication", ["role:master"]),
            ("Cluster", ["cluster_enabled:\(isSharded ? 1 : 0)"]),
            (
                "Keyspace",
                keyspace.shownKeyCount > 0 ? ["db\(context.database.number ?? 0):\(counts)"] : []
            ),
        ]
        let texts = sections.filter { wantsAll || wanted.contains($0.name.lowercased()) }.map {
            section in
            section.fields.reduce("# \(section.name)\r\n") { $0 + $1 + "\r\n" }
        }
        reply.bulk(texts.joined(separator: "\r\n"))
    }
}
