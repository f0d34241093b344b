import Expectations
import Journal
import NodeProtocol
import Primitives
import RESP
import ShardState
import Testing

@Suite struct RequestHintsTests {
    @Test(arguments: [
        ("GET k", FastPath.read), ("SET k v", .write), ("SET k v NX", .single),
        ("HSCAN k 0", .single), ("APPEND k v", .single), ("PUBLISH c m", .message),
        ("GET", .general), ("GET k l", .general), ("MGET k l", .general), ("BRPOP k 0", .general),
        ("PING", .general), ("UNKNOWN k", .general),
        ("SET k " + String(repeating: "v", count: 100), .general),
    ])
    func eligibilityFollowsRowAndSize(line: String, path: FastPath) throws {
        var bytes: [UInt8] = []
        bytes.append(request: line.split(separator: " ").map { Array($0.utf8) })
        var frame = RequestFrame()
        _ = try RequestParser().parse(bytes.span, into: &frame)
        var hints = RequestHints()
        let executor = CommandExecutor(
            LoopSettings(nodeID: NodeID(1), wal: WALSettings()), seed: 0)
        executor.classify(Request(bytes: bytes.span, frame: frame), byteLimit: 100, &hints)
        expect(hints.path, equals: path)
    }
}
