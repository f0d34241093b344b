import Consensus
import Expectations
import Primitives
import Testing

@testable import Node
@testable import NodeProtocol
@testable import Sessions
@testable import ShardState

@Suite("What leaves a loop, alone") struct OutboxTests {
    private let other = NodeID(9)
    private let flow = FlowKey(
        connection: ConnectionID(index: 1, generation: 0), group: GroupID(3))

    private func frames(_ effects: [LoopEffect]) -> [(NodeID, FrameType)] {
        effects.compactMap {
            if case .frame(let node, let frame, _) = $0 { (node, frame.type) } else { nil }
        }
    }

    private func request(_ number: UInt32) -> ForwardItem {
        .request(
            of: flow, ForwardNumber(attempt: 0, number: number),
            at: KeyLocation(sharded: SlotID(1)), version: .two, .first, touchesKeys: true, nil)
    }

    @Test("requests to a node leave in one frame, when the turn ends") func collected() {
        var services = ComponentRig.services()
        for number in 0..<3 {
            services.outbox.forward(request(UInt32(number)), [65].span, to: .node(other))
        }
        expect(services.takeEffects().isEmpty)
        services.outbox.endTurn(now: ComponentRig.now.boot)
        let sent = frames(services.takeEffects())
        expect(sent.count == 1 && sent[0].0 == other && sent[0].1 == .forward)
    }

    @Test("replies wait for a link, requests are lost with theirs") func links() {
        var services = ComponentRig.services()
        let address = FlowAddress(
            key: flow, origin: ForwardOrigin.Key(node: other, loop: 0), incarnation: 5,
            attempt: 0)
        var reply = ByteBuffer([43, 13, 10])
        services.outbox.sendReply(&reply, sequence: 0, to: address)
        services.outbox.forward(request(0), [65].span, to: .node(other))
        services.outbox.linkChanged(
            other, .bulk, isUp: false, takesSizes: true, now: ComponentRig.now)
        services.outbox.endTurn(now: ComponentRig.now.boot)
        expect(frames(services.takeEffects()).isEmpty)
        services.outbox.linkChanged(
            other, .bulk, isUp: true, takesSizes: true, now: ComponentRig.now)
        services.outbox.endTurn(now: ComponentRig.now.boot)
        expect(frames(services.takeEffects()).map(\.1), equals: [.forwarded])
    }

    @Test("a reply to an attempt that is over is dropped") func lateReply() {
        var services = ComponentRig.services()
        services.outbox.linkChanged(
            other, .bulk, isUp: true, takesSizes: true, now: ComponentRig.now)
        let address = FlowAddress(
            key: flow, origin: ForwardOrigin.Key(node: other, loop: 0), incarnation: 5,
            attempt: 2)
        let late = ForwardNumber(attempt: 1, number: 0)
        var reply = ByteBuffer([43, 13, 10])
        services.outbox.sendReply(&reply, sequence: late.sequence, to: address)
        services.outbox.endTurn(now: ComponentRig.now.boot)
        expect(services.takeEffects().isEmpty)
    }
}
