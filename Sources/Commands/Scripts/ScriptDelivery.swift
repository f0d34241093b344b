import Lua
import Primitives
import RESP

/// Copies scripts that a node has seen in `EVAL` to the shards that lack them, unless they have been flushed since.
///
/// ```
/// SCRIPT-PROBE sha1 [sha1 ...]    → time of the last flush (0: none), present time, a Presence for each script
/// SCRIPT-KEEP flush-time text     → 1, or 0 if the shard has been flushed again
/// ```
package struct ScriptDelivery: Sendable {
    package struct Item: Sendable {
        package let digits: [UInt8]
        package let text: [UInt8]
        /// When a client sent the text, in milliseconds of the node's monotonic clock.
        package var sentAt: Int64

        /// `nil` for a text that is too long to be a script.
        package init?(_ text: Span<UInt8>, sentAt: Int64) {
            guard text.count <= Script.byteLimit else { return nil }
            (digits, self.sentAt) = (ScriptID(of: text).digits, sentAt)
            self.text = [UInt8](copying: text)
        }
    }

    enum Presence: Int {
        case absent = 0
        /// Seen since the last flush, but not stored, or close to eviction.
        case seen = 1
        case stored = 2
    }

    /// A shard's reply to `SCRIPT-PROBE`.
    private struct Probe {
        let flushedAt: Int64
        let present: Int64
        let presences: [Presence]

        init?(_ reply: Reply, count: Int) {
            guard let numbers = reply.elements?.compactMap(\.number), numbers.count == count + 2
            else { return nil }
            (flushedAt, present) = (Int64(numbers[0]), Int64(numbers[1]))
            presences = numbers.dropFirst(2).map { Presence(rawValue: Int($0)) ?? .absent }
        }
    }

    /// An `EVAL` this long after a flush came later even if the shard's clock has changed with its leader.
    private static let clockMarginMilliseconds: Int64 = 1000
    /// How far apart two shards may apply one `SCRIPT FLUSH`.
    static let flushSpreadMilliseconds: Int64 = 10_000

    private let items: [Item]
    private let allShards: [SlotID]

    /// `allShards` has one slot of each shard.
    package init(_ items: [Item], allShards: [SlotID]) {
        (self.items, self.allShards) = (items, allShards)
    }

    /// Serves the shards of `slots` one by one, which bounds the bytes in flight. Answers 1 if all of them store all scripts.
    package func step(to slots: ArraySlice<SlotID>, isComplete: Bool = true) -> PartitionStep {
        guard let slot = slots.first else { return .answer(.integer(isComplete ? 1 : 0)) }
        return .ask([probe(slot)]) { replies, now in
            guard let target = Probe(replies[0], count: items.count) else {
                return .answer(.integer(0))
            }
            let missing = items.indices.filter { target.presences[$0] != .stored }
            let store: @Sendable ([Int]) -> PartitionStep = { valid in
                let time = Array("\(target.flushedAt)".utf8)
                return Self.keep(valid.map { .init(.keepScript, [time, items[$0].text], slot) }) {
                    step(
                        to: slots.dropFirst(),
                        isComplete: isComplete && $0 && valid.count == missing.count)
                }
            }
            let latestFlush =
                now - (target.present - target.flushedAt) + Self.clockMarginMilliseconds
            let certain = missing.filter {
                target.flushedAt == 0 || target.presences[$0] == .seen
                    || items[$0].sentAt > latestFlush
            }
            guard certain.count < missing.count else { return store(certain) }
            // If an `EVAL` followed the flush, its shard has seen the script. A shard that the flush has yet to reach proves nothing.
            return .ask(allShards.map(probe)) { replies, _ in
                let witnesses = replies.compactMap { Probe($0, count: items.count) }.filter {
                    $0.flushedAt > max(0, target.flushedAt - Self.flushSpreadMilliseconds)
                }
                return store(
                    missing.filter { index in
                        certain.contains(index)
                            || witnesses.contains { $0.presences[index] != .absent }
                    })
            }
        }
    }

    private func probe(_ slot: SlotID) -> PartitionRequest {
        PartitionRequest(.probeScripts, items.map(\.digits), slot)
    }

    /// Sends the idempotent `requests`, again after a failover, and tells `next` whether all succeeded.
    private static func keep(
        _ requests: [PartitionRequest], attempt: Int = 1,
        next: @escaping @Sendable (Bool) -> PartitionStep
    ) -> PartitionStep {
        .ask(requests) { replies, _ in
            guard attempt < StorePlan.attemptLimit, replies.contains(where: \.isOfFailover) else {
                return next(replies.allSatisfy { $0.number == 1 })
            }
            return keep(requests, attempt: attempt + 1, next: next)
        }
    }

    // MARK: On the shard

    /// Executes `SCRIPT-PROBE`.
    package static func probe(
        _ request: borrowing Request, _ store: inout ScriptStore, present: Int64,
        _ reply: inout ReplyWriter
    ) {
        reply.array(request.count + 1)
        reply.integer(store.flushedAt)
        reply.integer(present)
        for index in 1..<request.count {
            let presence = ScriptID(digits: request[index]).map { store.presence(of: $0) }
            reply.integer((presence ?? .absent).rawValue)
        }
    }

    /// Executes `SCRIPT-KEEP` in the log entry at `index`.
    package static func keep(
        _ request: borrowing Request, _ store: inout ScriptStore, _ lua: LuaEngine, index: UInt64,
        _ reply: inout ReplyWriter
    ) throws(CommandError) {
        guard request.count == 3 else { throw .syntax }
        guard request[1].decimalInteger() == store.flushedAt else { return reply.integer(0) }
        let script = try Script(request[2])
        _ = try lua.compile(script.source)
        let isLoaded = store[script.source.id].map { $0.usedAt == nil } ?? false
        if !isLoaded { store.noteUse(of: script, at: index) }
        reply.integer(1)
    }
}
