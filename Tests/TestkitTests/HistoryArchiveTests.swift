import Expectations
import Primitives
import Simulation
import Testing

@testable import Workloads
@testable import martlet_testkit

/// The simulator's clients, whose requests are answered by a few replies in turn: mostly at once, and sometimes late.
private struct AnsweredWorkload {
    private static let replies = [
        "+OK", ":1", "$2\r\nv1", "*2\r\n$1\r\na\r\n:7", "$-1", "-UNCERTAIN lost", "-TRYAGAIN",
    ]

    var workload = Workload(
        clientCount: 4, nodes: [Address(host: "a", port: 7000)], activeCount: 4,
        kinds: PartitionKind.allCases, plainDatabaseZero: nil, seed: 1)
    private var now: UInt64 = 0
    private var wakes: [(time: UInt64, client: Int, token: UInt64)] = []
    private var replyCount = 0
    private var sendCount = 0
    private var late: [(client: Int, answer: [UInt8])] = []

    init() {
        workload.pace = .steady(meanPause: .milliseconds(1))
        tell { $0.start(now: $1, into: &$2) }
    }

    /// Lets the next client go on whose pause is over.
    mutating func step() {
        guard let next = wakes.indices.min(by: { wakes[$0].time < wakes[$1].time }) else { return }
        let wake = wakes.remove(at: next)
        now = max(now, wake.time)
        tell { $0.wake(client: wake.client, token: wake.token, now: $1, into: &$2) }
    }

    mutating func tell(_ event: (inout Workload, UInt64, inout [Workload.Effect]) -> Void) {
        var effects: [Workload.Effect] = []
        now += 1_000
        event(&workload, now, &effects)
        for effect in effects {
            switch effect {
            case .connect(let client, _, _):
                tell { $0.connected(client: client, now: $1, into: &$2) }
            case .send(let client, let bytes):
                let answer = self.answer(to: bytes)
                sendCount += 1
                if sendCount % 10 == 0 {
                    late.append((client, answer))
                } else {
                    tell { $0.received(client: client, answer, now: $1, into: &$2) }
                }
            case .disconnect(let client): late.removeAll { $0.client == client }
            case .wake(let client, let time, let token): wakes.append((time, client, token))
            }
        }
    }

    mutating func giveLateAnswers() {
        let answers = late
        late = []
        for (client, answer) in answers {
            tell { $0.received(client: client, answer, now: $1, into: &$2) }
        }
    }

    private mutating func answer(to bytes: [UInt8]) -> [UInt8] {
        // A request begins with `*` and a number; `*` is an argument, too.
        let count = zip(bytes, bytes.dropFirst()).count { $0 == 42 && $1 > 47 }
        return (0..<count).flatMap { _ in
            replyCount += 1
            return Array((Self.replies[replyCount % Self.replies.count] + "\r\n").utf8)
        }
    }
}

@Suite("what martlet workload has in a file")
struct HistoryArchiveTests {
    @Test("histories are the same whether parts of them are taken out of memory or not")
    func parts() throws {
        let archive = try HistoryArchive(directory: "/tmp")
        var (whole, other) = (AnsweredWorkload(), AnsweredWorkload())
        for number in 1...4_000 {
            whole.step()
            other.step()
            if number == 3_000 {
                // Old keys are used again.
                let read = { (workload: inout Workload, now, effects: inout [Workload.Effect]) in
                    workload.readPartitions(
                        0..<20, patience: .seconds(1), now: now, into: &effects)
                }
                whole.tell(read)
                other.tell(read)
            }
            if number % 50 == 0 {
                for (partition, history) in other.workload.takeHistories(exceptNewest: 4) {
                    try archive.add(history, of: partition)
                }
            }
            if number % 200 == 0 {
                whole.giveLateAnswers()
                other.giveLateAnswers()
            }
        }
        expect(whole.workload.partitions.count, above: 50)
        expect(other.workload.partitions.count { !$0.history.isEmpty }, below: 20)
        for (number, partition) in other.workload.partitions.enumerated() {
            let history = try archive.history(of: number, with: partition.history)
            expect(history, equals: whole.workload.partitions[number].history)
        }
    }
}
