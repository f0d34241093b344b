import Expectations
import NodeProtocol
import Primitives
import Testing
import Topology

@testable import ControlPlane

@Suite("The queue of parameter changes") struct MetadataChangeQueueTests {
    private struct Rig {
        var metadata = ClusterMetadata()
        var queue: MetadataChangeQueue
        private var effects: [ControlPlaneEffect] = []

        /// Queues changes with the tickets 1 to 3, of which two fit.
        init() {
            let (node, address) = (NodeID(1), Address(host: "a", port: 1))
            let addresses = AdvertisedAddresses(
                peer: address, cluster: address, plain: address, admin: address)
            let bootstrap = ClusterBootstrap(
                clusterID: ClusterID(9), name: "demo", hashSecret: 1, replicationFactor: 1,
                initialMembers: [Member(replica: ReplicaID(1), node: node)])
            _ = metadata.apply(.createCluster(bootstrap))
            _ = metadata.apply(.registerNode(node, addresses))
            var settings = ControlPlaneSettings(
                cluster: ClusterSettings(name: "demo", seeds: []), labels: NodeLabels(),
                addresses: addresses)
            settings.maxParameterChangeCount = 2
            queue = MetadataChangeQueue(node: node, process: 7, settings: settings)
            for ticket in UInt64(1)...3 {
                _ = queue.add(
                    .parameters([ParameterValue("timeout", "\(ticket)")]), ticket: ticket, loop: 0,
                    in: metadata,
                    now: .zero, into: &effects)
            }
        }

        mutating func advance(to milliseconds: Int) -> MetadataCommand? {
            let now = Instant.zero.advanced(milliseconds: milliseconds)
            let command = queue.advance(in: metadata, now: now, into: &effects)
            if command != nil { queue.noteSubmitted(now: now) }
            queue.confirmPropagated(in: metadata, now: now, into: &effects) { _ in true }
            return command
        }

        /// The ticket and the first word of each reply.
        var replies: [String] {
            effects.compactMap { effect in
                switch effect {
                case .post(.parametersChanged(let ticket, _, _), _): "\(ticket) OK"
                case .post(.parametersRefused(let ticket, let text), _):
                    "\(ticket) \(text.prefix { $0 != " " })"
                default: nil
                }
            }
        }
    }

    @Test("the first change is repeated until it is applied, and only then the next is sent")
    func order() throws {
        var rig = Rig()
        let first = try require(rig.advance(to: 0))
        expectNil(rig.advance(to: 499))
        expect(rig.advance(to: 500), equals: first)
        _ = rig.metadata.apply(first)
        let second = try require(rig.advance(to: 501))
        expect(second != first)
        expect(rig.replies, equals: ["3 TRYAGAIN", "1 OK"])
    }

    @Test("a change that times out is uncertain only if it was sent") func timeout() {
        var rig = Rig()
        _ = rig.advance(to: 0)
        expectNil(rig.advance(to: 5000))
        expect(rig.replies, equals: ["3 TRYAGAIN", "1 UNCERTAIN", "2 CLUSTERDOWN"])
    }
}
