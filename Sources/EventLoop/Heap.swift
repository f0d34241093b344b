import CLibuv
import Glibc

/// Settings of the C library's allocator for the whole process.
package enum Heap {
    /// Keeps freed memory for reuse instead of giving it back at once: buffers of a few hundred kilobytes
    /// come and go with each turn, and mapping them again each time costs page faults.
    package static func keepFreedMemory() {
        martlet_keep_freed_memory(64 << 20)
    }

    /// Gives all threads one heap. That of the first thread grows in large steps, the others' page by
    /// page with a system call for each; worth it where one thread allocates nearly everything.
    /// Called before other threads are made.
    package static func shareOneHeap() { martlet_share_one_heap() }

    /// Whether `ulimit -v` is set. A heap for each thread would then waste it, at 64 MiB each.
    package static var isAddressSpaceLimited: Bool { addressSpaceLimit != .max }

    /// `ulimit -v` in bytes; `Int.max` if it isn't set.
    package static var addressSpaceLimit: Int {
        var limit = rlimit()
        return unsafe getrlimit(__rlimit_resource_t(RLIMIT_AS.rawValue), &limit) == 0
            ? Int(clamping: limit.rlim_cur) : .max
    }

    /// Gives all free pages back to the system, also those in the middle of a heap. Each heap is locked meanwhile.
    package static func releaseFreeMemory() { martlet_release_free_memory() }
}

/// Asks the kernel for huge pages (2 MiB on most machines) as the heap of all threads grows. It gives them
/// where `transparent_hugepage` is `madvise`.
///
/// With small pages nearly every look-up of a random key misses the processor's cache of page addresses
/// (TLB). It then has to walk the kernel's page tables, in a virtual machine twice.
package struct HugePages: Sendable {
    /// The heap grows by so much at once, so that little of it is touched before huge pages are asked for.
    private static let stepByteCount: Int32 = 32 << 20
    /// Huge pages have been asked for up to here.
    private var end: UInt

    /// For a process whose threads share one heap, see ``Heap/shareOneHeap()``.
    package init() {
        martlet_grow_heap_by(Self.stepByteCount)
        end = UInt(martlet_heap_end())
    }

    /// Asks for huge pages for what the heap has grown by since the last call. Getting none is no failure.
    package mutating func extend() {
        let before = end
        end = UInt(martlet_heap_end())
        guard end > before else { return }
        let page = UInt(getpagesize())
        _ = martlet_advise_huge_pages(before & ~(page - 1), end & ~(page - 1))
    }
}
