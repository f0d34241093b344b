/// What every row of the command table must declare for routing, the fast paths and keyspace notifications.
package struct CommandBehavior: Sendable {
    package enum Duration: Sendable {
        /// Small requests are so fast that several share one reading of the clock. It can't have a ``WeighBody``.
        case brief
        case long
    }

    package enum Reach: Sendable {
        case namedKeys
        /// It may touch keys that its request doesn't declare, as the patterns of `SORT` do.
        case anyKeys
    }

    /// Which replica may serve a read.
    package enum Replica: Equatable, Sendable {
        /// Any replica at the read index. The read must not block or coordinate. It must have ``Reach/namedKeys``, because
        /// followers report key accesses to the leader.
        case follower
        case leader
        /// The leader, because the reply depends on a replica's memory layout. Scripts run the substitute, if there is one.
        case perReplica(ScriptWalks.Substitute?)
    }

    package let duration: Duration
    package var reach = Reach.namedKeys
    package var replica = Replica.leader
    package var events = KeyEventRule.none
    package var misses = MissRule.none
    package var accessesData = true

    package static func read(
        _ duration: Duration, _ reach: Reach, _ replica: Replica, misses: MissRule = .all
    ) -> Self {
        Self(duration: duration, reach: reach, replica: replica, misses: misses)
    }

    package static func write(
        _ duration: Duration, _ reach: Reach, _ events: KeyEventRule, misses: MissRule = .none
    ) -> Self {
        Self(duration: duration, reach: reach, events: events, misses: misses)
    }

    /// For commands without a ``ReadBody`` or ``WriteBody``: connection state, administration and pub/sub.
    package static func server(_ duration: Duration) -> Self {
        Self(duration: duration, accessesData: false)
    }
}

/// Special treatment that few commands need. `COMMAND` doesn't report it.
package enum CommandTrait: Sendable {
    /// It makes its transaction idempotent.
    case once
    /// A cluster-wide `CLIENT PAUSE` admits it: it ends the pause, or is part of a library's handshake.
    case passesPause
    /// It acts on the whole cluster but would stay local on a Redis replica, so the replica port refuses it.
    case clusterWide
    /// It only describes its own connection, so a transaction's atomic part may include it.
    case describesConnection
    /// It changes how replies are sent, so it can't be queued.
    case changesReplies
    /// In a transaction, it never runs before the atomic part.
    case runsLast
    case deletesUsers
    /// Its last key becomes as large as its first.
    case copiesFirstKey
    /// Its first key becomes at least as large as each of the others.
    case unitesSources
    /// Its estimate is what its key needs to reach a length, so the largest one for a key covers the others.
    case extendsString
    /// A read whose reply is drawn at random.
    case drawsAtRandom
}

/// How replies are merged when a request is split by slot. Commands that promise all or nothing are not split.
package enum Splitting: Sendable {
    case values
    case sum
    case allOK
}
