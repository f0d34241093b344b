import FoundationEssentials

/// `TMPDIR`, or else a writable directory for large temporary files; `nil` on a read-only root. /tmp is often in memory.
var diskSpoolDirectory: String? {
    if let chosen = ProcessInfo.processInfo.environment["TMPDIR"], !chosen.isEmpty { return chosen }
    return ["/var/tmp", "/tmp"].first { FileManager.default.isWritableFile(atPath: $0) }
}

/// For temporary files that a command cannot do without. Containers with a read-only root still have a small /dev/shm.
var spoolDirectory: String { diskSpoolDirectory ?? "/dev/shm" }
