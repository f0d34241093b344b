import Expectations
import Primitives
import Testing

@testable import Node
@testable import ShardState

@Suite("Payloads of entries") struct EntryPayloadTests {
    @Test("an entry in memory has no room to spare") func entrySize() throws {
        var bytes = ByteBuffer()
        bytes.reserveCapacity(4096)
        EntryPayload.begin(in: &bytes, featureVersion: 1, seed: 2)
        EntryPayload.append(
            [1, 2, 3].span, at: KeyLocation(sharded: SlotID(4)), to: &bytes)
        let byteCount = bytes.count
        var arena = ByteArena()
        let payload = EntryPayload.end(&bytes, commandCount: 1, into: &arena).array
        try expect(EntryPayload.header(of: payload.span).commandCount, equals: 1)
        expect(payload.count, equals: byteCount)
        expect(payload.capacity, below: payload.count + 32)
    }
}
