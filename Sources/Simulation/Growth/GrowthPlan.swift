import Primitives
package import Workloads

/// What is drawn for a seed in which nodes join and leave.
package struct GrowthPlan: Sendable {
    enum Event: Sendable {
        /// A machine is started for the first time.
        case join(machine: Int)
        /// An operator removes some node, and may take that back.
        case remove(isCancelled: Bool)
        /// Some node is away for about as long as it may be, or longer.
        case absence
        /// The node that a copy is on its way to is away for a while.
        case lossOfReceiver
        /// All nodes of some zone are cut off.
        case lossOfZone
    }

    var settings = GrowthSettings()
    /// For each machine.
    var labels: [NodeLabels]
    /// See ``ControlPlaneSettings/firstNodeCount``.
    var firstNodeCount = 0
    /// Times count from when the trouble begins.
    var events: [(event: Event, time: UInt64)] = []

    init(nodeCount: Int, initialMemberCount: Int, _ generator: inout SeededGenerator) {
        settings.joinMilliseconds = generator.choice(of: [0, 1_000])
        settings.absenceMilliseconds = generator.choice(of: [2_000, 4_000])
        settings.leaveMilliseconds = generator.choice(of: [0, 2_000])
        settings.periodMilliseconds = 3_000
        settings.shardsPerNode = 0
        settings.moveByteCount = generator.choice(of: [2 << 10, 1 << 20])
        let zoneCount = generator.choice(of: [0, 2, 3, 3])
        labels = (0..<nodeCount).map { _ in
            NodeLabels(zone: zoneCount == 0 ? "" : "zone-\(generator.below(zoneCount))")
        }
        if generator.chance(percent: 40) {
            labels[nodeCount - 1].weight = generator.choice(of: [0, 2])
        }
        // They come in bursts.
        var time: UInt64 = 0
        for machine in initialMemberCount..<nodeCount {
            if generator.chance(percent: 50) { time += generator.time(in: 0...(.seconds(4))) }
            events.append((.join(machine: machine), time))
        }
        let kinds: [Event] = [
            .remove(isCancelled: false), .remove(isCancelled: false), .remove(isCancelled: true),
            .absence,
            .lossOfReceiver, .lossOfReceiver, .lossOfZone,
        ]
        for kind in generator.shuffle(kinds).prefix(5) {
            events.append(
                (kind, generator.time(in: .seconds(2)...(SimulationPlan.duration - .seconds(4)))))
        }
    }

    /// For so many nodes and one more, with the usual settings but for the wait of a new node.
    init(firstNodeCount: Int) {
        self.firstNodeCount = firstNodeCount
        settings.joinMilliseconds = 2_000
        labels = Array(repeating: NodeLabels(), count: firstNodeCount + 1)
    }
}

extension GrowthPlan: CustomStringConvertible {
    package var description: String {
        "nodes join and leave, lost after \(settings.absenceMilliseconds) ms, labels "
            + labels.map { "\($0.zone)×\($0.weight)" }.joined(separator: " ")
    }
}

/// The paths that the seeds about growth must reach.
package enum GrowthPath: String, CaseIterable, Sendable {
    case move = "copies that moved"
    case addition = "copies that were added"
    case cancellation = "moves that were given up"
    case removal = "nodes that ended after their removal"
    case keeping = "removals that were taken back"
    case absence = "copies that left a node that was away"
    case fiveVoters = "runs that ended with five voters"
    case zones = "runs that ended with zones"
}

package typealias GrowthMarks = PathMarks<GrowthPath>
