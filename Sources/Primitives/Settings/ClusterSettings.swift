/// The cluster that a node bootstraps or joins.
package struct ClusterSettings: Equatable, Sendable {
    package var name: String
    package var seeds: [Address]
    package var isStandalone: Bool
    package var isBootstrapManual: Bool
    package var shardCount: Int
    package var growth: GrowthSettings
    package var replicationFactor: Int
    package var plainDatabaseZero: DatabaseID

    package init(name: String, seeds: [Address]) {
        self = NodeSettings.standard.cluster
        self.name = name
        self.seeds = seeds
    }

    init(_ table: inout SettingsTable) {
        name = table.declare(
            "cluster.name", .text(lengths: 1...64), default: "martlet",
            "Cluster name. A node joins only a cluster with the same name.")
        seeds = table.declare(
            "cluster.seeds", .addresses, default: [],
            """
            Peer addresses of the initial members. Bootstrap requires all of them, with identical lists; later \
            a new node joins through any one. Empty bootstraps a single-node cluster. Three tolerate one \
            failure.
            """)
        isStandalone = table.declare(
            "cluster.standalone", .flag, default: false,
            """
            Bootstrap a single-node cluster. The packaged service waits for this or for seeds; `martlet serve` \
            alone does not. Ignored after bootstrap.
            """)
        let bootstrap = table.declare(
            "cluster.bootstrap", .choice(["alone", "auto", "manual"]), default: "alone",
            """
            When empty nodes bootstrap a cluster without `martlet cluster init`. "alone": only a node without seeds \
            does, so seeds that have lost their data never form a new cluster. "auto": also seeds, once all are up. \
            "manual": never. Joining is always automatic.
            """)
        isBootstrapManual = bootstrap == "manual" || (bootstrap == "alone" && !seeds.isEmpty)
        shardCount = table.declare(
            "cluster.shards", .integer(1...1024), default: 16,
            "Initial number of shards. Ignored after bootstrap.")
        growth = GrowthSettings(&table)
        replicationFactor = table.declare(
            "cluster.replicas", .integer(1...7), default: 3, after: "cluster.split-requests",
            """
            Replication factor. With fewer initial members, replicas are added as nodes join. Fixed at \
            bootstrap.
            """)
        let layout = table.declare(
            "plain.database0", .choice(["whole", "sharded"]), default: "whole",
            """
            Layout of database 0 on the standalone port. "whole": on one shard, so commands may combine any \
            keys. "sharded": the cluster port's keyspace; cross-slot MGET, MSET, DEL, UNLINK, EXISTS and TOUCH \
            are not atomic, and other commands need a common {tag}. Fixed at bootstrap, when all seeds must \
            agree.
            """)
        plainDatabaseZero = layout == "sharded" ? .sharded : .whole(0)
    }
}
