import Keyspace
import Primitives
import RESP

/// Ways to announce work. Like ``willWork(_:)``, each may suspend the command, which must not have changed anything yet.
extension ExecutionContext {
    /// Whether commands that would block the event loop for long are refused, instead of being moved to a worker thread.
    package var hasElementLimits: Bool { featureVersion < FeatureVersion.longCommands }

    /// The default limit for a request on an event loop: about 10 ms.
    package static var standardInlineWork: Int { 8 << 20 }
    /// Work that takes about a third of a second.
    private static let passLimit = 256 << 20
    /// The work of writing a short string to a reply.
    package static let workOfReplyItem = 32

    /// Announces and counts work that is the same on all replicas.
    @inline(__always)
    package mutating func willDo(commonWork work: Int) throws(CommandError) {
        try willWork(work)
        report.add(commonWork: work)
    }

    /// Announces and counts that a command adds, removes or looks up so many elements one by one.
    package mutating func willPass(_ count: Int, of type: ValueType) throws(CommandError) {
        let cost = type.copiedElementByteCount
        guard count * cost <= Self.passLimit || !hasElementLimits else {
            throw CommandError(
                "ERR the command would work on \(count) elements while all other clients wait; "
                    + "the most is \(Self.passLimit / cost). Nothing was done: work on fewer at a time"
            )
        }
        try willDo(commonWork: count * cost)
    }

    /// Announces and counts changes of set members' deadlines. Each is kept in two trees, like a sorted set's member.
    package mutating func willChangeDeadlines(_ count: Int) throws(CommandError) {
        try willPass(count, of: .sortedSet)
    }

    /// Announces the removal of a range. That takes O(log n), except in a script, whose undo log copies the elements.
    @inline(__always)
    package mutating func willRemove(
        _ positions: Range<Int>, at place: borrowing Place, in keyspace: borrowing Keyspace
    )
        throws(CommandError)
    {
        guard isInScript, inlineWork < .max, !positions.isEmpty else { return }
        let elements = keyspace.elements(at: place)
        guard positions.count < elements.count else { return }
        let work = positions.count * 64
        try willWork(work)
        try willWork(work + elements.byteCount(at: positions))
    }

    // MARK: Replies

    /// Announces a reply that takes `work` beside copying its strings. Their bytes are metered by lowering the writer's limit,
    /// which costs nothing per element.
    ///
    /// - Returns: The limit to pass to ``didReply(_:restoring:)``. Nothing may throw in between.
    @inline(__always)
    package mutating func willReply(_ reply: inout ReplyWriter, work: Int = 0) throws(CommandError)
        -> Int
    {
        let byteLimit = reply.byteLimit
        if reply.isDiscarding { return byteLimit }
        try willWork(work)
        if inlineWork < byteLimit &- reply.replyStart {
            reply.byteLimit = reply.replyStart &+ inlineWork
        }
        return byteLimit
    }

    /// Copying a larger value would stall the event loop for over 0.1 s. Smaller ones are faster without the detour through the log.
    package static var inlineValueByteLimit: Int { 64 << 20 }

    /// Announces and writes one value.
    @inline(__always)
    package mutating func write(_ value: Span<UInt8>, to reply: inout ReplyWriter)
        throws(CommandError)
    {
        if value.count > Self.inlineValueByteLimit, !reply.isDiscarding {
            try willWork(value.count)
        }
        reply.bulk(value)
    }

    /// Suspends the command if its reply has outgrown the event loop.
    @inline(__always)
    package mutating func didReply(_ reply: inout ReplyWriter, restoring byteLimit: Int)
        throws(CommandError)
    {
        let wasCutShort = reply.isTooLong && reply.byteLimit < byteLimit
        reply.byteLimit = byteLimit
        guard wasCutShort else { return }
        reply.dropReply()
        try willWork(.max)
    }
}
