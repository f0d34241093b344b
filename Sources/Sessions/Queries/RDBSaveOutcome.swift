/// How the writing of the node's RDB file has ended.
package enum RDBSaveOutcome: Sendable {
    /// `lossCount` counts each key once for each thing that the format can't hold.
    case saved(lossCount: Int)
    case failed(String)
}
