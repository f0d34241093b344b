import Primitives
import Sessions
import Testing

@Suite struct ShutdownPauseTests {
    @Test func writesWaitUntilEveryShutdownHasFailed() {
        var pause = ClientPause()
        pause.beginShutdown()
        pause.beginShutdown()
        pause.abandonShutdown()
        pause.cancel()
        #expect(pause.holdsBack(.writes, now: .zero))
        #expect(!pause.holdsBack(.all, now: .zero))
        pause.abandonShutdown()
        #expect(!pause.holdsBack(.writes, now: .zero))
    }
}
