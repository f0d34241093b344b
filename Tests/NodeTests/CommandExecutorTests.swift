import Commands
import Expectations
import Primitives
import RESP
import Testing

@testable import Node
@testable import ShardState

@Suite("Running commands, alone") struct CommandExecutorTests {
    private let location = KeyLocation(sharded: SlotID(key: [UInt8]("key".utf8).span))

    private func machine() -> StateMachine {
        let machine = StateMachine(kind: .shard)
        machine.makeReady(hashSecret: 3, slots: ServedSlots())
        return machine
    }

    /// What a command is answered on `machine`.
    private func run(_ words: String..., on machine: StateMachine) -> String {
        var executor = CommandExecutor(ComponentRig.settings(), seed: 1)
        var writer = ReplyWriter()
        let bytes = [UInt8](resp(words).utf8)
        var frame = RequestFrame()
        guard let row = executor.parseKept(bytes.span, into: &frame) else { return "unknown" }
        let request = Request(bytes: bytes.span, frame: frame)
        var context = ExecutionContext(now: 1000, database: .sharded, slot: location.slot)
        if executor.table.rows[row].kind.isWrite {
            executor.write(row, request, on: machine, &context, into: &writer)
        } else {
            executor.read(row, request, on: machine, &context, into: &writer)
        }
        return String(decoding: writer.bytes, as: UTF8.self)
    }

    @Test("a write changes the state that reads see") func readAndWrite() {
        let machine = machine()
        expect(run("SET", "key", "value", on: machine), equals: "+OK\r\n")
        expect(run("GET", "key", on: machine), equals: "$5\r\nvalue\r\n")
    }

    @Test("an error is the whole reply, and changes nothing") func error() {
        let machine = machine()
        _ = run("SET", "key", "value", on: machine)
        expect(run("INCR", "key", on: machine).hasPrefix("-ERR value is not an integer"))
        expect(run("HGET", "key", "field", on: machine).hasPrefix("-WRONGTYPE"))
        expect(run("GET", "key", on: machine), equals: "$5\r\nvalue\r\n")
    }

    @Test("a write that changes nothing has its reply without an entry") func dryRun() {
        let machine = machine()
        var executor = CommandExecutor(ComponentRig.settings(), seed: 1)
        for isSet in [false, true] {
            if isSet { _ = run("SET", "key", "value", on: machine) }
            withRequest("SET", "key", "other", "NX") { request in
                var writer = ReplyWriter()
                var context = executor.readContext(
                    at: location, index: LogIndex(1), appliedStamp: 1000, present: 1000)
                let row = executor.table.find(request) ?? -1
                let isFinal = executor.dryRun(row, request, on: machine, &context, into: &writer)
                expect(isFinal, equals: isSet)
                if isSet { expect(writer.bytes, equals: [UInt8]("$-1\r\n".utf8)) }
            }
        }
    }
}
