import Expectations
import Primitives
import Runtime
import Testing

@Suite("The default limit of memory") struct AvailableMemoryTests {
    private static let versionTwo =
        "30 24 0:26 / /sys/fs/cgroup rw,nosuid shared:4 - cgroup2 cgroup2 rw,nsdelegate\n"
    private static let machine = AvailableMemory(byteCount: 8 << 30, isOfCgroup: false)

    private func find(
        cgroups: String, mounts: String = versionTwo, _ limits: [String: String]
    ) -> AvailableMemory {
        var files = ["/proc/self/cgroup": cgroups, "/proc/self/mountinfo": mounts]
        for (path, text) in limits { files["/sys/fs/cgroup/" + path] = text + "\n" }
        return AvailableMemory(machineByteCount: Self.machine.byteCount) { files[$0] }
    }

    @Test(
        "is the memory divided by 1.4, less where the process needs the rest, and at least a quarter",
        arguments: [
            (8192, 1, 1, 5851), (1024, 1, 1, 731), (512, 1, 1, 256), (400, 1, 1, 144),
            (1024, 4, 1, 512),
            (128, 1, 1, 32), (1024, 64, 1, 256), (8192, 1, 4, 1462), (1024, 1, 4, 64),
            (2, 1, 1, 1),
        ])
    func limit(megabytes: Int, loopCount: Int, nodeCount: Int, expected: Int) {
        let available = AvailableMemory(byteCount: megabytes << 20, isOfCgroup: false)
        let limit = available.dataLimit(NodeLimits(), loopCount: loopCount, nodeCount: nodeCount)
        expect(limit, equals: expected << 20)
    }

    @Test("shrinks only the default entry cache on a small machine") func entryCache() {
        let small = AvailableMemory(byteCount: 256 << 20, isOfCgroup: true)
        var limits = NodeLimits()
        expect(Self.machine.entryCacheLimit(limits, loopCount: 4), equals: 64 << 20)
        expect(small.entryCacheLimit(limits, loopCount: 2), equals: 16 << 20)
        limits.entryCacheByteCount = 100 << 20
        expect(small.entryCacheLimit(limits, loopCount: 2), equals: 100 << 20)
    }

    @Test("goes by the least limit of the cgroup and its ancestors") func ancestors() {
        let found = find(
            cgroups: "0::/a/b/c:d\n",
            [
                "a/memory.max": "3000", "a/b/memory.max": "2000", "a/b/c:d/memory.max": "max",
                "other/memory.max": "10",
            ])
        expect(found, equals: AvailableMemory(byteCount: 2000, isOfCgroup: true))
        expect(find(cgroups: "0::/a/c:d\n", ["a/c:d/memory.max": "700"]).byteCount, equals: 700)
        expect(find(cgroups: "0::/\n", ["memory.max": "500"]).byteCount, equals: 500)
    }

    @Test("goes by version 1 in a container, which sees only its own cgroup") func versionOne() {
        let mounts = """
            40 30 0:33 /docker/x /sys/fs/cgroup/cpu ro - cgroup cgroup rw,cpu
            41 30 0:34 /docker/x /sys/fs/cgroup/memory ro master:9 - cgroup cgroup rw,memory
            """
        let found = find(
            cgroups: "5:cpu:/docker/x\n4:memory:/docker/x\n0::/\n", mounts: mounts,
            ["memory/memory.limit_in_bytes": "4000", "cpu/memory.limit_in_bytes": "10"])
        expect(found, equals: AvailableMemory(byteCount: 4000, isOfCgroup: true))
    }

    @Test("includes memory.high, at which the kernel throttles") func throttlingLimit() {
        let limits = ["a/memory.high": "900", "a/b/memory.high": "max", "a/b/memory.max": "2000"]
        expect(find(cgroups: "0::/a/b\n", limits).byteCount, equals: 900)
        expect(
            find(cgroups: "0::/\n", ["memory.high": "9", "memory.max": "5"]).byteCount, equals: 5)
    }

    @Test("includes the limit of a version 1 parent that isn't mounted") func hiddenParent() {
        let found = find(
            cgroups: "4:memory:/task/x\n",
            mounts: "41 30 0:34 /task/x /sys/fs/cgroup/memory ro - cgroup cgroup rw,memory",
            [
                "memory/memory.limit_in_bytes": "9223372036854771712",
                "memory/memory.stat": "cache 12\nhierarchical_memory_limit 6000\ntotal_rss 7",
            ])
        expect(found, equals: AvailableMemory(byteCount: 6000, isOfCgroup: true))
    }

    @Test(
        "goes by the machine where no cgroup allows less",
        arguments: ["max", "9223372036854771712", "18446744073709551615", "", "-1"])
    func unlimited(text: String) {
        expect(find(cgroups: "0::/a\n", ["a/memory.max": text]), equals: Self.machine)
    }

    @Test("goes by the machine where the process's cgroup can't be seen") func unseen() {
        expect(find(cgroups: "0::/../a\n", ["memory.max": "10"]), equals: Self.machine)
        expect(find(cgroups: "0::/\n", mounts: "- -\n", ["memory.max": "10"]), equals: Self.machine)
        expect(AvailableMemory(machineByteCount: 8 << 30) { _ in nil }, equals: Self.machine)
    }
}
