import Commands
import Expectations
import Foundation
import Testing

@Suite struct CommandScopeTests {
    @Test("docs/reference/scope.md classifies exactly the commands that no single shard executes")
    func page() throws {
        let url = URL(filePath: #filePath).deletingLastPathComponent()
            .appending(path: "../../docs/reference/scope.md").standardized
        var listed: [String] = []
        for line in try String(contentsOf: url, encoding: .utf8).split(separator: "\n")
        where line.hasPrefix("| `") {
            let parts = line.split(separator: "|")[0].split(separator: "`")
            for position in stride(from: 1, to: parts.count, by: 2) {
                listed.append(parts[position].lowercased().replacing(" ", with: "|"))
            }
        }
        var expected: Set<String> = []
        for command in CommandTable.standard.rows
        where command.subcommands.isEmpty && command.name != "help" {
            guard case .session = command.body else { continue }
            // The standalone port refuses every subcommand of `CLUSTER`.
            expected.insert(command.fullName.hasPrefix("cluster|") ? "cluster" : command.fullName)
        }
        expect(expected.symmetricDifference(listed).sorted(), equals: [])
        expect(listed.count, equals: expected.count)
    }
}
