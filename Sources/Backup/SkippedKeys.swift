import Keyspace
import RESP

/// The keys that a restore which keeps existing keys has not written.
package struct SkippedKeys: Sendable {
    /// Includes a key whose write was repeated after its reply was lost.
    package private(set) var existingCount = 0
    package private(set) var expiredCount = 0

    mutating func count(_ reply: Reply) {
        switch reply.text.flatMap(RestoreResult.init) {
        case .exists, .sameStream: existingCount += 1
        case .expired: expiredCount += 1
        case .written, nil: break
        }
    }
}
