import Expectations
import Primitives
import RESP
import Testing

@Suite("Large replies") struct LargeReplyTests {
    @Test("pass through a writer without being copied") func noCopy() {
        var bytes = [UInt8](repeating: 1, count: 2 << 20)
        let before = unsafe bytes.withUnsafeBytes { Int(bitPattern: $0.baseAddress) }
        var writer = ReplyWriter()
        writer.raw(taking: &bytes)
        let after = unsafe writer.takeReply().withUnsafeBytes { Int(bitPattern: $0.baseAddress) }
        expect(after, equals: before)
    }
}
