import Expectations
import Primitives
import Testing

@testable import Topology

@Suite("Users in the directory") struct UserTests {
    private static let name = UserName(Array("app".utf8))

    private func metadata() -> ClusterMetadata {
        var state = ClusterMetadata()
        let initialMembers = [1, 2].map { Member(replica: ReplicaID($0), node: NodeID($0)) }
        _ = state.apply(
            .createCluster(
                ClusterBootstrap(
                    clusterID: ClusterID(1), name: "c", hashSecret: 1, replicationFactor: 2,
                    initialMembers: initialMembers)))
        for initialMember in initialMembers {
            let address = Address(host: "h", port: UInt16(initialMember.node.rawValue))
            _ = state.apply(
                .registerNode(
                    initialMember.node,
                    AdvertisedAddresses(
                        peer: address, cluster: address, plain: address, admin: address)))
        }
        return state
    }

    private func change(
        by node: UInt64, number: UInt64, from state: ClusterMetadata, to rules: [UInt8]?
    ) -> MetadataCommand {
        .changeUsers(
            UserChange(
                node: NodeID(node), mark: ParameterChangeMark(process: 1, number: number),
                edits: [UserChange.Edit(Self.name, from: state.users[Self.name], to: rules)]))
    }

    @Test(
        "of two changes from the same state one is made, and the other once it is worked out again")
    func twoAtATime() {
        let start = metadata()
        var state = start
        expect(state.apply(change(by: 1, number: 1, from: start, to: [1])), equals: .applied)
        expect(state.apply(change(by: 2, number: 1, from: start, to: [2])), equals: .unchanged)
        expect(state.apply(change(by: 2, number: 1, from: state, to: [1, 2])), equals: .applied)
        expect(
            state.apply(change(by: 2, number: 1, from: state, to: [1, 2, 2])), equals: .unchanged)
        expect(state.users[Self.name]?.rules, equals: [1, 2])
    }

    @Test("a user that is removed and made again is another one") func madeAgain() {
        var state = metadata()
        var epochs: [UInt64?] = []
        for (number, rules) in [[1], [2], nil, [2]].enumerated() as EnumeratedSequence<[[UInt8]?]> {
            _ = state.apply(
                change(by: 1, number: UInt64(number + 1), from: state, to: rules).encode())
            epochs.append(state.users[Self.name]?.createdEpoch)
        }
        expect(epochs[0] == epochs[1] && epochs[2] == nil && epochs[3] ?? 0 > epochs[0] ?? .max)
    }

    @Test("only a directory with users has format 7, and it is read back") func format() throws {
        var state = metadata()
        expect(state.encode()[0], below: 7)
        _ = state.apply(change(by: 1, number: 1, from: state, to: [9]))
        expect(state.encode()[0] == 7 && state.formatFeatureVersion == FeatureVersion.users)
        try expect(ClusterMetadata(decoding: state.encode()), equals: state)
    }

    @Test("more than the limit is refused, and changes nothing") func limit() {
        var state = metadata()
        let before = state
        let outcome = state.apply(
            change(by: 1, number: 1, from: state, to: [UInt8](repeating: 1, count: 4 << 20)))
        expect(
            outcome == .refused("there may be 10000 users, with 4 MB of rules in all")
                && state == before)
    }
}
