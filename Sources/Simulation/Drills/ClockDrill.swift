import Primitives
import Workloads

/// The nodes' wall clocks are set, and the leader's may be set wrongly. Absolute times must follow the majority, and relative ones must
/// not move.
struct ClockDrill {
    private static let steps: [Int64] = [-3_600_000, -30_000, 0, 30_000, 3_600_000]
    /// The time that a step back takes to be believed, and to be logged.
    private static let followingSeconds = 15
    /// What a shard leaves to its slew, and a little for the requests.
    private static let toleranceMilliseconds: Int64 = 3_000
    private static let lifeMilliseconds: Int64 = 100_000

    private let drills: Drills
    private var world: World { drills.world }

    init(_ drills: Drills) { self.drills = drills }

    func run() {
        guard let leader = drills.leader else { return }
        let witness = drills.someNode(otherThan: leader)
        drills.connect(drills.producer, to: world.random.below(world.nodes.count))
        let began = world.now
        drills.insist("SET Qrelative v PX \(Self.lifeMilliseconds)")
        drills.insist("XADD Qdelayed DELAY \(Self.lifeMilliseconds) * job 1")
        drills.insist("XADD Qold * job 1")
        drills.insist("STREAM.EVERY Qticks tick 1000 * job 1")
        setClocks(around: leader, from: witness)

        var wall: Int64 { world.moment(witness).wallMilliseconds }
        drills.insist("SET Qabsolute v PXAT \(wall + Self.lifeMilliseconds)")
        expect("PTTL Qabsolute", near: Self.lifeMilliseconds)
        expect("XADD Qnew * job 1", near: wall)
        expect("EVAL return\tredis.call('TIME')[1]*1000 1 Q", near: wall)
        let elapsed = Int64((world.now - began) / .milliseconds(1))
        expect("PTTL Qrelative", near: Self.lifeMilliseconds - elapsed)
        expect("XLEN Qdelayed", near: 0, within: 0)
        expect("XLEN Qticks", near: elapsed / 1000, within: 4)

        // Its last ID may be an hour ahead.
        drills.insist("XADD Qold DELAY 2000 * job 2")
        expect("XLEN Qold", near: 1, within: 0)
        drills.sleep(.seconds(3))
        expect("XLEN Qold", near: 2, within: 0)
        drills.insist("DEL Qticks")
    }

    private func setClocks(around leader: Int, from witness: Int) {
        world.stepClock(of: witness, by: world.random.choice(of: Self.steps))
        let error = world.random.choice(of: Self.steps)
        // The clocks drift, so they are set again every second.
        for _ in 0..<Self.followingSeconds {
            let time = world.moment(witness).wallMilliseconds
            for node in world.nodes.indices {
                let wanted = time + (node == leader ? error : 0)
                world.stepClock(of: node, by: wanted - world.moment(node).wallMilliseconds)
            }
            drills.sleep(.seconds(1))
        }
    }

    /// The reply is a number, or a stream ID with that time.
    private func expect(
        _ command: String, near wanted: Int64, within tolerance: Int64 = toleranceMilliseconds
    ) {
        let number: Int64? =
            switch drills.insist(command) {
            case .integer(let number)?: number
            case .bulk(let id)?:
                Int64(String(decoding: id.prefix { $0 != UInt8(ascii: "-") }, as: UTF8.self))
            default: nil
            }
        guard world.isFaultless, number.map({ abs($0 - wanted) <= tolerance }) != true else {
            return
        }
        world.violate(
            "after the clocks were set, \(command) in \(drills.key) gives \(String(describing: number)) "
                + "instead of about \(wanted)")
    }
}
