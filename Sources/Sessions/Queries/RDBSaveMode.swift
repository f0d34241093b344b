/// How a client has asked for the node's RDB file.
package enum RDBSaveMode: Sendable {
    /// `SAVE`: the reply waits for the file.
    case foreground
    /// `BGSAVE`: refused while a save is in progress.
    case background
    /// `BGSAVE SCHEDULE`: queued behind a save in progress.
    case scheduled
}
