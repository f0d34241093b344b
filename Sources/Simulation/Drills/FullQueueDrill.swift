import Primitives
import Workloads

/// A producer fills a quota or the nodes' memory and keeps trying. The consumer and other writers must continue, across a failover.
struct FullQueueDrill {
    private static let roundCount = 12
    /// The data stays small, because simulated shards write a snapshot every few kilobytes.
    private static let padding = String(repeating: "j", count: 200)
    private static let limit = "64kb"
    /// Twice what fits into the limit and its reserve.
    private static let mostJobs = 1_000
    private static let producers = [
        "RPUSH Q", "EVAL return\tredis.call('RPUSH',KEYS[1],ARGV[1]) 1 Q",
    ]

    private let drills: Drills
    private var world: World { drills.world }
    private var acceptedCount = 0

    init(_ drills: Drills) { self.drills = drills }

    mutating func run() {
        guard let leader = drills.leader else { return }
        let node = drills.someNode(otherThan: leader)
        drills.connect(drills.producer, to: node)
        drills.insist("FLUSHALL")
        limitMemory(to: world.random.chance(percent: 50) ? (Self.limit, "0") : ("1gb", Self.limit))
        // A slow follower may still hold the earlier drills' data, and rightly reports that it is full.
        drills.awaitFollowers()
        for round in 0..<Self.roundCount where world.isFaultless {
            produceUntilRefused()
            if round == Self.roundCount / 2 { crashLeader(unless: node) }
            require("SET Q:session \(round)")
            consume(job: round)
        }
        if world.isFaultless, drills.insist("LLEN Q") != .integer(Int64(backlog)) {
            world.violate("\(drills.key) doesn't hold the \(backlog) jobs that were accepted")
        }
        drills.insist("DEL Q")
        limitMemory(to: ("1gb", "0"))
    }

    private var backlog: Int { acceptedCount - Self.roundCount }

    private func limitMemory(to limits: (quota: String, ofNodes: String)) {
        drills.insist("CONFIG SET maxmemory-databases 0:noeviction:\(limits.quota)")
        drills.insist("CONFIG SET maxmemory \(limits.ofNodes)")
        drills.sleep(.seconds(2))
    }

    private mutating func produceUntilRefused() {
        while world.isFaultless, acceptedCount < Self.mostJobs {
            let command = world.random.choice(of: Self.producers)
            drills.send("\(command) \(acceptedCount)\(Self.padding)", by: drills.producer)
            switch drills.reply(to: drills.producer) {
            case .integer?: acceptedCount += 1
            case .error(let text)? where text.starts(with: "OOM".utf8):
                return drills.sleep(.milliseconds(100))
            case let reply: return world.violate("a producer got \(String(describing: reply))")
            }
        }
        if world.isFaultless { world.violate("the producer of \(drills.key) is never refused") }
    }

    private func crashLeader(unless node: Int) {
        guard let leader = drills.leader, leader != node else { return }
        world.crash(leader)
        world.scheduleStart(leader, after: .milliseconds(100))
        drills.sleep(.seconds(5))
        drills.insist("LLEN Q")
    }

    /// Takes the oldest job and records it as running, which needs more memory than the job has freed.
    private func consume(job: Int) {
        let taken = require("LMOVE Q Q:taken LEFT RIGHT")
        if world.isFaultless, taken != .bulk(Array("\(job)\(Self.padding)".utf8)) {
            world.violate("the consumer of \(drills.key) didn't get job \(job)")
        }
        require("HSET Q:running \(job) \(String(repeating: Self.padding, count: 8))")
        require("DEL Q:taken Q:running")
    }

    @discardableResult
    private func require(_ command: String) -> Reply? {
        guard world.isFaultless else { return nil }
        drills.send(command, by: drills.producer)
        let reply = drills.reply(to: drills.producer)
        if case .error(let text)? = reply {
            let error = String(decoding: text, as: UTF8.self)
            world.violate("beside a full queue, \(command.prefix(24)) is refused: \(error)")
        }
        return reply
    }
}
