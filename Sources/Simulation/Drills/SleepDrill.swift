import Primitives

/// The leader of a sleeping shard hangs and is cut off. The followers must elect another one although no client asks them, and the old
/// leader must not serve a read when it runs again.
struct SleepDrill {
    private let drills: Drills
    private var world: World { drills.world }

    init(_ drills: Drills) { self.drills = drills }

    func run() {
        guard let group = drills.group, let first = drills.leader else { return }
        let reader = drills.producer + 1
        drills.connect(drills.producer, to: first)
        drills.insist("SET Q old")
        drills.disconnect(drills.producer)
        drills.wait("the idle shard sleeps") {
            drills.leader.map { isAsleep(group, on: $0) } ?? false
        }
        guard world.isFaultless, let old = drills.leader else { return }
        drills.connect(reader, to: old)
        drills.sleep(world.random.time(in: 0...(.milliseconds(300))))

        let others = world.nodes.indices.filter { $0 != old }
        let cuts = others.flatMap { [Cut(from: $0, to: old), Cut(from: old, to: $0)] }
        for cut in cuts { world.paths.cut(from: cut.from, to: cut.to) }
        world.nodes[old].isPaused = true
        drills.wait("the idle shard has another leader") { drills.leader != old }
        guard world.isFaultless, let heir = drills.leader else { return }
        drills.connect(drills.producer, to: heir)
        drills.insist("SET Q new")

        drills.send("GET Q", by: reader)
        drills.sleep(.milliseconds(20))
        world.resume(old)
        drills.sleep(.milliseconds(50))
        world.perform(FaultStep.restore(paths: cuts))
        if drills.replyUnlessClosed(to: reader) == .bulk(Array("old".utf8)) {
            world.violate(
                "node \(old + 1) has woken and read a value of \(drills.key) that was overwritten")
        }
        drills.sleep(.seconds(2))
    }

    private func isAsleep(_ group: GroupID, on node: Int) -> Bool {
        (world.nodes[node].process?.loops ?? []).contains { host in
            host.core.inspect().contains { $0.group == group && $0.isAsleep }
        }
    }
}
