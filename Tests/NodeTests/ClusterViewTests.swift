import Expectations
import Primitives
import Testing
import Topology

@testable import Node
@testable import Sessions

@Suite("What a loop knows of the cluster, alone") struct ClusterViewTests {
    private let group = GroupID(1)

    @Test("an older state of the directory changes nothing") func epochs() {
        var view = ClusterView(ComponentRig.settings())
        var state = ClusterMetadata()
        let empty = state
        for command in LoopRig.bootstrap(.whole(0)) + [LoopRig.shards] { _ = state.apply(command) }
        let areFollowed = [view.follow(state), view.follow(empty)]
        expect(areFollowed, equals: [true, false])
        expect(view.metadata.isFormed && view.id == ClusterID(9))
        expect(view.isReplicatedHere(group) && !view.isReplicatedHere(GroupID(8)))
    }

    @Test("the leader of the newest term counts") func leaders() {
        var view = ClusterView(ComponentRig.settings())
        let haveChanged = [
            view.learnLeader(NodeID(1), of: group, term: Term(4)),
            view.learnLeader(NodeID(2), of: group, term: Term(3)),
        ]
        expect(haveChanged, equals: [true, false])
        expect(view.leaders[group]?.leader, equals: NodeID(1))
        _ = view.learnLeader(nil, of: group, term: Term(5))
        expect(view.leaders[group]?.leader == nil && view.leaders[group]?.lastLeader == NodeID(1))
    }

    @Test("CLUSTER NODES marks those that don't answer, so that clients don't wait for them")
    func absence() throws {
        let rig = try ClusterRig()
        let client = rig.connect(0)
        func nodes() -> [Substring] {
            rig.run([["CLUSTER", "NODES"]], on: client).split(separator: "\n")
                .filter { $0.contains("@") }
        }
        expect(nodes().allSatisfy { $0.contains(" connected") && !$0.contains("fail") })
        rig.tell(0, .absentNodes([ClusterRig.nodeID(2)]))
        expect(nodes().map { $0.contains(" master,fail - 0 0 ") }, equals: [false, false, true])
        expect(nodes().map { $0.contains(" disconnected") }, equals: [false, false, true])
    }
}
