import Expectations
import Primitives
import Telemetry
import Testing
import Topology

@testable import ControlPlane

@Suite("A proxy's demand") struct ProxyDemandTests {
    @Test("follows the activity in a poll, where earlier releases don't look") func coding() throws
    {
        let demand = ProxyDemand(zone: "b", roundTrips: [7, 0])
        expect(demand.encoded, equals: [1, 0, 0, 0, 98, 2, 0, 0, 0, 7, 0, 0, 0, 0, 0, 0, 0])
        for sent in [demand, nil] {
            let body = ProxyRequest.poll(sentAt: .zero, ProxyActivity(), sent).frame.body
            var received: ProxyDemand??
            if case .poll(_, ProxyActivity()?, let found) = try ProxyRequest(
                decoding: body, password: nil)
            {
                received = .some(found)
            }
            expect(received, equals: .some(sent))
        }
    }

    @Test("comes from the only node at its address, or else from its zone") func origin() throws {
        let (proxy, metadata) = (NodeID(99), try ClusterRig().metadata(0))
        func origin(zone: String, host: String) -> NodeID? {
            ProxyDemand(zone: zone, roundTrips: []).origin(of: proxy, at: host, in: metadata)?.node
        }
        expect(origin(zone: "", host: "node1"), equals: ClusterRig.nodeID(1))
        expect(origin(zone: "b", host: "node1"), equals: proxy, "the address may be translated")
        expect(origin(zone: "b", host: "elsewhere"), equals: proxy)
        expect(origin(zone: "", host: "elsewhere"), equals: nil)
    }
}
