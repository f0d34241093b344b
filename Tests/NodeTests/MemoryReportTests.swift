import Expectations
import Primitives
import Testing
import Topology

@testable import Node
@testable import Telemetry

@Suite("MEMORY STATS, DOCTOR and PURGE") struct MemoryReportTests {
    private static let host = HostFacts(
        processID: 1, system: "", executable: "", memoryByteCount: 8 << 30,
        startupByteCount: 10 << 20)

    /// A node of two loops, with a key of 10,000 bytes in each.
    private func makeRig() throws -> LoopRig {
        let rig = try LoopRig(directories: [MemoryDirectory(), MemoryDirectory()]) {
            $0.host = Self.host
            $0.limits.memoryByteCount = 1 << 30
        }
        rig.found()
        let value = String(repeating: "v", count: 10_000)
        expect(
            rig.run([["SET", "a", value], ["SET", "b", value]], on: rig.connect()),
            equals: "+OK\r\n+OK\r\n")
        return rig
    }

    /// The line behind that of a name.
    private func value(_ name: String, in reply: String) -> String {
        let lines = reply.split(separator: "\r\n").map(String.init)
        return lines.firstIndex(of: name).map { lines[$0 + 1] } ?? ""
    }

    @Test("STATS adds up all loops, and agrees with INFO") func statistics() throws {
        let rig = try makeRig()
        rig.noteResident(byteCount: 25 << 20)
        let client = rig.connect()
        let reply = rig.run([["HELLO", "3"], ["MEMORY", "STATS"]], on: client)
        let info = rig.run([["INFO", "memory"]], on: client)
        expect(value("keys.count", in: reply), equals: ":2")
        let dataset = try require(Int(value("dataset.bytes", in: reply).dropFirst()))
        expect((20_000...21_000).contains(dataset))
        let backlog = try require(Int(value("replication.backlog", in: reply).dropFirst()))
        expect(backlog, equals: rig.heldByteCount)
        expect(info.contains("used_memory\(value("total.allocated", in: reply))\r\n"))
        expect(value("martlet.resident", in: reply), equals: ":\(25 << 20)")
        expect(value("fragmentation", in: reply), equals: ",2.49")
        expect(info.contains("mem_fragmentation_ratio:2.49\r\n"))
    }

    @Test("DOCTOR advises PURGE when the process is much larger than its data") func purge() throws
    {
        let rig = try makeRig()
        let client = rig.connect()
        rig.noteResident(byteCount: 25 << 20)
        expect(rig.run([["MEMORY", "DOCTOR"]], on: client).contains("No problem found."))
        rig.noteResident(byteCount: 250 << 20)
        expect(rig.run([["MEMORY", "DOCTOR"]], on: client).contains("try MEMORY PURGE"))
        expect(rig.purgeCount, equals: 0)
        expect(rig.run([["MEMORY", "PURGE"]], on: client), equals: "+OK\r\n")
        expect(rig.purgeCount, equals: 1)
    }

    @Test(
        "a full node is well if it evicts, and says so in all places",
        arguments: ["allkeys-lru", "noeviction"])
    func fullCache(policy: String) throws {
        let evicts = policy != "noeviction"
        let rig = try LoopRig { $0.limits.memoryByteCount = 200_000 }
        rig.found(parameters: [ParameterValue("maxmemory-policy", policy)])
        let featureVersion = NodeFeatureVersion(
            node: LoopRig.node, featureVersion: FeatureVersion.newest)
        rig.post(.proposeMetadata(.setFeatureVersions([featureVersion])), to: 0)
        rig.advance(milliseconds: 200)
        let client = rig.connect()
        for number in 0..<300 {
            _ = rig.run(
                [["SET", "k\(number)", String(repeating: "v", count: 1000)], ["GET", "none"]],
                on: client)
            rig.advance(milliseconds: 10)
        }
        var (use, activity) = (MemoryUse(), LoopActivity())
        for message in rig.controlPlanePosts {
            if case .condition(_, let memory) = message { use = memory }
            if case .activity(let last) = message { activity = last }
        }
        expect(use.percent >= 90 && use.isScarce != evicts, "\(use)")
        expect((activity.evictionRate > 50), equals: evicts)
        expect(activity.missRate > 50 && activity.hitRate == 0)
        let samples = rig.metrics().split(separator: "\n").map { $0.split(separator: " ") }
        func metric(_ name: String) throws -> Int {
            try require(samples.first { $0[0] == "martlet_\(name)" }.flatMap { Int($0[1]) })
        }
        try expect((metric("evicted_keys_total") > 90), equals: evicts)
        try expect((metric("evicted_bytes_total") > 90_000), equals: evicts)
        try expect((metric("obtainable_memory_bytes") > 100_000), equals: evicts)
        expect(
            rig.run([["MEMORY", "DOCTOR"]], on: client).contains("nearly full"), differsFrom: evicts
        )
    }

    @Test("DOCTOR names each finding, and only that") func findings() {
        func check(_ phrase: String, _ change: (inout LoopReport) -> Void) {
            var report = LoopReport()
            report.memoryLimit = 1 << 30
            change(&report)
            let findings = MemoryReport(report, host: Self.host).findingsText(by: EvictionRules())
                .split(separator: "\n").dropFirst()
            expect(findings.count == 1 && findings.first?.contains(phrase) == true, "\(findings)")
        }
        check("No problem") { $0.memoryByteCount = 800 << 20 }
        check("nearly full") { $0.memoryByteCount = 1000 << 20 }
        check("the machine's 8.00G") { $0.memoryLimit = 0 }
        check("the machine's 8.00G") { $0.memoryLimit = 9 << 30 }
        check("CLIENT LIST") { $0.clientByteCount = 100 << 20 }
        check("5000 scripts") { $0.scriptCount = 5000 }
    }
}
