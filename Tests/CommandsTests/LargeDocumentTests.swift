import Commands
import Expectations
import Keyspace
import Primitives
import Testing
import Workloads

@Suite("Large documents") struct LargeDocumentTests {
    /// The variants have the same size, but their parts lie at different offsets.
    private func document(variant: Int) -> [UInt8] {
        let items = (0..<900).map { #"{"id":\#($0),"tags":["a","b"]}"# }.joined(separator: ",")
        let names = (0..<900).map { #""f\#($0)":\#($0)"# }.joined(separator: ",")
        let parts = [
            #""items":[\#(items)]"#, #""names":{\#(names)}"#,
            #""text":"\#(String(repeating: #"a\"b\n"#, count: 2000))""#,
        ]
        return Array("{\((parts[variant...] + parts[..<variant]).joined(separator: ","))}".utf8)
    }

    private func makeRunner() -> SuspendingRunner {
        var runner = SuspendingRunner()
        (runner.context.featureVersion, runner.checksState) = (FeatureVersion.json, false)
        return runner
    }

    /// The memory that the keys themselves don't explain, apart from their tables and deadlines.
    private func hasOutline(_ keyspace: borrowing Keyspace) -> Bool {
        keyspace.memoryByteCount > keyspace.byteCount + 1500
    }

    private func drawUse(_ random: inout SeededGenerator) -> String {
        let (key, number) = (random.choice(of: ["a", "a", "b"]), random.below(950))
        return random.choice(of: [
            "JSON.GET \(key) $.items[\(number)] $.names.f\(number)", "JSON.STRLEN \(key) $.text",
            "JSON.ARRLEN \(key) $.items", "JSON.OBJLEN \(key) $.names", "JSON.MGET a b $.items[-1]",
            "JSON.SET \(key) $.names.f\(number) [\(number)]", "JSON.DEL \(key) $.names.f\(number)",
            "JSON.ARRINSERT \(key) $.items \(number) {}", "JSON.ARRPOP \(key) $.items \(number)",
            "JSON.NUMINCRBY \(key) $.items[\(number):\(number + 200):70].id 999",
            #"JSON.STRAPPEND \#(key) $.text '"x\u0001"'"#, "PEXPIRE \(key) 1000",
            #"JSON.MERGE \#(key) $ '{"names":{"f\#(number)":null},"n\#(number)":1}'"#,
        ])
    }

    @Test(
        "outlines change no reply and no common work, whatever happens to their keys",
        arguments: 0..<3 as Range<UInt64>)
    func outlines(seed: UInt64) throws {
        var random = SeededGenerator(seed: seed)
        // Renaming a key discards its outline, so the judge has none.
        var judge = makeRunner()
        var subject = makeRunner()
        var (isRecording, outlinedCount) = (false, 0)
        for step in 0..<1500 {
            var (line, more) = (drawUse(&random), [[UInt8]]())
            switch step < 2 ? step : random.below(250) {
            case 0, 3: (line, more) = ("JSON.SET a $", [document(variant: random.below(3))])
            case 1, 4: (line, more) = ("JSON.MSET b $", [document(variant: random.below(3))])
            case 2:
                line = random.choice(of: ["RENAME b a", "COPY a b REPLACE", "COPY b a REPLACE"])
            case 5..<9:
                if isRecording {
                    subject.keyspace.rollBack()
                    judge.keyspace.rollBack()
                } else {
                    subject.keyspace.beginUndo()
                    judge.keyspace.beginUndo()
                }
                isRecording.toggle()
            default: break
            }
            let outcomes = (
                subject.run(line, more, inlineWork: 1 << (14 + random.below(8))),
                judge.run(line, more)
            )
            try require(outcomes.0 == outcomes.1, "\(line)")
            for line in ["RENAME a x", "RENAME x a", "RENAME b x", "RENAME x b"] { judge.run(line) }
            if hasOutline(subject.keyspace) { outlinedCount += 1 }
        }
        if isRecording {
            subject.keyspace.commitUndo()
            judge.keyspace.commitUndo()
        }
        let texts = (subject.run("JSON.MGET a b $"), judge.run("JSON.MGET a b $"))
        expect(texts.0 == texts.1 && outlinedCount > 500)
    }

    @Test(
        "only repeated long scans make an outline, which leaves with its text",
        arguments: ["DEL a", "FLUSHDB", "SET a x", "JSON.SET a $ 1", "JSON.CLEAR a", "RENAME a b"])
    func memory(removal: String) {
        var runner = makeRunner()
        runner.run("JSON.SET a $", [document(variant: 0)])
        var states: [Bool] = []
        for lines in [
            Array(repeating: "JSON.NUMINCRBY a $.items[0].id 1", count: 100),
            ["JSON.TYPE a $.text"],
            Array(repeating: "JSON.TYPE a $.text", count: 6),
            ["PEXPIRE a 1000", "JSON.SET a $.new 1"], [removal],
        ] {
            for line in lines { runner.run(line) }
            states.append(hasOutline(runner.keyspace))
        }
        expect(states, equals: [false, false, true, true, false])
    }
}
