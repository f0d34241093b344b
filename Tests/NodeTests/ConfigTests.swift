import Expectations
import Node
import Primitives
import Testing
import Topology

@testable import NodeProtocol

@Suite("CONFIG") struct ConfigTests {
    private func bootstrapped(_ adjust: (inout LoopSettings) -> Void = { _ in }) throws -> LoopRig {
        let rig = try LoopRig(adjust: adjust)
        rig.found()
        return rig
    }

    /// Does what the control plane does with the last change that a loop asked for, and lets the metadata have it.
    private func carryOut(_ rig: LoopRig, number: UInt64) {
        guard let (ticket, values) = rig.changes.last else { return }
        let mark = ParameterChangeMark(process: 1, number: number)
        rig.post(
            .proposeMetadata(
                .setParameters(
                    ParameterChange(node: LoopRig.node, mark: mark, values: values))), to: 0)
        rig.advance(milliseconds: 100)
        rig.post(.parametersChanged(ticket: ticket, epoch: rig.metadataEpoch, count: nil), to: 0)
    }

    @Test("SET is answered once this loop uses the value, and the next request waits") func order()
        throws
    {
        let rig = try bootstrapped()
        let client = rig.connect()
        expect(
            rig.run(
                [
                    ["CONFIG", "SET", "TIMEOUT", "7", "maxmemory", "1kb"],
                    ["CONFIG", "GET", "timeout"],
                ], on: client), equals: "")
        let change = try require(rig.changes.last)
        expect(
            change.values,
            equals: [ParameterValue("maxmemory", "1024"), ParameterValue("timeout", "7")])
        // The control plane is ahead of this loop: the answer waits for the metadata.
        rig.post(
            .parametersChanged(ticket: change.ticket, epoch: rig.metadataEpoch + 1, count: nil),
            to: 0)
        expect(rig.takeReceived(client.id), equals: "")
        carryOut(rig, number: 1)
        rig.advance(milliseconds: 20)
        expect(
            rig.takeReceived(client.id), equals: "+OK\r\n*2\r\n$7\r\ntimeout\r\n$1\r\n7\r\n")
    }

    @Test("a change that could not be made says so") func refused() throws {
        let rig = try bootstrapped()
        let client = rig.connect()
        expect(rig.run([["CONFIG", "SET", "timeout", "7"], ["PING"]], on: client), equals: "")
        let ticket = try require(rig.changes.last).ticket
        rig.post(.parametersRefused(ticket: ticket, "UNCERTAIN who knows"), to: 0)
        rig.advance(milliseconds: 20)
        expect(rig.takeReceived(client.id), equals: "-UNCERTAIN who knows\r\n+PONG\r\n")
        expect(rig.counters().unknownOutcomes, equals: 1)
    }

    @Test("a client that is gone gets no answer, and nobody else gets it") func gone() throws {
        let rig = try bootstrapped()
        let client = rig.connect()
        _ = rig.run([["CONFIG", "SET", "timeout", "0"]], on: client)
        rig.disconnect(client)
        let other = rig.connect()
        carryOut(rig, number: 1)
        expect(rig.takeReceived(other.id), equals: "")
        expect(rig.run([["PING"]], on: other), equals: "+PONG\r\n")
    }

    @Test("a fixed parameter can only be set to the value that it has") func settled() throws {
        let rig = try bootstrapped()
        let client = rig.connect()
        expect(rig.run([["CONFIG", "SET", "appendonly", "yes"]], on: client), equals: "+OK\r\n")
        expect(
            rig.run([["CONFIG", "SET", "appendonly", "no"]], on: client),
            equals:
                "-ERR CONFIG SET failed (possibly related to argument 'appendonly') - it can't be "
                + "changed while the node runs. Every write goes to the write-ahead log (WAL).\r\n")
        expect(rig.changes.isEmpty)
        expect(
            rig.run([["CONFIG", "GET", "port"]], on: client),
            equals: "*2\r\n$4\r\nport\r\n$4\r\n7000\r\n")
    }

    @Test("proto-max-bulk-len bounds an argument, and the file's limit is what it was at first")
    func bulkLength() throws {
        let rig = try bootstrapped { $0.limits.requests.bulkByteCount = 3 << 20 }
        let client = rig.connect()
        let large = resp(["ECHO", String(repeating: "x", count: 2 << 20)])
        expect(rig.send(large, on: client).hasPrefix("$2097152\r\n"))
        expect(
            rig.run([["CONFIG", "GET", "proto-max-bulk-len"]], on: client)
                .hasSuffix("$7\r\n3145728\r\n"))
        _ = rig.run([["CONFIG", "SET", "proto-max-bulk-len", "1mb"]], on: client)
        carryOut(rig, number: 1)
        expect(rig.takeReceived(client.id), equals: "+OK\r\n")
        expect(rig.send(large, on: client), equals: "-ERR Protocol error: invalid bulk length\r\n")
    }

    @Test("hash-max-listpack-* and their older names bound the hashes in one block")
    func compactHashes() throws {
        let rig = try bootstrapped()
        let client = rig.connect()
        func encoding(of key: String) -> String {
            rig.run([["OBJECT", "ENCODING", key]], on: client)
        }
        func set(_ name: String, _ value: String, number: UInt64) {
            _ = rig.run([["CONFIG", "SET", name, value]], on: client)
            carryOut(rig, number: number)
            expect(rig.takeReceived(client.id), equals: "+OK\r\n")
        }
        let (compact, spread) = ("$8\r\nlistpack\r\n", "$9\r\nhashtable\r\n")
        _ = rig.run([["HSET", "h", "a", "1", "b", "2", "c", "3"]], on: client)
        expect(encoding(of: "h"), equals: compact)
        set("hash-max-ziplist-entries", "2", number: 1)
        expect(encoding(of: "h"), equals: compact)
        _ = rig.run([["HSET", "h", "a", "4"], ["HSET", "i", "a", "1", "b", "2"]], on: client)
        expect(encoding(of: "h"), equals: spread)
        expect(encoding(of: "i"), equals: compact)
        set("hash-max-listpack-value", "3", number: 2)
        _ = rig.run([["HSET", "i", "a", "1234"]], on: client)
        expect(encoding(of: "i"), equals: spread)
        expect(
            rig.run([["HMGET", "i", "a", "b"]], on: client),
            equals: "*2\r\n$4\r\n1234\r\n$1\r\n2\r\n")
    }

    @Test("new shards, and those of a node that starts, make hashes by the parameters")
    func newShards() throws {
        let rig = try LoopRig()
        rig.found(parameters: [ParameterValue("hash-max-listpack-entries", "2")])
        let hashes = [
            ["HSET", "h", "a", "1", "b", "2"], ["HSET", "i", "a", "1", "b", "2", "c", "3"],
        ]
        let encodings = [["OBJECT", "ENCODING", "h"], ["OBJECT", "ENCODING", "i"]]
        let expected = "$8\r\nlistpack\r\n$9\r\nhashtable\r\n"
        let client = rig.connect()
        expect(rig.run(hashes + encodings, on: client), equals: ":2\r\n:3\r\n" + expected)
        let again = try LoopRig(directories: rig.directories)
        again.advance(milliseconds: 3000)
        expect(again.run(encodings, on: again.connect()), equals: expected)
    }

    @Test("timeout closes idle clients, and none that waits") func timeout() throws {
        let rig = try bootstrapped()
        let idle = rig.connect()
        let waiting = rig.connect()
        _ = rig.run([["CONFIG", "SET", "timeout", "2"]], on: idle)
        carryOut(rig, number: 1)
        let busy = rig.connect()
        rig.isDiskSlow = true
        _ = rig.run([["SET", "{b}", "1"]], on: waiting)
        for _ in 0..<4 {
            rig.advance(milliseconds: 1000)
            expect(rig.run([["PING"]], on: busy), equals: "+PONG\r\n")
        }
        expect(rig.closed, equals: [idle.id])
    }

    @Test("RESETSTAT sets the counts to 0 on every loop", arguments: [1, 2])
    func resetStatistics(loops: Int) throws {
        let rig = try LoopRig(directories: (0..<loops).map { _ in MemoryDirectory() })
        rig.found()
        let client = rig.connect()
        let other = rig.connect(loop: loops - 1)
        for _ in 0..<3 { _ = rig.run([["PING"], ["NOSUCH"]], on: other) }
        expect(rig.run([["CONFIG", "RESETSTAT"]], on: client), equals: "+OK\r\n")
        let reply = rig.run([["INFO", "stats"]], on: client)
        expect(reply.contains("total_commands_processed:1\r\n"))
        expect(reply.contains("total_error_replies:0\r\n"))
        expect(reply.contains("total_connections_received:0\r\n"))
    }
}
