import Expectations
import Primitives
import Testing
import Topology

@Suite("Parameters in the directory") struct ParameterTests {
    @Test("a change is made once, however often it is proposed") func once() {
        var metadata = Samples.registered(3)
        expect(metadata.apply(Samples.setting("timeout", "7", number: 1)), equals: .applied)
        expect(metadata.apply(Samples.setting("timeout", "8", number: 2)), equals: .applied)
        expect(metadata.apply(Samples.setting("timeout", "7", number: 1)), equals: .unchanged)
        expect(metadata.apply(Samples.setting("timeout", "8", number: 2)), equals: .unchanged)
        expect(metadata.parameters["timeout"], equals: "8")
        // Another process of the node begins anew; so does another node.
        expect(
            metadata.apply(Samples.setting("timeout", "9", process: 4, number: 1)),
            equals: .applied)
        expect(metadata.apply(Samples.setting("save", "", number: 1, node: 2)), equals: .applied)
        expect(metadata.parameters["timeout"] == "9" && metadata.parameters["save"] == "")
    }

    @Test("what makes no sense changes nothing")
    func refusals() {
        var metadata = Samples.registered(3)
        let before = metadata
        let long = String(repeating: "x", count: 2000)
        for command in [
            Samples.setting("timeout", "7", number: 1, node: 8),
            Samples.setting("", "7", number: 1), Samples.setting(long, "7", number: 1),
            Samples.setting("timeout", long, number: 1),
            Samples.setting("timeout", "a\nb", number: 1),
        ] {
            guard case .refused = metadata.apply(command) else {
                Issue.record("\(command) was not refused")
                continue
            }
        }
        expect(metadata, equals: before)
    }

    @Test("a node that is removed leaves no mark") func removal() {
        var metadata = Samples.registered(3)
        _ = metadata.apply(Samples.setting("timeout", "7", number: 1, node: 3))
        expect(metadata.parameterChanges.count, equals: 1)
        expect(metadata.apply(.removeNode(NodeID(3))), equals: .applied)
        expect(metadata.parameterChanges.isEmpty && metadata.parameters["timeout"] == "7")
    }
}
