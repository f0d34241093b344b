import Glibc

/// A POSIX semaphore. Waking a thread takes one system call fewer than with ``Lock``'s condition variable.
///
/// Sendable because a semaphore is made to be shared; its memory never moves.
@safe final class Semaphore: @unchecked Sendable {
    private let raw = UnsafeMutablePointer<sem_t>.allocate(capacity: 1)

    init() { unsafe sem_init(raw, 0, 0) }

    deinit {
        unsafe sem_destroy(raw)
        unsafe raw.deallocate()
    }

    func signal() { unsafe sem_post(raw) }

    func wait() {
        while unsafe sem_wait(raw) != 0 { precondition(errno == EINTR, "sem_wait: errno \(errno)") }
    }
}
