/// What a command does with a sharded stream.
package enum ShardedUse: Sendable {
    /// The stream's own key has the answer.
    case home
    case refused
    case xadd, xlen, xdel, xtrim, xack, xackdel, xdelex, xclaim, xnack, xcfgset, xautoclaim,
        xpending
    case xrange, xrevrange, xread, xreadgroup
    case groupCreate, groupSetID, groupDestroy, groupCreateConsumer, groupDeleteConsumer
    case information
    case streamSet, streamGet, streamEvery, streamScheduled, streamRedrive
    case delete, expire, memoryUsage
}
