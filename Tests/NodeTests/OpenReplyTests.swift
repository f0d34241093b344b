import Expectations
import Testing

@testable import Node
@testable import Sessions
@testable import ShardState

@Suite("Replies that are being written") struct OpenReplyTests {
    @Test("one that is begun and not ended ends the process") func forgotten() async {
        await #expect(processExitsWith: .failure) {
            _ = OpenReply(.reserved, of: SessionIndex(1), sequence: 2)
        }
    }

    @Test("one that is ended says where it belongs") func ended() {
        let reply = OpenReply(.outputInTurn, of: SessionIndex(1), sequence: 2)
        let (destination, session, sequence) = reply.end()
        guard case .outputInTurn = destination else {
            return expect(Bool(false), "\(destination)")
        }
        expect(session == SessionIndex(1) && sequence == 2)
    }
}
