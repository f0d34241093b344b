import Commands
import Expectations
import Foundation
import Primitives
import Testing

@Suite("Parameters") struct ParameterTests {
    @Test("every name is there once, and its own value is one that it takes and shows")
    func table() throws {
        let names = ParameterTable.all.flatMap { [$0.name] + [$0.alias].compactMap { $0 } }
        expect(Set(names).count, equals: names.count)
        for parameter in ParameterTable.all {
            let value = try parameter.kind.value(
                of: parameter.standard, present: parameter.standard, name: parameter.name)
            expect(value, equals: parameter.standard, "\(parameter.name)")
            expect(ParameterTable.find(parameter.name.uppercased())?.name, equals: parameter.name)
            if let alias = parameter.alias {
                expect(ParameterTable.find(alias)?.name, equals: parameter.name)
            }
            if parameter.effect == .works { expect(!parameter.note.isEmpty, "\(parameter.name)") }
        }
    }

    @Test("a restore skips values that the backup's cluster has ignored") func restoredNames() {
        expectNil(ParameterTable.nameToRestore("min-replicas-to-write"))
        expectNil(ParameterTable.nameToRestore("maxmemory-clients"))
        expect(
            ParameterTable.nameToRestore("enforced-min-replicas"), equals: "min-replicas-to-write")
        expect(
            ParameterTable.nameToRestore("enforced-maxmemory-clients"), equals: "maxmemory-clients")
        expect(ParameterTable.nameToRestore("timeout"), equals: "timeout")
    }

    @Test("every parameter that is said to work is read outside the table") func effects() throws {
        let sources = URL(filePath: #filePath).deletingLastPathComponent()
            .appending(path: "../../Sources").standardized
        var text = ""
        for target in ["Node", "NodeProtocol", "ControlPlane", "Topology"] {
            let directory = sources.appending(path: target)
            for path in try FileManager.default.subpathsOfDirectory(atPath: directory.path)
            where path.hasSuffix(".swift") {
                text += try String(contentsOf: directory.appending(path: path), encoding: .utf8)
            }
        }
        let growth = sources.appending(path: "Primitives/Settings/GrowthSettings.swift")
        text += try String(contentsOf: growth, encoding: .utf8)
        let quoted = Set(text.utf8.split(separator: UInt8(ascii: "\"")).map { Array($0) })
        let byConstant =
            [
                ParameterTable.redisVersion, ParameterTable.minReplicas, ParameterTable.leaderZones,
                ParameterTable.staleUsers,
            ].map(\.name) + [DurabilityRules.parameterName]
        for parameter in ParameterTable.all
        where parameter.effect == .works && !byConstant.contains(parameter.name) {
            let isRead = quoted.contains(Array(parameter.name.utf8))
            expect(isRead, "\(parameter.name)")
        }
    }

    @Test("patterns find names in any case, older ones too") func patterns() {
        expect(
            ParameterTable.names(matching: "HASH-max-*"),
            equals: [
                "hash-max-listpack-entries", "hash-max-listpack-value",
                "hash-max-ziplist-entries", "hash-max-ziplist-value",
            ])
        expect(ParameterTable.names(matching: "nosuch*").isEmpty)
    }

    @Test(
        "the docs hold the table; MARTLET_REWRITE=1 writes it",
        arguments: [
            ("configuration.md", ParameterDocuments.effective),
            ("parameters.md", ParameterDocuments.withoutEffect),
        ])
    func page(name: String, tables: String) throws {
        let url = URL(filePath: #filePath).deletingLastPathComponent()
            .appending(path: "../../docs/reference/\(name)").standardized
        let start = "<!-- parameters: made from the table in Sources/Commands/Parameters -->\n"
        let end = "<!-- end of parameters -->\n"
        let page = try String(contentsOf: url, encoding: .utf8)
        let from = try require(page.range(of: start)).upperBound
        let to = try require(page.range(of: end)).lowerBound
        let tables = tables + "\n"
        if ProcessInfo.processInfo.environment["MARTLET_REWRITE"] == "1" {
            try Data((page[..<from] + tables + page[to...]).utf8).write(to: url)
        } else {
            expect(String(page[from..<to]), equals: tables)
        }
    }
}
