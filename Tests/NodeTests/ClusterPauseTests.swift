import Expectations
import Primitives
import Testing

@testable import Sessions

@Suite struct ClusterPauseTests {
    private func at(_ milliseconds: Int) -> Instant { .zero.advanced(milliseconds: milliseconds) }

    private func begin(_ version: UInt64, _ milliseconds: Int, hold: UInt64 = 0) -> PauseNotice {
        .begin(hold: hold, version: version, .writes, milliseconds: milliseconds)
    }

    @Test("a hold lapses unless its pause begins") func hold() {
        var pause = ClusterPause()
        pause.apply(.hold(id: 1, .all), now: at(0))
        expect(pause.holdsBack(.all, now: at(2999)) && pause.announcement(now: at(1)) == nil)
        pause.removeExpired(now: at(3000))
        expect(!pause.isActive)
    }

    @Test("a failed command ends only its own hold") func failure() {
        var pause = ClusterPause()
        pause.apply(.hold(id: 1, .all), now: at(0))
        pause.apply(.hold(id: 3, .writes), now: at(0))
        pause.apply(begin(5, 0, hold: 1), now: at(1))
        expect(pause.holdsBack(.writes, now: at(2)) && !pause.holdsBack(.all, now: at(2)))
    }

    @Test("announcements don't prolong a pause, but a concurrent command does") func length() {
        var pause = ClusterPause()
        pause.apply(.hold(id: 1, .writes), now: at(0))
        pause.apply(begin(5, 100), now: at(0))
        pause.apply(begin(4, 200, hold: 1), now: at(0))
        pause.apply(begin(5, 100), now: at(150))
        expect(pause.holdsBack(.writes, now: at(199)) && !pause.holdsBack(.writes, now: at(200)))
    }

    @Test("a peer that has missed the cancellation is corrected") func correction() throws {
        var (current, stale) = (ClusterPause(), ClusterPause())
        current.apply(begin(5, 1000), now: at(0))
        stale.apply(try require(current.announcement(now: at(10))), now: at(10))
        // The sender of UNPAUSE may not know the pause's version.
        current.apply(.unpause(version: 1), now: at(20))
        let announcement = try require(stale.announcement(now: at(30)))
        current.apply(announcement, now: at(30))
        stale.apply(try require(current.correction(of: announcement)), now: at(30))
        expect(!current.isActive && !stale.isActive)
        stale.apply(begin(6, 1000), now: at(40))
        stale.apply(.cancelled(version: 5), now: at(50))
        expect(stale.isActive)
    }
}
