import EventLoop
import Glibc

/// The file of the `pidfile` directive.
struct PIDFile {
    private let path: String
    private let contents = Array("\(getpid())\n".utf8)

    /// Writes the file in place, because its directory may belong to root.
    init(writing path: String) throws(SystemError) {
        self.path = path
        let flags = O_WRONLY | O_CREAT | O_TRUNC | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC
        let descriptor = unsafe open(path, flags, 0o644)
        guard descriptor >= 0 else { throw .last("open \(path)") }
        defer { close(descriptor) }
        guard unsafe write(descriptor, contents, contents.count) == contents.count else {
            throw .last("write \(path)")
        }
    }

    /// The other process that the file at `path` names, if that still runs.
    static func runningProcess(at path: String) -> pid_t? {
        guard let bytes = try? FileSystem.read(path),
            let process = pid_t(String(decoding: bytes.prefix { $0 != 0x0A }, as: UTF8.self)),
            process > 0, process != getpid()
        else { return nil }
        return kill(process, 0) == 0 || errno == EPERM ? process : nil
    }

    /// Leaves the file if another process has written it since.
    func remove() {
        if (try? FileSystem.read(path)) == contents { try? FileSystem.remove(path) }
    }
}
