/// A disk operation that failed.
struct DiskError: Equatable, Sendable, CustomStringConvertible {
    /// The system's error number.
    var code: Int32
    /// What was tried, and on which file.
    var operation: String

    /// Whether the process or the machine had no file descriptor left. Nothing is wrong with the disk then.
    var isOutOfDescriptors: Bool { code == 23 || code == 24 }

    /// What the system says of the number.
    var reason: String {
        switch code {
        case 5: "Input/output error"
        case 23: "Too many open files in system"
        case 24: "Too many open files"
        case 28: "No space left on device"
        case 30: "Read-only file system"
        case 122: "Disk quota exceeded"
        default: "error \(code)"
        }
    }

    var description: String { "\(operation): \(reason) (error \(code))" }
}
