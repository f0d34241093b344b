/// Why a backup could not be taken, read or restored, or a file not imported.
package enum BackupFailure: Error, Equatable, Sendable, CustomStringConvertible {
    /// No node can be reached, or none does what is asked for.
    case unavailable(String)
    /// A file can't be written or read.
    case file(String)
    /// The file isn't a whole backup.
    case corrupt(String)
    /// The file is no whole RDB file, or has what can't be passed over.
    case badImport(String)
    /// The data directories can't supply the requested state.
    case badHistory(String)
    /// It would do harm, or the command line is wrong.
    case refused(String)
    /// The server that an import follows doesn't answer for now.
    case sourceLost(String)

    package var description: String {
        switch self {
        case .unavailable(let text), .file(let text), .badImport(let text), .refused(let text),
            .sourceLost(let text), .badHistory(let text):
            text
        case .corrupt(let text): "the backup can't be used: \(text)"
        }
    }
}

/// Adds what follows from it to a failure of the cluster.
func explaining<Result>(
    _ consequence: String, _ body: () throws(BackupFailure) -> Result
) throws(BackupFailure) -> Result {
    do throws(BackupFailure) {
        return try body()
    } catch {
        guard case .unavailable(let cause) = error else { throw error }
        guard cause.contains("OOM command not allowed") else {
            throw .unavailable("\(cause)\n\(consequence)")
        }
        throw .unavailable(
            "\(cause)\nThe data doesn't fit this cluster's memory limit. Data from a full cluster can exceed "
                + "an equal limit, so raise it with CONFIG SET until all keys are written.\n\(consequence)"
        )
    }
}
