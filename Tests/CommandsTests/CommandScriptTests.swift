import Expectations
import Foundation
import Primitives
import Testing

@Suite("Command scripts") struct CommandScriptTests {
    private static let directory = URL(filePath: #filePath).deletingLastPathComponent()
        .appending(path: "../CommandScripts")

    private static let names = names(in: directory)
    private static let newerNames = names(in: directory.appending(path: "newer"))

    private static func names(in directory: URL) -> [String] {
        ((try? FileManager.default.contentsOfDirectory(atPath: directory.path())) ?? [])
            .filter { $0.hasSuffix(".txt") }.sorted()
    }

    private static func lines(_ path: String) throws -> [String] {
        try String(contentsOf: directory.appending(path: path), encoding: .utf8)
            .split(separator: "\n").map(String.init).filter { !$0.hasPrefix("#") && $0 != "!both" }
    }

    /// The replies are compared with redis-server's elsewhere; here peeks must agree with writes,
    /// errors must leave no trace, and every reply must be whole.
    @Test("every script runs, and its peeks and errors keep their word", arguments: names)
    func script(name: String) throws {
        var runner = CommandRunner()
        for line in try Self.lines(name) {
            if line.hasPrefix("sleep ") {
                runner.now += Int64(line.dropFirst(6)) ?? 0
            } else if line == "!resp3" {
                runner.version = .three
            } else {
                let reply = runner.run(line.hasPrefix("~ ") ? String(line.dropFirst(2)) : line)
                expect(reply.hasSuffix("\r\n"), "\(line)")
            }
        }
    }

    @Test("what is newer than Redis 7.0 answers as its pages say", arguments: newerNames)
    func newer(name: String) throws {
        let lines = try Self.lines("newer/\(name)")
        let isStandalone = lines.contains("!standalone")
        var runner = CommandRunner(isWhole: isStandalone)
        (runner.featureVersion, runner.database) = (
            FeatureVersion.newest, isStandalone ? .whole(0) : .sharded
        )
        var last: (line: String, reply: String)?
        for line in lines where line != "!standalone" {
            if line.hasPrefix("sleep ") {
                runner.now += Int64(line.dropFirst(6)) ?? 0
                runner.keyspace.expireStep(now: runner.now, limit: .max)
            } else if line.hasPrefix("!resp") {
                runner.version = line == "!resp3" ? .three : .two
            } else if line.hasPrefix("= ") {
                let expected = line.dropFirst(2).replacingOccurrences(of: "\\r\\n", with: "\r\n")
                expect(last?.reply, equals: expected, "\(last?.line ?? "no command")")
                last = nil
            } else {
                expectNil(last, "no reply is given: \(last?.line ?? "")")
                let command = line.hasPrefix("~ ") ? String(line.dropFirst(2)) : line
                last = (line, runner.run(command))
            }
        }
        expectNil(last)
    }
}
