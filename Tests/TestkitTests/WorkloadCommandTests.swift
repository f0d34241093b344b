import Expectations
import Primitives
import Testing

@testable import martlet_testkit

@Suite("martlet workload")
struct WorkloadCommandTests {
    private func names(_ nodes: String, plainPort: UInt16? = 6379) throws -> [String] {
        let list = try require(NodeList(argument: nodes))
        return list.names(clusterPort: 7000, plainPort: plainPort).map { name in
            "\(name.cluster) \(name.plain?.description ?? "none")"
        }
    }

    @Test("a node has the ports of its own, or those of all")
    func nodes() throws {
        try expect(
            names("a,10.77.0.2:7001,b:7002:6002,[::1]:7003"),
            equals: [
                "a:7000 a:6379", "10.77.0.2:7001 10.77.0.2:6379", "b:7002 b:6002",
                "[::1]:7003 [::1]:6379",
            ])
        try expect(names("a:1:2", plainPort: nil), equals: ["a:1 none"])
    }

    @Test(
        "a list of nodes that isn't one is refused",
        arguments: ["", "a,", ":7000", "a:0", "a:x", "a:1:2:3", "a:70000", "[::1]7000"])
    func wrongNodes(list: String) {
        expectNil(NodeList(argument: list))
    }

    @Test("the error for an unknown kind lists those that there are")
    func kinds() throws {
        try expect(parseKinds("register,once"), equals: [.register, .once])
        let error = #expect(throws: (any Error).self) { try parseKinds("register,tree") }
        let text = try require(error.map { "\($0)" })
        expect(text.contains("no kind 'tree'"))
        expect(text.contains("register, counter, hash"))
    }

    @Test("a port may be missing, and a pause may not")
    func options() throws {
        expect(PlainPort(argument: "none")?.number, equals: .some(nil))
        expectNil(PlainPort(argument: "0"))
        expect(Pause(argument: "50ms")?.milliseconds, equals: 50)
        expectNil(Pause(argument: "50"))
        expectNil(Pause(argument: "0ms"))
    }
}
