import CommandLineSupport
import EventLoop
import FoundationEssentials
import Glibc
import Workloads

/// A file with a line of JSON for each attempt of a workload that has ended.
final class AttemptLog {
    private let file: File
    private var byteCount = 0
    private var hasFailed = false

    init(path: String) throws(SystemError) {
        file = try File(path, O_WRONLY | O_CREAT | O_TRUNC)
    }

    /// Adds attempts.
    ///
    /// - Parameters:
    ///   - endings: What has ended.
    ///   - workload: Whose attempts they are.
    ///   - start: When its time began.
    func write(_ endings: [Workload.Ending], of workload: Workload, start: UInt64) {
        guard !endings.isEmpty, !hasFailed else { return }
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
        var bytes: [UInt8] = []
        for ending in endings {
            guard let line = try? encoder.encode(AttemptLine(ending, of: workload, start: start))
            else { preconditionFailure("\(ending) has no form in JSON") }
            bytes += line
            bytes.append(UInt8(ascii: "\n"))
        }
        do throws(SystemError) {
            try file.write(bytes, at: byteCount)
            byteCount += bytes.count
        } catch {
            // The run goes on: its verdict needs no file. A part of a line would be of no use.
            hasFailed = true
            try? file.truncate(byteCount)
            Console.error("martlet: \(error); later attempts are missing there")
        }
    }
}

/// One attempt as the file has it. Times are nanoseconds of `CLOCK_MONOTONIC`.
struct AttemptLine: Encodable {
    enum Outcome: String, Encodable {
        case done
        case refused
        case unknown
    }

    enum CodingKeys: CodingKey {
        case client
        case node
        case listener
        case kind
        case partition
        case command
        case start
        case end
        case outcome
        case error
    }

    var client: Int
    /// In the order of `--nodes`, from 1.
    var node: Int
    var listener: String
    var kind: String
    var partition: Int
    var command: String
    var start: UInt64
    /// `nil` if no reply came.
    var end: UInt64?
    var outcome: Outcome
    var error: String?

    init(_ ending: Workload.Ending, of workload: Workload, start: UInt64) {
        let partition = workload.partitions[ending.partition]
        let entry = partition.history[ending.entry]
        client = entry.client
        node = ending.node + 1
        listener = workload.isPlain(entry.client) ? "plain" : "cluster"
        kind = "\(partition.kind)"
        self.partition = ending.partition
        command = entry.operation.text(names: partition.names)
        self.start = start + entry.invoked
        end = ending.time.map { start + $0 }
        outcome = entry.isRefused ? .refused : entry.isKnown ? .done : .unknown
        error = ending.error.map { String(decoding: $0, as: UTF8.self) }
    }

    func encode(to encoder: any Encoder) throws {
        var container = encoder.container(keyedBy: CodingKeys.self)
        try container.encode(client, forKey: .client)
        try container.encode(node, forKey: .node)
        try container.encode(listener, forKey: .listener)
        try container.encode(kind, forKey: .kind)
        try container.encode(partition, forKey: .partition)
        try container.encode(command, forKey: .command)
        try container.encode(start, forKey: .start)
        // Without an end the line says so: `null`.
        try container.encode(end, forKey: .end)
        try container.encode(outcome, forKey: .outcome)
        try container.encodeIfPresent(error, forKey: .error)
    }
}
