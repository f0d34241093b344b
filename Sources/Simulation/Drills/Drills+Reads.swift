import Primitives
import Workloads

extension Drills {
    /// Clients of all nodes read and increment one counter without waiting for their replies, while replicas lag and the leader changes.
    /// No reply may be below one that any client had before the request was sent, or below its own client's last.
    func readCounterEverywhere() {
        let first = DrillClients.numbers.lowerBound
        for client in DrillClients.numbers { connect(client, to: client % world.nodes.count) }
        setApplyPause(milliseconds: world.random.choice(of: [0, 5, 20]))
        var highest: Int64 = 0
        var states = DrillClients.numbers.map { _ in (floors: [Int64](), last: Int64(0)) }
        func checkReplies() {
            for position in states.indices {
                while let reply = clients.takeReply(of: first + position) {
                    var floor = max(states[position].floors.removeFirst(), states[position].last)
                    var value: Int64 = 0
                    switch reply {
                    case .error: continue
                    case .integer(let incremented): (value, floor) = (incremented, floor + 1)
                    case .bulk(let digits):
                        value = Int64(String(decoding: digits, as: UTF8.self)) ?? -1
                    default: break
                    }
                    if value < floor {
                        world.violate(
                            "the counter \(key) was \(value), and must be at least \(floor)")
                    }
                    (states[position].last, highest) = (value, max(highest, value))
                }
            }
        }
        for step in 0..<600 where world.isFaultless {
            if step == 400, let group, let old = leader,
                let heir = world.otherMember(of: group, than: old)
            {
                world.transfer(group, from: old, to: heir)
            }
            let position = world.random.below(states.count)
            if states[position].floors.count < 4 {
                states[position].floors.append(highest)
                send(
                    world.random.chance(percent: position == 0 ? 80 : 3) ? "INCR Q" : "GET Q",
                    by: first + position)
            }
            sleep(world.random.time(in: 0...(.milliseconds(2))))
            checkReplies()
        }
        setApplyPause(milliseconds: 0)
        wait("all reads are answered") {
            checkReplies()
            return states.allSatisfy { $0.floors.isEmpty }
        }
    }

    func setApplyPause(milliseconds: Int) {
        for node in world.nodes {
            for host in node.process?.loops ?? [] {
                host.core.setApplyPause(milliseconds: milliseconds)
            }
        }
    }
}
