import Commands
import DequeModule
import Keyspace
import Primitives
import Sessions
import ShardState

/// Sends the messages of transactions and scripts to their channels' homes, as a client would. Only used below
/// ``FeatureVersion/loggedMessages``, because older releases don't know the requests of ``MessageRelay``.
///
/// A message is sent once. If its owner doesn't confirm it, that owner is told of the doubt until it confirms that. The
/// reply waits for it too, for a while: what the client publishes next must not reach a subscriber who has missed this.
package struct Announcements {
    private struct Request {
        /// `nil` for the end of a term.
        let topic: (kind: TopicKind, channel: [UInt8])?
        /// The announcements that wait for it.
        let numbers: [UInt64]
    }

    /// The requests to one owner, in a session of their own: an owner that is down delays no other one's.
    private struct Line {
        let session: SessionIndex
        var requests = Deque<Request>()
    }

    private var unsent = Deque<Announcement>()
    /// How many messages of the first one are sent, if it takes several turns.
    private var sentCount = 0
    private var waiting = SortedMap<
        UInt64, (announcement: Announcement, openCount: Int, since: Instant)
    >()
    private var lastNumber: UInt64 = 0
    private var lines = SortedMap<GroupID, Line>()
    /// Those to be sent, by their channels' names, each behind its ``TopicKind``, with the announcements that wait for them.
    private var doubts = NameTable<[UInt64]>()
    private var doubtsSentAt = Instant.zero
    /// Terms that are over, each with the number of the last announcement before.
    private var endedTerms: [(group: GroupID, term: Term, number: UInt64)] = []

    package init() {}

    package var hasUnsent: Bool { !unsent.isEmpty || !doubts.isEmpty || !endedTerms.isEmpty }

    /// Whether messages of committed requests have yet to leave.
    package var hasBacklog: Bool { !unsent.isEmpty }

    package var isIdle: Bool { !hasUnsent && lines.values.allSatisfy { $0.requests.isEmpty } }

    /// The shards whose replies wait behind an announcement that takes several turns.
    package var delayedGroups: [GroupID] { sentCount > 0 ? unsent.compactMap(\.group) : [] }

    package mutating func add(_ announcement: Announcement) { unsent.append(announcement) }

    private mutating func doubt(_ channel: [UInt8], _ kind: TopicKind, of numbers: [UInt64]) {
        let name = [kind.rawValue] + channel
        doubts[valueAt: doubts.insert(name.span, []).index] += numbers
    }

    /// Hands out the requests to be made now, each with the session for it.
    package mutating func takeRequests(
        now: Moment, using services: inout LoopServices
    ) -> [(session: SessionIndex, words: [[UInt8]], isNew: Bool)] {
        var requests: [(slot: SlotID, request: Request, words: [[UInt8]])] = []
        let owners = services.channelOwners
        func add(_ kind: TopicKind, _ channel: [UInt8], _ numbers: [UInt64], _ words: [[UInt8]]) {
            requests.append(
                (
                    owners.slot(of: channel.span, kind),
                    Request(topic: (kind, channel), numbers: numbers),
                    words
                ))
        }
        if now.boot.milliseconds(since: doubtsSentAt) >= doubtPauseMilliseconds, !doubts.isEmpty {
            doubtsSentAt = now.boot
            for item in doubts.items {
                let (kind, channel) = (
                    TopicKind(rawValue: item.name[0]) ?? .channel, Array(item.name[1...])
                )
                add(kind, channel, item.value, MessageCommands.request(doubting: channel, kind))
            }
            doubts = NameTable()
        }
        while let announcement = unsent.first {
            if let (group, term) = announcement.lastOf {
                endedTerms.append((group, term, lastNumber))
                unsent.removeFirst()
                continue
            }
            let count = announcement.messages.count + announcement.doubted.count
            if count > sliceCount {
                let openCount = lines.values.reduce(requests.count) { $0 + $1.requests.count }
                guard !services.isTurnSpent, openCount < openSliceCount * sliceCount else { break }
                services.executor.workInTurn += services.settings.turnWorkByteCount / 2
            }
            if sentCount == 0 {
                lastNumber += 1
                waiting[lastNumber] = (
                    Announcement(ticket: announcement.ticket, reply: announcement.reply), count,
                    now.boot
                )
            }
            for index in sentCount..<min(count, sentCount + sliceCount) {
                if index < announcement.messages.count {
                    let message = announcement.messages[index]
                    add(
                        message.kind, message.channel, [lastNumber],
                        MessageCommands.request(
                            publishing: message.text, to: message.channel, message.kind))
                } else {
                    let (kind, channel) = announcement.doubted[index - announcement.messages.count]
                    add(
                        kind, channel, [lastNumber],
                        MessageCommands.request(doubting: channel, kind))
                }
            }
            sentCount += sliceCount
            guard sentCount >= count else { continue }
            sentCount = 0
            unsent.removeFirst()
        }
        while let ended = endedTerms.first, ended.number < waiting.keys.first ?? .max {
            endedTerms.removeFirst()
            guard let slots = services.cluster.metadata.slots(of: ended.group).first else {
                continue
            }
            requests.append(
                (
                    SlotID(slots.lowerBound), Request(topic: nil, numbers: []),
                    MessageCommands.request(ending: ended.term)
                ))
        }
        return requests.map { slot, request, words in
            let (session, isNew) = line(to: slot, adding: request, now: now, using: &services)
            return (session, words, isNew)
        }
    }

    private mutating func line(
        to slot: SlotID, adding request: Request, now: Moment, using services: inout LoopServices
    ) -> (session: SessionIndex, isNew: Bool) {
        let group = services.cluster.metadata.shard(of: slot) ?? .metadata
        let isNew = lines.index(of: group) == nil
        if isNew {
            let session = services.connections.open(.split, now: now)
            // The first slot stays with its shard when that splits.
            services.connections[session].shardSlot =
                services.cluster.metadata.slots(of: group).first.map { SlotID($0.lowerBound) }
                ?? slot
            lines[group] = Line(session: session)
        }
        let position = lines.position(of: group).index
        lines[valueAt: position].requests.append(request)
        return (lines[valueAt: position].session, isNew)
    }

    /// Takes the replies that a session has got, and answers the clients whose messages are all sent.
    ///
    /// - Returns: `false` if the session is none of these.
    package mutating func takeReplies(
        of session: SessionIndex, now: Instant, using services: inout LoopServices
    ) -> Bool {
        guard
            let position = (0..<lines.count).first(where: { lines[valueAt: $0].session == session })
        else { return false }
        let output = services.connections[session].output.take()
        var start = 0
        while start < output.count, let request = lines[valueAt: position].requests.popFirst() {
            let hasFailed = output[start] == UInt8(ascii: "-")
            start = SubrequestReplies.end(of: output, at: start)
            var patient: [UInt64] = []
            for number in request.numbers {
                let waited = now.milliseconds(since: waiting[number]?.since ?? now)
                if hasFailed, waited < services.settings.unknownMilliseconds {
                    patient.append(number)
                } else {
                    endMessage(of: number, using: &services)
                }
            }
            if hasFailed, let (kind, channel) = request.topic { doubt(channel, kind, of: patient) }
        }
        return true
    }

    private mutating func endMessage(of number: UInt64, using services: inout LoopServices) {
        guard let place = waiting.index(of: number) else { return }
        waiting[valueAt: place].openCount -= 1
        guard waiting[valueAt: place].openCount == 0 else { return }
        var announcement = waiting[valueAt: place].announcement
        waiting[number] = nil
        let reply = services.connections.beginReply(
            announcement.ticket, byteCount: announcement.reply.count)
        services.connections.writer.raw(taking: &announcement.reply)
        services.endReply(reply)
    }
}

/// How long a doubt waits after the last ones: an owner that refuses at once is not asked without end.
private let doubtPauseMilliseconds = 50
/// A script's messages are sent in slices of this size, so many of which may be unconfirmed.
private let (sliceCount, openSliceCount) = (1000, 8)
