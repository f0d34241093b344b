import EventLoop
import Testing

/// Runs a loop until the test stops it; a test that hangs fails after ten minutes instead.
func runLoop(_ body: (Loop) throws -> Void) throws {
    let loop = try Loop()
    let guardTimer = LoopTimer(loop: loop)
    guardTimer.start(milliseconds: 600_000) {
        Issue.record("the loop was not stopped in time")
        loop.stop()
    }
    try body(loop)
    loop.run()
    loop.close()
}

/// An empty directory, removed when the test is over.
final class TemporaryDirectory {
    let path: String

    init() throws {
        path = "/tmp/martlet-test-\(SystemRandom.number())"
        try FileSystem.makeDirectory(path)
    }

    deinit {
        for name in (try? FileSystem.names(in: path)) ?? [] {
            try? FileSystem.remove(path + "/" + name)
        }
        try? FileSystem.removeDirectory(path)
    }
}
