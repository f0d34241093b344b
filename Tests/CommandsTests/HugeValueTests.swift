import Expectations
import Testing

struct HugeValueTests {
    @Test(
        "a huge value is copied on a worker thread, and a large one is not",
        arguments: [9 << 20, 65 << 20])
    func reply(byteCount: Int) {
        let value = [UInt8](repeating: 120, count: byteCount)
        var runner = SuspendingRunner()
        runner.checksState = false
        for line in ["SET s", "HSET h f", "RPUSH l", "RPUSH l"] { runner.run(line, [value]) }
        for line in [
            "GET s", "GETRANGE s 0 -1", "GETEX s", "GETDEL s", "HGET h f", "LINDEX l 0", "LPOP l",
            "BRPOP l 0",
        ] {
            let replied = runner.run(line, inlineWork: 8 << 20).reply.count
            let wasSuspended = runner.wasSuspended
            expect(replied > byteCount && wasSuspended == (byteCount > 64 << 20), "\(line)")
        }
    }
}
