import CommandLineSupport
import EventLoop
import Glibc

/// Writes lines to a file or to standard error, on a thread of its own, so that a slow disk or a full pipe
/// delays nothing else. Lines for which there is no room are dropped and counted.
///
/// Not with a queue of Dispatch: that ends the process when it finds work waiting and no file descriptor left.
///
/// Sendable: what changes is under the lock, but for `descriptor`, which only the thread uses.
final class LogWriter: @unchecked Sendable {
    private let path: String?
    private let lock = Lock()
    private var waiting: [UInt8] = []
    private var droppedCount = 0
    private var isWriting = false
    private var descriptor: Int32 = STDERR_FILENO

    private static let waitingByteCountLimit = 4 << 20

    /// Opens the log.
    ///
    /// From then on SIGHUP doesn't end the process.
    ///
    /// - Parameter path: The file to append to, opened again on SIGHUP; `nil` for standard error.
    /// - Throws: ``CommandFailure`` when the file can't be opened.
    init(path: String?) throws {
        self.path = path
        if let path {
            descriptor = Self.open(path)
            guard descriptor >= 0 else {
                let reason = unsafe String(cString: strerror(errno))
                throw CommandFailure(.directory, "log.file \(path) can't be opened: \(reason)")
            }
        }
        Hangup.watch()
        do throws(SystemError) {
            _ = try WorkerThread(name: "log") { [self] in run() }
        } catch {
            throw CommandFailure(.internalError, error.description)
        }
    }

    func write(_ line: String) {
        let bytes = Array((line + "\n").utf8)
        lock.withLock {
            guard waiting.count + bytes.count <= Self.waitingByteCountLimit else {
                droppedCount += 1
                return
            }
            waiting += bytes
            lock.signal()
        }
    }

    /// Returns when all that was written before is out.
    func flush() {
        lock.withLock {
            while !waiting.isEmpty || isWriting { lock.wait() }
        }
    }

    private func run() {
        var hangup = Hangup()
        while true {
            let (bytes, dropped) = lock.withLock {
                isWriting = false
                lock.signal()
                while waiting.isEmpty { lock.wait() }
                isWriting = true
                defer { (waiting, droppedCount) = ([], 0) }
                return (waiting, droppedCount)
            }
            if hangup.hasCome() { reopen() }
            put(bytes)
            if dropped > 0 { put(Array("(\(dropped) lines of the log were dropped)\n".utf8)) }
        }
    }

    private func put(_ bytes: [UInt8]) {
        var rest = bytes[...]
        while !rest.isEmpty {
            let count = unsafe rest.withUnsafeBytes { buffer in
                unsafe Glibc.write(descriptor, buffer.baseAddress, buffer.count)
            }
            if count < 0 {
                guard errno == EINTR else { return }
                continue
            }
            rest = rest.dropFirst(count)
        }
    }

    private func reopen() {
        guard let path else { return }
        let opened = Self.open(path)
        guard opened >= 0 else { return }
        close(descriptor)
        descriptor = opened
    }

    private static func open(_ path: String) -> Int32 {
        unsafe Glibc.open(path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0o644)
    }
}
