/// The paths that the seeds about eviction must reach.
package enum EvictionPath: String, CaseIterable, Sendable {
    case eviction = "evicted keys"
    case sparedKey = "keys rewritten after they were chosen"
    case hit = "hits"
    case miss = "misses"
    case protectedHit = "reads of keys that must stay"
    case fullNode = "runs that came near a limit"
    case fullQuota = "runs that came near a quota"
    case loweredLimit = "lowered limits"
}

package typealias EvictionMarks = PathMarks<EvictionPath>
