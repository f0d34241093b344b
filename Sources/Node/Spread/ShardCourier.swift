import Primitives
import RESP
import Sessions
import ShardState
import Topology

/// Sends the node's own requests to shards, in carriers, so that they are forwarded and settled like a client's.
///
/// Invariant: a carrier is idle, or has one call. Every call gets its replies, if only errors.
struct ShardCourier<Tag> {
    enum Answer {
        case success([UInt8])
        case failure(String)

        var bytes: [UInt8]? { if case .success(let bytes) = self { bytes } else { nil } }
        var error: String? { if case .failure(let text) = self { text } else { nil } }
    }

    private var calls = SortedMap<SessionIndex, (tag: Tag?, group: GroupID)>()
    /// Kept by shard, so that their flows stay open.
    private var idle = SortedMap<GroupID, [SessionIndex]>()
    private var unsent: [(carrier: SessionIndex, isNew: Bool)] = []
    private var spent: [SessionReference] = []

    var tags: [Tag] { calls.values.compactMap(\.tag) }

    mutating func send(
        _ requests: [[[UInt8]]], to location: KeyLocation, _ tag: Tag,
        _ services: inout LoopServices
    ) {
        let group = services.cluster.metadata.shard(of: location.slot) ?? .metadata
        let reused = idle[group]?.popLast()
        let carrier = reused ?? services.connections.open(.split, now: services.executor.present)
        assert(calls[carrier] == nil, "carrier \(carrier) is in use")
        for words in requests { services.connections[carrier].input.append(request: words) }
        services.connections[carrier].receivedByteCount &+=
            services.connections[carrier].input.count
        services.connections[carrier].begin(subrequestsAt: requests.map { _ in location })
        calls[carrier] = (tag, group)
        unsent.append((carrier, reused == nil))
    }

    mutating func takeWork() -> CourierWork {
        CourierWork(unsent: exchange(&unsent, with: []), spent: exchange(&spent, with: []))
    }

    func owns(_ carrier: SessionIndex) -> Bool { calls.index(of: carrier) != nil }

    /// Returns a call's replies once it has them all, unless it was abandoned.
    mutating func takeAnswers(of carrier: SessionIndex, _ services: inout LoopServices) -> (
        Tag, [Answer]
    )? {
        guard services.connections[carrier].hasNoPendingReplies,
            services.connections[carrier].input.isEmpty,
            let call = calls[carrier].take()
        else { return nil }
        let output = services.connections[carrier].output.take()
        var (answers, start): ([Answer], Int) = ([], 0)
        while start < output.count {
            let (body, end) = (
                SubrequestReplies.body(of: output, at: start),
                SubrequestReplies.end(of: output, at: start)
            )
            answers.append(
                output[start] == UInt8(ascii: "-")
                    ? .failure(String(decoding: output[start + 1..<end - 2], as: UTF8.self))
                    : .success(Array(output[body..<end].dropLast(2))))
            start = end
        }
        if answers.allSatisfy({ $0.error == nil }), services.connections[carrier].waitReason == nil,
            idle[call.group]?.count ?? 0 < idleLimit
        {
            idle[call.group, default: []].append(carrier)
        } else {
            spent.append(services.connections.reference(to: carrier))
        }
        return call.tag.map { ($0, answers) }
    }

    /// Ignores the replies to all calls so far.
    mutating func abandonCalls() {
        for index in 0..<calls.count { calls[valueAt: index].tag = nil }
    }
}

/// The carriers whose input the event loop must execute, and those that it must close.
struct CourierWork {
    let unsent: [(carrier: SessionIndex, isNew: Bool)]
    let spent: [SessionReference]
}

private let idleLimit = 32
