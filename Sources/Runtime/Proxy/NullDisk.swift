import Journal
import Node
import NodeProtocol
import Primitives

/// The disk of a proxy's event loop. Without replicas its WAL has only opening and closing records, which are discarded.
struct NullDisk: WALDisk {
    func files() -> [WALFile] { [] }

    func read(_ file: WALFile) -> [UInt8] { [] }

    static func makeCore(_ settings: LoopSettings, now: Moment, seed: UInt64) throws -> LoopCore {
        let recovery = try WriteAheadLog.recover(
            from: NullDisk(), settings: settings.wal, bootID: 0, seed: seed, now: now)
        return try LoopCore(
            settings: settings, recovery: recovery, disk: NullDisk(), bootID: 0, seed: seed,
            now: now)
    }

    static func complete(_ request: DiskRequest, of shell: LoopShell, now: Moment) {
        shell.needsEndOfTurn = true
        shell.core.diskCompleted(.done, now: now)
        if case .createSegment = request { shell.core.segmentMade(.done, now: now) }
    }
}
