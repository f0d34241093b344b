import EventLoop
import Expectations
import Glibc
import Journal
import Primitives
import Synchronization
import Testing

@testable import Runtime

@Suite("File descriptors that have run out") struct DescriptorShortageTests {
    @Test("are logged once, and so is that there are some again") func told() {
        let lines = Mutex<[String]>([])
        let shortage = DescriptorShortage { _, text in lines.withLock { $0.append(text) } }
        let error = SystemError(code: EMFILE, operation: "open a")
        func at(_ milliseconds: Int) -> Instant { .zero.advanced(milliseconds: milliseconds) }
        for time in [100, 200, 1100, 2000] {
            shortage.tick(now: at(time))
            shortage.note(error, now: at(time))
        }
        expect(shortage.isPresent)
        shortage.tick(now: at(2999))
        expect(lines.withLock { $0.count }, equals: 1)
        shortage.tick(now: at(3000))
        shortage.tick(now: at(9000))
        expect(!shortage.isPresent)
        expect(
            lines.withLock { $0 },
            equals: [
                "out of file descriptors: open a: too many open files; retrying",
                "file descriptors are available again",
            ])
    }

    @Test("make the journal's requests wait, and are no failure") func wal() async {
        // The limit is the whole process's.
        await #expect(processExitsWith: .success) {
            let temporary = try TemporaryDirectory()
            let shortages = Atomic(0)
            let directory = WALDirectory(
                path: temporary.path,
                shortage: DescriptorShortage { _, _ in
                    shortages.add(1, ordering: .relaxed)
                    allowDescriptors(1000)
                })
            let outcomes = Mutex<[DiskOutcome]>([])
            directory.whenSegmentMade { outcome in outcomes.withLock { $0.append(outcome) } }
            _ = directory.perform(.createSegment(1, byteCount: 4096))
            directory.finish()
            allowDescriptors(3)
            let write = DiskRequest.write(segment: 1, offset: 0, bytes: [7], sync: true)
            precondition(directory.performAtOnce(write) == nil)
            precondition(directory.perform(write) == .done)
            precondition(shortages.load(ordering: .relaxed) == 1)

            let other = WALDirectory(path: temporary.path)
            other.whenSegmentMade { outcome in outcomes.withLock { $0.append(outcome) } }
            allowDescriptors(3)
            for count in [3, 1000] {
                allowDescriptors(count)
                precondition(other.perform(.createSegment(2, byteCount: 4096)) == .done)
                other.finish()
            }
            let refused = DiskOutcome.full(
                code: EMFILE, operation: "open \(temporary.path)/segment.tmp")
            precondition(outcomes.withLock { $0 } == [.done, refused, .done])
            let files = try directory.files().sorted()
            precondition(files == [.segment(1), .segment(2)], "\(files)")
            let first = try directory.read(.segment(1)).first
            precondition(first == 7)
        }
    }
}

/// Lets this process have so many file descriptors; those that it has stay.
private func allowDescriptors(_ count: Int) {
    let resource = __rlimit_resource_t(RLIMIT_NOFILE.rawValue)
    var limits = rlimit()
    unsafe getrlimit(resource, &limits)
    limits.rlim_cur = rlim_t(count)
    unsafe setrlimit(resource, &limits)
}
