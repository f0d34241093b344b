import CommandLineSupport
import EventLoop
import Glibc

/// The background process of `daemonize yes`.
///
/// The foreground process waits until the node serves, so that its exit status and standard error report a failed start.
struct Daemon {
    /// The foreground process waits for one byte on this socket.
    private let channel: Int32

    /// Why the process has to stay in the foreground, if it does.
    static var obstacle: String? {
        if getpid() == 1 { return "the container would stop with this process" }
        return ServiceManager.awaitsNotice ? "systemd supervises this process" : nil
    }

    /// Returns only in the new process. No other thread may have been started.
    static func start() throws(CommandFailure) -> Daemon {
        var ends: [Int32] = [-1, -1]
        let type = Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue)
        let child = unsafe socketpair(AF_UNIX, type, 0, &ends) == 0 ? fork() : -1
        guard child >= 0 else {
            throw CommandFailure(.internalError, SystemError.last("daemonize").description)
        }
        close(ends[child == 0 ? 0 : 1])
        if child > 0 { exit(awaitStart(of: child, on: ends[0])) }
        setsid()
        return Daemon(channel: ends[1])
    }

    /// Releases the standard streams, whose readers wait for their end, and lets the foreground process exit.
    func detach() {
        let null = unsafe open("/dev/null", O_RDWR)
        for stream in [STDIN_FILENO, STDOUT_FILENO, STDERR_FILENO] { dup2(null, stream) }
        if null > STDERR_FILENO { close(null) }
        _ = unsafe send(channel, [UInt8(1)], 1, Int32(MSG_NOSIGNAL))
        close(channel)
    }

    /// Returns the exit status for the foreground process.
    private static func awaitStart(of child: pid_t, on channel: Int32) -> Int32 {
        var (byte, count): (UInt8, Int) = (0, 0)
        repeat { count = unsafe read(channel, &byte, 1) } while count < 0 && errno == EINTR
        if count == 1 { return 0 }
        var status: Int32 = 0
        guard unsafe waitpid(child, &status, 0) == child else {
            return ProcessStatus.internalError.rawValue
        }
        let signal = status & 0x7F
        return signal == 0 ? status >> 8 & 0xFF : 128 + signal
    }
}
