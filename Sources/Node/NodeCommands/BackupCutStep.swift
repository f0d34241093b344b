import Commands
import RESP

/// An option of `BACKUP.SHARD`, with which a client begins the snapshots of all shards between two loans (docs/internals/backup.md).
enum BackupCutStep {
    case prepare
    /// 0 milliseconds end the hold.
    case hold(holder: Int64, milliseconds: Int64)
    case pin(owner: Int64, rulesVersion: Int64)

    private static let holdLimitMilliseconds: Int64 = 5000

    init(_ request: borrowing Request) throws(CommandError) {
        if request.count == 3, request[2].equalsIgnoringCase(text: "prepare") {
            self = .prepare
            return
        }
        guard request.count == 5 else { throw .syntax }
        guard let id = request.integer(3), let number = request.integer(4), id >= 0, number >= 0
        else { throw .notInteger }
        if request[2].equalsIgnoringCase(text: "pin") {
            self = .pin(owner: id, rulesVersion: number)
            return
        }
        guard request[2].equalsIgnoringCase(text: "hold") else { throw .syntax }
        guard number <= Self.holdLimitMilliseconds else {
            throw CommandError("ERR a hold lasts at most \(Self.holdLimitMilliseconds) ms")
        }
        self = .hold(holder: id, milliseconds: number)
    }
}
