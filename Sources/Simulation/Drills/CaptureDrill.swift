import ControlPlane
import Primitives
import Workloads

/// Keys change, expire, are evicted and are written by aborted scripts while nodes crash. Replaying their captured events must reproduce them.
struct CaptureDrill {
    private static let batchCount = 6
    private static let largeNames = (0..<32).map { "large\($0)" }

    /// `Q:` is the captured prefix, and `N` a random number. Tabs keep a script one word.
    private static let commands = [
        "SET Q:a N", "SET Q:a N PX 3", "APPEND Q:a N", "MSET Q:a N Q:b N", "GETDEL Q:b",
        "RENAMENX Q:a Q:b", "SET Q:b N PX 1", "DEL Q:a Q:n Q:h", "INCR Q:n", "INCR Q:n",
        "PEXPIRE Q:n 2", "HSET Q:h N N", "HDEL Q:h N", "PEXPIRE Q:h 4", "RPUSH Q:l N N", "LPOP Q:l",
        "LMOVEM Q:l Q:m LEFT RIGHT COUNT 2 OBO", "PEXPIRE Q:m 2", "SET Qother N",
        "EVAL redis.call('INCR',KEYS[1])redis.call('HSET',KEYS[2],1,ARGV[1]) 2 Q:n Q:h N",
    ]
    private static let abortedScript =
        "EVAL for\ti=1,1e9\tdo\tredis.call('INCR',KEYS[1])redis.call('DEL',KEYS[2])end 2 Q:n Q:h"

    private let drills: Drills
    private var world: World { drills.world }

    init(_ drills: Drills) { self.drills = drills }

    func run() {
        guard let leader = drills.leader else { return }
        let node = drills.someNode(otherThan: leader)
        drills.connect(drills.producer, to: node)
        drills.insist("STREAM.SET Qevents CAPTURE Q: EVENTS An VALUES 4096")
        for batch in 0..<Self.batchCount where world.isFaultless {
            write(withAbort: batch == 1)
            let victim = batch % 2 == 1 ? drills.leader : nil
            if let victim, victim != node { world.crash(victim) }
            for _ in 0..<Self.commands.count + (batch == 1 ? 1 : 0) {
                _ = drills.reply(to: drills.producer)
            }
            guard let victim, victim != node else { continue }
            world.scheduleStart(victim, after: .milliseconds(100))
            drills.sleep(.seconds(2))
            // After a torn write, the next crash would leave no quorum before then.
            drills.wait("the restarted node has caught up") {
                world.nodes[victim].process?.controlPlane.core.isOnProbation == false
            }
        }
        if world.isFaultless { evict() }
        drills.sleep(.seconds(2))
        judge()
    }

    /// Writes twice the quota in values that are too large for the events, and then lifts the quota again.
    private func evict() {
        let value = String(repeating: "v", count: 16 << 10)
        drills.insist("CONFIG SET maxmemory-databases 0:allkeys-lru:256kb")
        drills.sleep(.seconds(2))
        for name in Self.largeNames { drills.insist("SET Q:\(name) \(value)") }
        drills.sleep(.seconds(1))
        drills.insist("CONFIG SET maxmemory-databases 0:allkeys-lru:1gb")
    }

    private func write(withAbort: Bool) {
        for command in world.random.shuffle(Self.commands + (withAbort ? [Self.abortedScript] : []))
        {
            drills.send(command, job: world.random.below(3), by: drills.producer)
            drills.sleep(world.random.time(in: 0...(.milliseconds(2))))
        }
    }

    private func judge() {
        guard world.isFaultless, case .array(let entries)? = drills.insist("XRANGE Qevents - +")
        else { return }
        var history = CaptureHistory()
        for entry in entries { history.replay(Array(entry.words.dropFirst())) }
        for fault in history.faults { world.violate("in \(drills.key), \(fault)") }
        let kept = Self.largeNames.filter { drills.insist("EXISTS Q:\($0)") == .integer(1) }
        if kept.count == Self.largeNames.count { world.violate("nothing was evicted") }
        if kept != Self.largeNames.filter({ history.values["\(drills.key):\($0)"] != nil }) {
            world.violate("eviction has left \(kept), but other keys by its events")
        }
        for name in ["a", "b", "n", "h", "l", "m"] {
            let (stored, replayed) = (
                value(of: name), history.values["\(drills.key):\(name)"] ?? []
            )
            guard stored != replayed else { continue }
            world.violate("\(drills.key):\(name) is \(stored), but \(replayed) by its events")
        }
    }

    private func value(of name: String) -> CaptureHistory.Value {
        let isList = name == "l" || name == "m"
        let command =
            isList ? "LRANGE Q:\(name) 0 -1" : name == "h" ? "HGETALL Q:h" : "GET Q:\(name)"
        let words = drills.insist(command)?.words ?? []
        if isList { return words.enumerated().map { "value:\($0)=\($1)" }.sorted() }
        guard name == "h" else { return words.map { "value=\($0)" } }
        return stride(from: 0, to: words.count, by: 2).map { "value:\(words[$0])=\(words[$0 + 1])" }
            .sorted()
    }
}
