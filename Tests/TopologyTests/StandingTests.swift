import Expectations
import Primitives
import Testing
import Topology

@Suite("Clusters that one list of seeds leads to") struct StandingTests {
    @Test("all refuse clients when each was founded by a server alone, until one is left")
    func apart() throws {
        var world = BootstrapWorld(seedCount: 3, extraCount: 0, seed: 1)
        world.foundApart()
        world.run(milliseconds: 2000)
        expect(world.clusters.count, equals: 3)
        for index in 0..<3 {
            expect(world.standing(index), equals: .yields)
            let obstacle = try require(world.obstacle(index))
            for other in 0..<3 where other != index {
                let cluster = try require(world.members[other]?.clusterID)
                expect(obstacle.text.contains("machine\(other):17000 has \(cluster)"))
            }
            expect(obstacle.remedy?.contains("empty their data directories"), equals: true)
        }
        // A restart takes less than it takes to be forgotten.
        for index in 1...2 { world.wipe(index, downMilliseconds: 10_000) }
        world.run(milliseconds: 9000)
        expect(world.standing(0), equals: .yields)
        world.run(milliseconds: 6000)
        expect(world.clusters.count, equals: 1)
        for index in 0..<3 {
            expect(world.standing(index), equals: .serves)
            expect(world.obstacle(index) == nil && world.warnings(index) == [])
        }
    }

    @Test(
        "yield to the one that several servers founded together, which says which folder to empty")
    func joint() throws {
        var world = BootstrapWorld(seedCount: 3, extraCount: 0, seed: 2)
        world.run(milliseconds: 4000)
        let seeds = world.machines[2].seeds
        world.wipe(2, downMilliseconds: 0)
        world.list([], at: 2)
        world.run(milliseconds: 1000)
        world.list(seeds, at: 2)
        world.crash(2, downMilliseconds: 0)
        world.run(milliseconds: 3000)
        expect(world.standing(2), equals: .yields)
        expect(
            world.obstacle(2)?.remedy?.hasPrefix("To let this node join, stop it, empty"),
            equals: true)
        expect(world.obstacle(2)?.remedy?.contains("That loses its data"), equals: true)
        for index in 0..<2 {
            expect(world.standing(index) == .serves && world.obstacle(index) == nil)
            let warning = try require(world.warnings(index).first)
            expect(warning.contains("if you don't need its data"))
            expect(warning.hasPrefix("machine2:17000 has another cluster named \"demo\""))
            expect(
                warning.contains("empty its data directory") && world.warnings(index).count == 1)
        }
        // Two of three addresses may go wrong so: the cluster of several goes on.
        world.wipe(1, downMilliseconds: 0)
        world.list([], at: 1)
        world.run(milliseconds: 1000)
        world.list(seeds, at: 1)
        world.crash(1, downMilliseconds: 0)
        world.run(milliseconds: 3000)
        expect((0..<3).map { world.standing($0) }, equals: [.serves, .yields, .yields])
    }

    @Test("yield to the one that has most of the list, if each was founded by a server alone")
    func majority() {
        var world = BootstrapWorld(seedCount: 3, extraCount: 0, seed: 3, maxStartMilliseconds: 1)
        let seeds = world.machines[0].seeds
        for index in [0, 2] { world.list([], at: index) }
        world.adjust(1) { $0.startsAt = 2000 }
        // The second one reaches only the first, and joins it.
        world.groupOfMachine[2] = 1
        world.run(milliseconds: 12_000)
        expect(world.members[1]?.clusterID, equals: world.members[0]?.clusterID)
        for index in [0, 2] {
            world.list(seeds, at: index)
            world.crash(index, downMilliseconds: 0)
        }
        world.heal()
        world.run(milliseconds: 3000)
        expect((0..<3).map { world.standing($0) }, equals: [.serves, .serves, .yields])
    }

    @Test("are told apart by a server that is only named by another's list") func visitor() throws {
        var world = BootstrapWorld(seedCount: 1, extraCount: 1, seed: 4)
        world.foundApart()
        world.run(milliseconds: 3000)
        expect(world.standing(0) == .serves && world.standing(1) == .yields)
        let warning = try require(world.warnings(0).first)
        expect(warning.hasPrefix("machine1:17000 has another cluster named \"demo\""))
    }

    @Test("yield to one that several founded and whose list names them") func named() {
        var world = BootstrapWorld(seedCount: 3, extraCount: 0, seed: 7)
        world.run(milliseconds: 4000)
        world.wipe(2, downMilliseconds: 0)
        world.list([world.machines[2].address], at: 2)
        world.run(milliseconds: 5000)
        expect((0..<3).map { world.standing($0) }, equals: [.serves, .serves, .yields])
        expect(world.obstacle(2)?.text.contains("machine0:17000 has "), equals: true)
    }

    /// A cluster that the first machine bootstrapped alone, and the next two joined; the fourth one isn't started.
    private static func grown(seed: UInt64) -> BootstrapWorld {
        var world = BootstrapWorld(seedCount: 1, extraCount: 3, seed: seed, maxStartMilliseconds: 1)
        world.list([], at: 0)
        world.adjust(3) { $0.startsAt = 3_600_000 }
        world.run(milliseconds: 12_000)
        expect(world.clusters.count == 1 && world.members[..<3].allSatisfy { $0 != nil })
        return world
    }

    @Test("yield to one that has grown, if a server is still alone at its only seed's address")
    func emptiedInitialMember() throws {
        var world = Self.grown(seed: 10)
        let cluster = world.members[1]?.clusterID
        world.wipe(0, downMilliseconds: 0)
        world.run(milliseconds: 5000)
        expect((0..<3).map { world.standing($0) }, equals: [.yields, .serves, .serves])
        expect(
            world.warnings(1).first?.contains("machine1:17000 in its cluster.seeds"), equals: true)
        let remedy = try require(world.obstacle(0)?.remedy)
        let named = try require(
            world.machines[1...2].first { remedy.contains("with \($0.address) in cluster.seeds") })
        world.wipe(0, downMilliseconds: 0)
        world.list([named.address], at: 0)
        world.run(milliseconds: 5000)
        try expect(require(world.members[0]).clusterID, equals: cluster)
        expect((0..<3).allSatisfy { world.standing($0) == .serves && world.warnings($0) == [] })
    }

    @Test(
        "aren't bootstrapped by an emptied first node that members have contacted",
        arguments: [false, true])
    func probedInitialMember(isOwnSeed: Bool) {
        var world = Self.grown(seed: 14)
        world.wipe(0, downMilliseconds: 0)
        world.adjust(0) {
            $0.mayHaveLostData = true
            $0.seeds = isOwnSeed ? [$0.address] : []
        }
        world.run(milliseconds: 5000)
        expect(world.obstacle(0)?.text.contains("a member of existing cluster"), equals: true)
        for index in 1...2 { world.crash(index, downMilliseconds: 3_600_000) }
        world.run(milliseconds: 10_000)
        expect(world.obstacle(0)?.remedy?.contains("martlet cluster init"), equals: true)
        expect(world.members[0] == nil && world.violations.isEmpty)
    }

    @Test("are bootstrapped after a short probe if no member turns up", arguments: [1, 3])
    func probedSeeds(count: Int) {
        var world = BootstrapWorld(
            seedCount: count, extraCount: 1, seed: 15, maxStartMilliseconds: 1)
        for index in 0...count { world.adjust(index) { $0.mayHaveLostData = true } }
        world.run(milliseconds: 2000)
        expect(world.obstacle(0)?.text, equals: "checking for an existing cluster")
        world.run(milliseconds: 2500)
        expect(world.members[..<count].allSatisfy { $0 != nil })
        expect(world.machines[0].problems.isEmpty && world.violations.isEmpty)
    }

    @Test("yield to one that has grown and shrunk again") func movedInitialMember() {
        var world = Self.grown(seed: 11)
        for index in [0, 2] { world.remove(index) }
        world.adjust(0) { $0.startsAt = 0 }
        world.run(milliseconds: 5000)
        expect((0..<2).map { world.standing($0) }, equals: [.yields, .serves])
    }

    @Test("take no new server while they yield, so they don't outgrow the other") func noGrowth() {
        var world = Self.grown(seed: 12)
        world.wipe(0, downMilliseconds: 0)
        world.run(milliseconds: 5000)
        world.adjust(3) { $0.startsAt = 0 }
        world.run(milliseconds: 10_000)
        // Nor at a start, before they have heard of the other.
        for _ in 0..<5 {
            world.crash(0, downMilliseconds: 300)
            world.run(milliseconds: 7000)
        }
        expectNil(world.members[3])
        expect((0..<3).map { world.standing($0) }, equals: [.yields, .serves, .serves])
    }

    @Test("don't both serve when both have grown") func bothGrown() {
        var world = Self.grown(seed: 13)
        for index in 1...2 { world.groupOfMachine[index] = 1 }
        world.wipe(0, downMilliseconds: 0)
        world.adjust(3) { $0.startsAt = 0 }
        world.run(milliseconds: 12_000)
        world.heal()
        world.run(milliseconds: 5000)
        expect((0..<4).map { world.standing($0) }, equals: [.serves, .yields, .yields, .serves])
        // Nobody can tell which of them has the data that count.
        expect(world.obstacle(1)?.remedy?.hasPrefix("If you need none of their data"), equals: true)
    }

    @Test("aren't known at once: until the seeds have answered, or could have, clients wait")
    func unsure() {
        var world = BootstrapWorld(seedCount: 3, extraCount: 0, seed: 5, maxStartMilliseconds: 1)
        let seeds = world.machines[0].seeds
        world.list([], at: 0)
        for index in 1...2 { world.adjust(index) { $0.startsAt = 60_000 } }
        world.run(milliseconds: 1000)
        world.list(seeds, at: 0)
        world.crash(0, downMilliseconds: 0)
        world.run(milliseconds: 1000)
        expect(world.standing(0), equals: .unsure)
        world.run(milliseconds: 1500)
        expect(world.standing(0) == .serves && world.obstacle(0) == nil)
    }

    @Test("aren't looked for at the addresses of nodes that have left, but at further ones")
    func removedSeeds() {
        var world = BootstrapWorld(seedCount: 3, extraCount: 0, seed: 8)
        world.run(milliseconds: 8000)
        for index in 1...2 { world.remove(index) }
        world.crash(0, downMilliseconds: 0)
        world.run(milliseconds: 500)
        expect(world.standing(0), equals: .serves)
        world.list(world.machines[0].seeds + [Address(host: "unknown", port: 17000)], at: 0)
        world.crash(0, downMilliseconds: 0)
        world.run(milliseconds: 500)
        expect(world.standing(0), equals: .unsure)
        expect(world.violations, equals: [])
    }

    @Test(
        "aren't waited for by one that several founded, if it has more than half of the list",
        arguments: [(2, Standing.serves), (3, .unsure)])
    func silentSeeds(count: Int, standing: Standing) {
        var world = BootstrapWorld(seedCount: 3, extraCount: 0, seed: 9)
        world.run(milliseconds: 8000)
        let silent = (0..<count).map { Address(host: "unknown\($0)", port: 17000) }
        world.list(world.machines[0].seeds + silent, at: 0)
        world.crash(0, downMilliseconds: 0)
        world.run(milliseconds: 500)
        expect(world.standing(0), equals: standing)
    }

    @Test("aren't founded by a server that waits to be told what it is") func untold() {
        var world = BootstrapWorld(seedCount: 1, extraCount: 0, seed: 6, maxStartMilliseconds: 1)
        world.adjust(0) {
            $0.seeds = []
            $0.bootstrapsAlone = false
        }
        world.run(milliseconds: 3000)
        expect(world.clusters, equals: [])
        expect(world.obstacle(0)?.remedy?.contains("cluster.standalone = true"), equals: true)
        expect(world.machines[0].problems.count, equals: 1)
        world.adjust(0) { $0.bootstrapsAlone = true }
        world.crash(0, downMilliseconds: 0)
        world.run(milliseconds: 1000)
        expect(world.clusters.count, equals: 1)
        // It has a cluster now, and needs no word any more.
        world.adjust(0) { $0.bootstrapsAlone = false }
        world.crash(0, downMilliseconds: 0)
        world.run(milliseconds: 1000)
        expect(world.members[0] != nil && world.obstacle(0) == nil)
    }
}

@Suite("Two servers with one host") struct ClaimedAddressTests {
    private static let remedy =
        "both advertise machine0:17000: correct advertise.host of one of them, and restart it"

    @Test("found nothing, and each says why") func bootstrap() {
        var world = BootstrapWorld(seedCount: 3, extraCount: 0, seed: 1)
        let copied = world.machines[0].address
        world.adjust(1) { $0.claimedAddress = copied }
        world.run(milliseconds: 10_000)
        expect(world.clusters, equals: [])
        for index in 0..<3 {
            expect(world.obstacle(index)?.text.hasSuffix(Self.remedy), equals: true)
            expect(world.machines[index].problems.contains { $0.hasSuffix(Self.remedy) })
        }
        world.adjust(1) { $0.claimedAddress = nil }
        world.crash(1, downMilliseconds: 0)
        world.run(milliseconds: 5000)
        expect(world.clusters.count == 1 && world.members.allSatisfy { $0 != nil })
    }

    @Test("are named in a cluster that there is already; the wrong one isn't ready") func member() {
        var world = BootstrapWorld(seedCount: 3, extraCount: 0, seed: 2)
        world.run(milliseconds: 4000)
        let copied = world.machines[0].address
        world.adjust(1) { $0.claimedAddress = copied }
        world.crash(1, downMilliseconds: 0)
        world.run(milliseconds: 3000)
        expect(
            world.obstacle(1)?.text,
            equals: "the node at machine0:17000 answers at this node's advertised address"
        )
        for index in [0, 2] {
            expectNil(world.obstacle(index))
            expect(world.warnings(index).contains { $0.hasSuffix(Self.remedy) })
        }
        expect((0..<3).allSatisfy { world.standing($0) == .serves })
    }
}
