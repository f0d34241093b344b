import Expectations
import Primitives
import Testing

@testable import Node
@testable import NodeProtocol
@testable import Replication
@testable import ShardState

@Suite("The message backlog after a restart") struct RecoveredBacklogTests {
    @Test("begins at the snapshot, so that an earlier feed meets a gap") func floor() throws {
        let rig = try LoopRig { $0.limits.snapshotLogByteCount = 4096 }
        rig.found()
        let client = rig.connect()
        for number in 0..<500 {
            _ = rig.run([["SET", "key:\(number % 50)", "\(number)"]], on: client)
            if number % 50 == 0 { rig.advance(milliseconds: 20) }
        }
        rig.advance(milliseconds: 200)
        let again = try LoopRig(directories: rig.directories)
        var floors: [(snapshot: LogIndex, backlog: LogIndex)] = []
        for core in again.cores {
            for shard in core.core.replicas.shards.indices {
                guard let stored = core.core.replicas.shards[shard].storedSnapshot else { continue }
                let floor = core.core.replicas.shards[shard].local.audience.backlog.floor
                floors.append((stored.metadata.index, floor.index))
            }
        }
        expect(!floors.isEmpty && floors.allSatisfy { $0.snapshot == $0.backlog })
    }
}
