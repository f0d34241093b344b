import NodeProtocol
import Primitives
import Sessions

/// Collects the items of one frame of forwarded requests that concern this node's other event loops.
///
/// Invariant: an item is relayed at most once, even if two event loops disagree about its shard.
struct LoopRelay {
    private let origin: (loop: Int, incarnation: UInt64)
    private let isRelayed: Bool
    private var frames = SortedMap<Int, [UInt8]>()

    /// `isRelayed` says that the frame itself comes from another event loop's relay.
    init(for reader: borrowing ForwardReader, isRelayed: Bool) {
        (origin, self.isRelayed) = ((reader.loop, reader.incarnation), isRelayed)
    }

    /// Copies an item for the other event loops that it concerns.
    ///
    /// - Returns: Whether this event loop must skip it.
    @inline(always)
    mutating func diverts(
        _ item: ForwardReader.Item, of frame: [UInt8], _ services: borrowing LoopServices
    ) -> Bool {
        !isRelayed && services.settings.loopCount > 1 && copy(item, of: frame, services)
    }

    mutating func send(from node: NodeID, _ services: inout LoopServices) {
        for (loop, body) in frames {
            services.outbox.post(
                .frame(from: node, PeerFrame(type: .forward, body: body)), to: loop)
        }
    }

    private mutating func copy(
        _ item: ForwardReader.Item, of frame: [UInt8], _ services: borrowing LoopServices
    ) -> Bool {
        switch item {
        case .request(
            let key, let number, let target, let version, let occasion, let touchesKeys,
            let tracking, let range):
            append(for: key.group, services) {
                ForwardFrame.append(
                    request: frame.span.extracting(range), at: target, version: version, of: key,
                    number, occasion, touchesKeys: touchesKeys, tracking: tracking, to: &$0)
            }
        case .part(let key, let range):
            append(for: key.group, services) {
                ForwardFrame.append(part: frame.span.extracting(range), key, to: &$0)
            }
        case .unblock(let key, let ending):
            WaitEnding(rawValue: ending).map { ending in
                append(for: key.group, services) {
                    ForwardFrame.append(unblock: ending, key, to: &$0)
                }
            } ?? false
        case .credit(let key, let count):
            append(for: key.group, services) { ForwardFrame.append(credit: count, key, to: &$0) }
        case .interests(let place):
            append(for: place.group, services) {
                ForwardFrame.append(.interests, place.chunk(in: frame), to: &$0)
            }
        case .settle(let key, let range):
            append(for: key.group, services) {
                ForwardFrame.append(.settle, body: frame.span.extracting(range), key, to: &$0)
            }
        case .batch(let key, let range):
            append(for: key.group, services) {
                ForwardFrame.append(.batch, body: frame.span.extracting(range), key, to: &$0)
            }
        case .closed(let connection):
            append(for: nil, services) { ForwardFrame.append(closed: connection, to: &$0) }
        case .keepalive(let isNewLink):
            append(for: nil, services) {
                ForwardFrame.appendKeepalive(isNewLink: isNewLink, to: &$0)
            }
        case .vote(let vote):
            append(for: vote.group, services) { ForwardFrame.append(vote, to: &$0) }
        case .present(let group, let round):
            append(for: group, services) {
                ForwardFrame.append(.present, round: round, of: group, to: &$0)
            }
        case .hold(let isHeld):
            append(for: nil, services) { ForwardFrame.append(hold: isHeld, to: &$0) }
        case .batchReply, .reply, .refusal, .detour, .waits, .sharded, .news, .busy, .verdict,
            .receipt, .position, .rollCall:
            false
        }
    }

    /// An item without a shard concerns all event loops, this one too.
    private mutating func append(
        for group: GroupID?, _ services: borrowing LoopServices, _ encode: (inout [UInt8]) -> Void
    ) -> Bool {
        let (own, origin) = (services.settings.loopIndex, origin)
        var loops = 0..<services.settings.loopCount
        if let group, case let loop = services.cluster.loop(of: group) { loops = loop..<loop + 1 }
        for loop in loops where loop != own {
            encode(
                &frames[
                    loop,
                    default: ForwardFrame.begin(loop: origin.loop, incarnation: origin.incarnation)]
            )
        }
        return !loops.contains(own)
    }
}
