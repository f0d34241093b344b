import Expectations
import Primitives
import Testing
import Topology

@Suite("Founding") struct BootstrapTests {
    @Test("makes one cluster of the seeds, and others join it", arguments: [1, 2, 3, 5], [0, 2])
    func calm(seedCount: Int, extraCount: Int) throws {
        var world = BootstrapWorld(seedCount: seedCount, extraCount: extraCount, seed: 7)
        world.run(milliseconds: 5000)
        expect(world.violations.isEmpty)
        let memberships = try world.members.map { try require($0) }
        expect(world.clusters.count, equals: 1)
        expect(memberships.allSatisfy { $0.initialMembers == memberships[0].initialMembers })
        expect(memberships[0].initialMembers.count, equals: seedCount)
        let replicas = memberships.map(\.replica.rawValue).sorted()
        expect(replicas, equals: (1...UInt64(seedCount + extraCount)).map { $0 })
        for membership in memberships[..<seedCount] {
            expect(membership.initialMembers.contains { $0.replica == membership.replica })
        }
        expect(world.machines.allSatisfy { $0.joinedCount == 1 })
    }

    @Test("takes under a second once all seeds are up") func speed() {
        var world = BootstrapWorld(seedCount: 3, extraCount: 0, seed: 1, maxStartMilliseconds: 1)
        world.run(milliseconds: 1000)
        expect(world.members.allSatisfy { $0 != nil })
    }

    @Test("needs every seed of the list") func unanimity() {
        var world = BootstrapWorld(seedCount: 3, extraCount: 1, seed: 3)
        world.crash(2, downMilliseconds: 30_000)
        world.run(milliseconds: 25_000)
        expect(world.clusters.isEmpty)
        let expected =
            "no answer from machine2:17000, 1 of 3 seeds: bootstrap requires all of them. "
            + "If one is permanently lost, replace it in cluster.seeds on every node. "
            + "If it is running, check that its address has the port of listen.peer"
        expect(world.machines[0].problems, equals: [expected])
        world.run(milliseconds: 10_000)
        expect(world.clusters.count == 1 && world.members.allSatisfy { $0 != nil })
    }

    @Test("needs seeds that want the same database 0, and names both values") func databaseZero() {
        var world = BootstrapWorld(seedCount: 3, extraCount: 0, seed: 3)
        world.set(.sharded, at: 2)
        world.run(milliseconds: 10_000)
        expect(world.clusters.isEmpty)
        let ending = "and this node \"whole\": all initial members need the same value"
        expect(
            world.machines[0].problems,
            equals: ["machine2:17000 has plain.database0 = \"sharded\", " + ending])
        expect(world.machines[2].problems.first?.contains("this node \"sharded\""), equals: true)
        world.set(.whole(0), at: 2)
        world.crash(2, downMilliseconds: 100)
        world.run(milliseconds: 5000)
        expect(world.clusters.count == 1 && world.members.allSatisfy { $0 != nil })
    }

    @Test("takes in a node that wants another database 0 than the cluster has") func otherZero() {
        var world = BootstrapWorld(seedCount: 3, extraCount: 1, seed: 3)
        world.set(.sharded, at: 3)
        world.run(milliseconds: 10_000)
        expect(world.clusters.count == 1 && world.members.allSatisfy { $0 != nil })
    }

    @Test(
        "never makes two clusters of one list, whatever the network and the power do",
        arguments: 0..<80)
    func faults(seed: UInt64) {
        var world = BootstrapWorld(
            seedCount: 1 + Int(seed % 5), extraCount: Int(seed / 5 % 3), seed: seed)
        trouble(&world, canWipe: false)
        world.heal()
        world.run(milliseconds: 8000)
        expect(world.violations.isEmpty)
        expect(world.clusters.count, equals: 1)
        expect(world.members.allSatisfy { $0 != nil })
        expect(world.metadataStates.count, equals: 1)
    }

    @Test(
        "never makes two clusters when folders are emptied, and says how to go on",
        arguments: 0..<80)
    func replacedNodes(seed: UInt64) {
        var world = BootstrapWorld(
            seedCount: 1 + Int(seed % 5), extraCount: Int(seed / 5 % 3), seed: seed ^ 0xABCD)
        trouble(&world, canWipe: true)
        world.heal()
        world.run(milliseconds: 8000)
        let stuck = world.members.indices.filter { world.members[$0] == nil }
        if !stuck.isEmpty {
            // A promise that can't be kept any more. The log says what to do: do it.
            let problems = world.machines.flatMap(\.problems)
            expect(problems.contains { $0.contains("remove the data directories") })
            for index in stuck { world.wipe(index, downMilliseconds: 100) }
            world.run(milliseconds: 8000)
        }
        expect(world.violations.isEmpty)
        expect(world.clusters.count == 1 && world.members.allSatisfy { $0 != nil })
    }

    /// Ten seconds of loss, delay, partitions, crashes and, if told, emptied directories.
    private func trouble(_ world: inout BootstrapWorld, canWipe: Bool) {
        world.faults.lossPercent = world.random(below: 60)
        world.faults.duplicatePercent = world.random(below: 30)
        world.faults.maxDelayMilliseconds = [5, 50, 400, 1500][world.random(below: 4)]
        world.faults.maxWriteMilliseconds = [5, 300, 1000][world.random(below: 3)]
        for _ in 0..<40 {
            world.run(milliseconds: 250)
            let machine = world.random(below: world.machines.count)
            switch world.random(below: 10) {
            case 0, 1: world.crash(machine, downMilliseconds: world.random(below: 1500))
            case 2: world.partition()
            case 3: world.groupOfMachine[machine] = 0
            case 4 where canWipe && !world.isLastInitialMember(machine):
                world.wipe(machine, downMilliseconds: world.random(below: 1500))
            default: break
            }
        }
    }

    @Test("lets a seed with an emptied folder join what the others founded") func replaced() {
        var world = BootstrapWorld(seedCount: 3, extraCount: 0, seed: 11)
        world.run(milliseconds: 4000)
        let initialMembers = world.members[0]?.initialMembers
        world.wipe(1, downMilliseconds: 500)
        world.run(milliseconds: 4000)
        expect(world.members[1]?.replica, equals: ReplicaID(4))
        expect(world.members[1]?.initialMembers == initialMembers && world.clusters.count == 1)
    }

    @Test("keeps a promise when the list is taken away") func keptPromise() {
        var world = BootstrapWorld(seedCount: 2, extraCount: 0, seed: 5, maxStartMilliseconds: 1)
        world.faults.maxWriteMilliseconds = 0
        while world.machines[0].file.map({ !isPromised($0) }) ?? true {
            world.run(milliseconds: 10)
        }
        world.groupOfMachine[1] = 1
        world.list([], at: 0)
        world.crash(0, downMilliseconds: 0)
        world.run(milliseconds: 5000)
        expectNil(world.members[0])
        world.heal()
        world.run(milliseconds: 2000)
        expect(world.members[0]?.initialMembers.count == 2 && world.clusters.count == 1)
    }

    private func isPromised(_ file: [UInt8]) -> Bool {
        guard let identity = try? NodeIdentity(decoding: file, clusterName: "demo") else {
            return false
        }
        if case .promised = identity.phase { return true }
        return false
    }

    @Test("promises nothing while seeds list different nodes") func differentLists() {
        var world = BootstrapWorld(seedCount: 3, extraCount: 0, seed: 2)
        world.list(world.machines[0].seeds.filter { $0.host != "machine2" }, at: 0)
        world.run(milliseconds: 12_000)
        expect(world.clusters.isEmpty)
        expect(world.machines.allSatisfy { $0.file.map(isPromised) == false })
        expect(world.machines[0].problems.contains { $0.contains("sees other seeds") })
    }

    @Test("names the seed that waits for a server which isn't there") func mistypedSeed() {
        var world = BootstrapWorld(seedCount: 3, extraCount: 0, seed: 2)
        let addresses = world.machines.map(\.address)
        world.list([addresses[0], Address(host: "nowhere", port: 1), addresses[2]], at: 2)
        world.run(milliseconds: 12_000)
        expect(world.clusters.isEmpty)
        let problems = world.machines.map(\.problems)
        let text = "\(addresses[2]) is not contacting this node"
        expect(problems[1].contains { $0.hasPrefix(text) }, "\(problems)")
        expect(
            problems[0].contains { $0.hasPrefix("not all seeds find each other") }, "\(problems)")
        expect(world.machines[2].problems.contains { $0.contains("no answer from nowhere:1") })
    }

    @Test("refuses a folder that forgot its promise") func forgotten() throws {
        var world = BootstrapWorld(seedCount: 2, extraCount: 0, seed: 4)
        world.run(milliseconds: 4000)
        let node = try require(world.machines[0].bootstrap?.node)
        let settings = BootstrapSettings(
            cluster: ClusterSettings(name: "demo", seeds: world.machines[0].seeds),
            addresses: Samples.addresses(1))
        var bootstrap = Bootstrap(
            identity: NodeIdentity(node: node, clusterName: "demo"),
            settings: settings, seed: 1, now: .zero)
        var effects: [BootstrapEffect] = []
        bootstrap.start(process: 1, now: .zero, into: &effects)
        bootstrap.persisted(now: .zero, into: &effects)
        effects = []
        bootstrap.tick(now: .zero, into: &effects)
        guard case .send(.question(let question), _) = effects.first else {
            Issue.record("no question in \(effects)")
            return
        }
        let membership = try require(world.members[1])
        let answer = BootstrapMessage.Answer(
            nonce: question.nonce, sender: NodeID(99), name: "demo", seen: nil, promise: nil,
            clusterID: membership.clusterID, initialMembers: membership.initialMembers, replica: nil
        )
        effects = []
        bootstrap.receive(
            .answer(answer), from: world.machines[1].address, metadata: ClusterMetadata(),
            now: .zero, into: &effects)
        guard case .stop(let text) = effects.last else {
            Issue.record("no stop in \(effects)")
            return
        }
        expect(text.contains("a stale copy was restored"))
    }
}
