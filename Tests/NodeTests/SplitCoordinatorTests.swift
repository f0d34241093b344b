import Expectations
import Primitives
import Testing
import Topology

@testable import Replication
@testable import ShardState

@Suite("The split coordinator") struct SplitCoordinatorTests {
    enum Obstacle: CaseIterable {
        case nothing, follower, unapplied, splitting, halted, oldVersion, unplannedVoter
    }

    let index = ShardIndex(0)

    @Test("proposes only if nothing holds up the entry", arguments: Obstacle.allCases)
    func obstacles(_ obstacle: Obstacle) {
        var shard = ShardRig.leader()
        var plan = ShardRig.split
        switch obstacle {
        case .nothing: break
        case .follower: shard = ShardRig.follower()
        case .unapplied: shard.appliedIndex = .zero
        case .splitting: shard.lifecycle.splitAppended(at: LogIndex(2))
        case .halted: shard.halt(before: LogIndex(2))
        case .oldVersion: shard.ownedMachine.featureVersion = FeatureVersion.first
        case .unplannedVoter: plan.replicas.removeFirst()
        }
        let mayPropose = SplitCoordinator.mayPropose(plan, to: shard, now: ShardRig.now)
        expect(mayPropose, equals: (obstacle == .nothing))
    }

    @Test("drains accepted requests, then proposes for the remaining voters") func draining() {
        var splits = SplitCoordinator()
        var shard = ShardRig.leader()
        _ = shard.append(.gatherPart(1))
        expectNil(splits.proposeOrDrain(ShardRig.split, of: index, shard))
        expect(
            [splits.isDraining(index), splits.isDraining(ShardIndex(1))], equals: [true, false])
        expect(splits.endDraining(), equals: [index])
        _ = shard.takeOpen()
        let split = splits.proposeOrDrain(ShardRig.split, of: index, shard)
        expect(split?.replicas, equals: [ShardRig.members[0]])
        expect(splits.isDraining(index), equals: false)
    }

    @Test("splits for load only if both halves are busy", arguments: [false, true])
    func load(isSpread: Bool) {
        var splits = SplitCoordinator()
        let machine = ShardRig.follower().ownedMachine
        splits.setLimits(byteCount: .max, requestRate: 1000)
        for step in 0..<200 {
            machine.readCount += 200
            machine.lastSlot = SlotID(isSpread && step % 2 == 0 ? 9000 : 10)
            splits.sampleLoad(of: index, machine, milliseconds: 100)
        }
        let halves = splits.halves(of: index, machine, byteCount: 0, seed: 1)
        expect(halves?.middle, equals: (isSpread ? SlotID(8192) : nil))
        splits.resetLoad(of: index)
        expectNil(splits.halves(of: index, machine, byteCount: 0, seed: 1))
    }

    @Test("splits for size, unless one hash tag has all keys", arguments: ["", "{tag}"])
    func size(prefix: String) {
        var splits = SplitCoordinator()
        let machine = ShardRig.follower().ownedMachine
        ShardRig.fill(machine, keyCount: 1000, prefix: prefix)
        splits.setLimits(byteCount: 50_000, requestRate: .max)
        let halves = splits.halves(of: index, machine, byteCount: machine.memoryByteCount, seed: 1)
        expect((halves?.areLarge == true), equals: prefix.isEmpty)
    }

    @Test("a retired replica releases its parent and orphans its children") func lineage() {
        var splits = SplitCoordinator()
        let (child, saved, unsaved) = (ShardIndex(1), ShardIndex(2), ShardIndex(3))
        splits.link(child, toParent: index)
        for grandchild in [saved, unsaved] { splits.link(grandchild, toParent: child) }
        splits.unlink(saved)
        expect([splits.isParent(index), splits.hasParent(unsaved)], equals: [true, true])
        expect(splits.remove(child), equals: [unsaved])
        expect([splits.isParent(index), splits.hasParent(unsaved)], equals: [false, false])
    }
}
