import Commands
import NodeProtocol
import Primitives
import Topology

extension ClusterMetadata {
    /// The parameters and users as a backup stores them: names and values in turn.
    package var backupParameters: [String] {
        var texts = [DatabaseID.kindSetting, plainDatabaseZero.kindName]
        for (name, value) in parameters
        where name != BackupRecord.key && !DeclaredUsersMarker.isMarker(name)
            && !DisabledCommandsMarker.isMarker(name)
        {
            texts += [name, value]
        }
        for (name, record) in users {
            let words = [name.bytes] + User(decoding: record.rules).words
            let digits = [UInt8](sizedWords: words).hexadecimalDigits
            texts += [BackupCommands.userParameter, String(decoding: digits, as: UTF8.self)]
        }
        return texts
    }
}
