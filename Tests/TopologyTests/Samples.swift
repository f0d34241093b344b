import Primitives
import Topology

/// Made-up nodes and directories for tests.
enum Samples {
    static func addresses(_ number: Int) -> AdvertisedAddresses {
        let host = "10.0.0.\(number)"
        return AdvertisedAddresses(
            peer: Address(host: host, port: 17000), cluster: Address(host: host, port: 7000),
            plain: Address(host: host, port: 6379), admin: Address(host: host, port: 7080))
    }

    static func bootstrap(_ count: Int) -> ClusterBootstrap {
        ClusterBootstrap(
            clusterID: ClusterID(0xC1), name: "demo", hashSecret: 0x5EC2E7, replicationFactor: 3,
            initialMembers: (1...count).map {
                Member(replica: ReplicaID(UInt64($0)), node: NodeID(UInt64($0)))
            })
    }

    /// Metadata whose cluster has nodes 1…`count`, all initial members.
    static func registered(_ count: Int) -> ClusterMetadata {
        var metadata = ClusterMetadata()
        _ = metadata.apply(.createCluster(bootstrap(count)))
        for number in 1...count {
            _ = metadata.apply(.registerNode(NodeID(UInt64(number)), addresses(number)))
        }
        return metadata
    }

    /// The same with its first shards.
    static func formed(_ count: Int, shardCount: Int = 16, replicationFactor: Int = 3)
        -> ClusterMetadata
    {
        var metadata = registered(count)
        let plans = Placement.initialShards(
            on: metadata.nodes.keys, shardCount: shardCount, replicationFactor: replicationFactor)
        _ = metadata.apply(.createShards(plans))
        return metadata
    }
}

extension Samples {
    /// A change of a parameter, which node 1 asks for.
    static func setting(
        _ name: String, _ value: String, process: UInt64 = 9, number: UInt64, node: UInt64 = 1
    ) -> MetadataCommand {
        .setParameters(
            ParameterChange(
                node: NodeID(node), mark: ParameterChangeMark(process: process, number: number),
                values: [ParameterValue(name, value)]))
    }
}

func hexadecimal(_ bytes: [UInt8]) -> String {
    bytes.map { ($0 < 16 ? "0" : "") + String($0, radix: 16) }.joined()
}
