import EventLoop
import Glibc
package import Telemetry

func machineMemoryByteCount() -> Int {
    sysconf(Int32(_SC_PHYS_PAGES)) * sysconf(Int32(_SC_PAGESIZE))
}

extension HostFacts {
    /// Those of this process.
    static func current() -> HostFacts {
        var name = utsname()
        unsafe uname(&name)
        let parts = [text(&name.sysname), text(&name.release), text(&name.machine)]
        var path = [CChar](repeating: 0, count: 4096)
        let byteCount = unsafe readlink("/proc/self/exe", &path, path.count)
        return HostFacts(
            processID: Int(getpid()), system: parts.joined(separator: " "),
            executable: String(
                decoding: path.prefix(max(0, byteCount)).map { UInt8(truncatingIfNeeded: $0) },
                as: UTF8.self),
            memoryByteCount: machineMemoryByteCount(),
            startupByteCount: ProcessUsage.current()?.residentByteCount ?? 0)
    }

    private static func text<Field>(_ field: inout Field) -> String {
        unsafe withUnsafeBytes(of: &field) { bytes in
            unsafe String(decoding: bytes.prefix { $0 != 0 }, as: UTF8.self)
        }
    }
}

extension ProcessMeasures {
    /// Those of this process up to now; `nil` when the system doesn't say. With many clients it takes some
    /// milliseconds: not for a loop's thread.
    ///
    /// - Parameter startMilliseconds: When the process started.
    /// - Returns: What was measured.
    package static func current(startMilliseconds: Int64) -> ProcessMeasures? {
        guard let usage = ProcessUsage.current(), let pages = ProcessUsage.memoryPages(),
            let descriptors = try? FileSystem.names(in: "/proc/self/fd")
        else { return nil }
        return ProcessMeasures(
            usage: usage, virtualByteCount: pages.all * sysconf(Int32(_SC_PAGESIZE)),
            // One of them was there to read the list.
            descriptorCount: descriptors.count - 1, descriptorLimit: DescriptorLimit.present,
            startMilliseconds: startMilliseconds)
    }
}

extension ProcessUsage {
    /// The process's memory in pages: all that it has asked for, and what is there.
    fileprivate static func memoryPages() -> (all: Int, resident: Int)? {
        guard let memory = try? FileSystem.read("/proc/self/statm") else { return nil }
        let counts = String(decoding: memory, as: UTF8.self).split(separator: " ").prefix(2)
            .compactMap { Int($0) }
        return counts.count == 2 ? (counts[0], counts[1]) : nil
    }

    /// That of this process up to now; `nil` when the system doesn't say.
    static func current() -> ProcessUsage? {
        var usage = rusage()
        guard unsafe getrusage(RUSAGE_SELF.rawValue, &usage) == 0, let pages = memoryPages() else {
            return nil
        }
        return ProcessUsage(
            residentByteCount: pages.resident * sysconf(Int32(_SC_PAGESIZE)),
            userMicroseconds: microseconds(usage.ru_utime),
            systemMicroseconds: microseconds(usage.ru_stime))
    }

    private static func microseconds(_ time: timeval) -> Int {
        Int(time.tv_sec) * 1_000_000 + Int(time.tv_usec)
    }
}
