import Primitives
import Workloads

/// Clients that allow stale reads watch a counter, while their node is cut off or applies late.
///
/// A reply must not be below a value that was acknowledged more than the bound before the request, or below its client's own write.
struct StalenessDrill {
    private struct Reader {
        var ownValue: Int64 = 0
        /// The least value for the read in progress; `nil` without a request.
        var floor: Int64?
    }

    private let drills: Drills
    private let isPartition: Bool
    private var world: World { drills.world }

    init(_ drills: Drills, isPartition: Bool) {
        (self.drills, self.isPartition) = (drills, isPartition)
    }

    func run() {
        guard let group = drills.group, let leader = drills.leader,
            let follower = world.otherMember(of: group, than: leader)
        else { return }
        let bound = world.random.choice(of: [40, 100])
        // The first client only writes.
        let numbers = Array(DrillClients.numbers)
        for client in numbers {
            drills.connect(client, to: client == drills.producer ? leader : follower)
            drills.send("CLIENT MAX-STALENESS \(bound)", by: client)
            guard drills.reply(to: client) == .simple(Array("OK".utf8)) else {
                return world.violate("CLIENT MAX-STALENESS was refused in \(drills.key)")
            }
        }
        var readers = numbers.map { _ in Reader() }
        var acknowledged: [(value: Int64, at: UInt64)] = []
        func checkReplies() {
            for position in readers.indices {
                guard let reply = drills.clients.takeReply(of: numbers[position]),
                    let floor = readers[position].floor.take()
                else { continue }
                var value: Int64 = 0
                switch reply {
                case .error: continue
                case .integer(let incremented):
                    (readers[position].ownValue, value) = (incremented, incremented)
                    acknowledged.append((incremented, world.now))
                case .bulk(let digits): value = Int64(String(decoding: digits, as: UTF8.self)) ?? -1
                default: break
                }
                if value < floor {
                    world.violate(
                        "a stale read of \(drills.key) gave \(value), and must be at least \(floor) within \(bound) ms"
                    )
                }
            }
        }
        let others = world.nodes.indices.filter { $0 != follower }
        let cuts = isPartition ? others.map { Cut(from: $0, to: follower) } : []
        // The bound is by the node's clock, which may be slow.
        let age = UInt64.milliseconds(bound + bound / 10)
        for step in 0..<500 where world.isFaultless {
            if step == 200 {
                for cut in cuts { world.paths.cut(from: cut.from, to: cut.to) }
                if !isPartition { drills.setApplyPause(milliseconds: 2 * bound) }
            }
            let position = world.random.below(readers.count)
            if readers[position].floor == nil {
                let old =
                    acknowledged.lazy.filter { $0.at + age <= world.now }.map(\.value).max() ?? 0
                readers[position].floor = max(old, readers[position].ownValue)
                let writes = position == 0 || position == 1 && world.random.chance(percent: 30)
                drills.send(writes ? "INCR Q" : "GET Q", by: numbers[position])
            }
            drills.sleep(world.random.time(in: 0...(.milliseconds(3))))
            checkReplies()
        }
        guard world.isFaultless else { return }
        drills.setApplyPause(milliseconds: 0)
        world.perform(FaultStep.restore(paths: cuts))
        drills.wait("all stale reads are answered") {
            checkReplies()
            return readers.allSatisfy { $0.floor == nil }
        }
        drills.sleep(.seconds(2))
    }
}
