package import Backup
package import Bench
package import CommandLineSupport

extension BackupFailure: ExitFailure {
    package var status: ProcessStatus {
        switch self {
        case .unavailable, .sourceLost: .unavailable
        case .file: .disk
        case .corrupt, .badImport, .badHistory: .badData
        case .refused: .usage
        }
    }
}

extension BenchFailure: ExitFailure {
    package var status: ProcessStatus {
        switch self {
        case .unreachable: .unavailable
        case .wrongReply: .internalError
        case .impossible: .usage
        }
    }
}
