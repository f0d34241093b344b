import EventLoop
package import Primitives

/// The memory that this process can have before the kernel kills or throttles it.
package struct AvailableMemory: Equatable, Sendable {
    package var byteCount: Int
    /// Whether it is the limit of a cgroup, and not all that the machine has.
    package var isOfCgroup: Bool

    /// The sizing rule of docs/capacity.md leaves the process at least this much beside its data.
    private static let leastReserveByteCount = 256 << 20
    /// What the process needs once, and what each event loop needs beside its entry cache.
    private static let processByteCount = 128 << 20
    private static let loopByteCount = 64 << 20

    package init(byteCount: Int, isOfCgroup: Bool) {
        self.byteCount = byteCount
        self.isOfCgroup = isOfCgroup
    }

    /// The least of the machine's memory and the limits of the process's cgroup and its ancestors (cgroups(7)).
    ///
    /// - Parameters:
    ///   - machineByteCount: The machine's memory.
    ///   - read: The text of a file; `nil` if it can't be read.
    package init(machineByteCount: Int, read: (String) -> String?) {
        let least = Self.limitFiles(read).compactMap { path in
            read(path).flatMap(Self.limit(in:))
        }.filter { $0 > 0 && $0 < machineByteCount }.min()
        self.init(byteCount: least ?? machineByteCount, isOfCgroup: least != nil)
    }

    /// That of this process.
    package static func current() -> AvailableMemory {
        AvailableMemory(machineByteCount: machineMemoryByteCount()) { path in
            (try? FileSystem.read(path)).map { String(decoding: $0, as: UTF8.self) }
        }
    }

    /// What a node's data may take, in whole megabytes: the node's share divided by 1.4. It is less where the rest
    /// wouldn't be enough for the process, but at least a quarter.
    ///
    /// - Parameters:
    ///   - limits: The node's other limits.
    ///   - loopCount: How many loops it has.
    ///   - nodeCount: How many nodes share this memory.
    /// - Returns: Bytes; never 0, which would mean no limit.
    package func dataLimit(_ limits: NodeLimits, loopCount: Int, nodeCount: Int = 1) -> Int {
        let share = byteCount / nodeCount
        let perLoop = entryCacheLimit(limits, loopCount: loopCount) + Self.loopByteCount
        let reserve = max(Self.leastReserveByteCount, Self.processByteCount + perLoop * loopCount)
        return max(1, max(share / 4, min(share * 5 / 7, share - reserve)) >> 20) << 20
    }

    /// The size of each event loop's entry cache. By default, all of them together take at most an eighth of the memory.
    package func entryCacheLimit(_ limits: NodeLimits, loopCount: Int) -> Int {
        let configured = limits.entryCacheByteCount
        guard configured == NodeSettings.standard.limits.entryCacheByteCount else {
            return configured
        }
        return min(configured, max(1 << 20, byteCount / 8 / loopCount))
    }

    /// Parses a file with a single value, or version 1's `memory.stat`, which also covers ancestors that aren't mounted.
    private static func limit(in text: String) -> Int? {
        let words = text.split(whereSeparator: \.isWhitespace)
        let index = words.firstIndex(of: "hierarchical_memory_limit").map { $0 + 1 } ?? 0
        // Without a limit, version 2 says "max", and version 1 a very large number.
        return index < words.count ? Int(words[index]) : nil
    }

    /// The files that may hold a limit of this process.
    private static func limitFiles(_ read: (String) -> String?) -> [String] {
        let mounts = (read("/proc/self/mountinfo") ?? "").split(separator: "\n")
            .compactMap(CgroupMount.init)
        return (read("/proc/self/cgroup") ?? "").split(separator: "\n").flatMap { line in
            // Number of the hierarchy, its controllers (none in version 2), and the cgroup's path.
            let fields = line.split(separator: ":", maxSplits: 2, omittingEmptySubsequences: false)
            guard fields.count == 3,
                fields[1].isEmpty || fields[1].split(separator: ",").contains("memory")
            else { return [String]() }
            return mounts.filter { $0.isVersionTwo == fields[1].isEmpty }
                .flatMap { $0.limitFiles(of: fields[2]) }
        }
    }
}

/// A directory that shows cgroups with limits of memory.
private struct CgroupMount {
    let isVersionTwo: Bool
    /// The path of the cgroup that the directory is. In a container it may be the container's own.
    private let root: [Substring]
    private let mountPoint: Substring

    /// From a line of `/proc/self/mountinfo` (proc(5)); `nil` for any other mount.
    init?(_ line: Substring) {
        let fields = line.split(separator: " ")
        guard let dash = fields.firstIndex(of: "-"), dash > 4, dash + 3 < fields.count else {
            return nil
        }
        let (type, options) = (fields[dash + 1], fields[dash + 3].split(separator: ","))
        isVersionTwo = type == "cgroup2"
        guard isVersionTwo || type == "cgroup" && options.contains("memory") else { return nil }
        root = fields[3].split(separator: "/")
        mountPoint = fields[4]
    }

    /// The files of a cgroup, and of those of its ancestors that the directory shows.
    func limitFiles(of cgroup: Substring) -> [String] {
        let path = cgroup.split(separator: "/")
        guard path.starts(with: root), !path.contains("..") else { return [] }
        let names =
            isVersionTwo
            ? ["memory.max", "memory.high"] : ["memory.limit_in_bytes", "memory.stat"]
        return (root.count...path.count).flatMap { end -> [String] in
            let directory = ([mountPoint] + Array(path[root.count..<end])).joined(separator: "/")
            return names.map { "\(directory)/\($0)" }
        }
    }
}
