#include <linux/stat.h>
#include <malloc.h>
#include <pthread.h>
#include <sys/eventfd.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/vfs.h>
#include <unistd.h>
#include <uv.h>

/* glibc shows it under _GNU_SOURCE only, which a module can't define for other modules' headers. */
static inline int martlet_name_thread(const char *name) {
    extern int pthread_setname_np(pthread_t, const char *);
    return pthread_setname_np(pthread_self(), name);
}

/* The same. The calling thread gives way to others: on Linux a thread has a niceness of its own. */
static inline void martlet_lower_thread_priority(int niceness) {
    extern int gettid(void);
    setpriority(PRIO_PROCESS, (id_t)gettid(), niceness);
}

/* The same. Both names must be there; the two files take each other's place (RENAME_EXCHANGE). */
static inline int martlet_exchange_names(const char *one, const char *other) {
    extern int renameat2(int, const char *, int, const char *, unsigned int);
    return renameat2(-100, one, -100, other, 1u << 1);
}

/* The same: a file's birth time, or 0 if it has none; returns 0 on success. uv_fs_stat may report the change time instead. */
static inline int martlet_birth_time(const char *path, uint64_t *nanoseconds) {
    struct statx status;
    if (syscall(SYS_statx, -100, path, 0, STATX_BTIME, &status) != 0) return -1;
    *nanoseconds = status.stx_mask & STATX_BTIME
        ? (uint64_t)status.stx_btime.tv_sec * 1000000000u + status.stx_btime.tv_nsec : 0;
    return 0;
}

/* The same: accepts a connection whose socket doesn't block and isn't inherited. */
static inline int martlet_accept(int listener) {
    extern int accept4(int, struct sockaddr *, socklen_t *, int);
    return accept4(listener, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC);
}

/* The same: reserves disk blocks for a range of the file; 0 if it could. */
static inline int martlet_allocate(int file, off_t offset, off_t byte_count) {
    extern int fallocate(int, int, off_t, off_t);
    return fallocate(file, 0, offset, byte_count);
}

/* The same: gives back the disk blocks of a range of the file, which keeps its size and reads as zeros there; 0 if it
   could (FALLOC_FL_PUNCH_HOLE, FALLOC_FL_KEEP_SIZE). */
static inline int martlet_release(int file, off_t offset, off_t byte_count) {
    extern int fallocate(int, int, off_t, off_t);
    return fallocate(file, 2 | 1, offset, byte_count);
}

/* The same: begins to write a range of the file from the page cache to the disk, and waits for nothing but
   room in the disk's queue (SYNC_FILE_RANGE_WRITE). */
static inline int martlet_begin_writing(int file, off_t offset, off_t byte_count) {
    extern int sync_file_range(int, off_t, off_t, unsigned int);
    return sync_file_range(file, offset, byte_count, 2);
}

/* Has a part of a file written to disk, and waits for it. */
static inline int martlet_write_out(int file, off_t offset, off_t byte_count) {
    extern int sync_file_range(int, off_t, off_t, unsigned int);
    return sync_file_range(file, offset, byte_count, 1 | 2 | 4);
}

/* Has a file's reads and writes pass the page cache by (O_DIRECT), or use it again. */
static inline int martlet_set_direct(int file, int is_direct) {
    int flags = fcntl(file, F_GETFL);
    return flags < 0 ? flags : fcntl(file, F_SETFL, is_direct ? flags | __O_DIRECT : flags & ~__O_DIRECT);
}

/* An eventfd that doesn't block and isn't inherited. */
static inline int martlet_make_eventfd(void) { return eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC); }

/* Whether a path is on ext2, ext3 or ext4 (EXT4_SUPER_MAGIC). */
static inline int martlet_keeps_room_for_root(const char *path) {
    struct statfs status;
    return statfs(path, &status) == 0 && status.f_type == 0xEF53;
}

/* Blocks up to `byte_count` come from the heap, whose top is kept up to the same size. */
static inline void martlet_keep_freed_memory(int byte_count) {
    mallopt(M_MMAP_THRESHOLD, byte_count);
    mallopt(M_TRIM_THRESHOLD, byte_count);
}

/* Gives the free pages of all heaps back to the kernel. */
static inline void martlet_release_free_memory(void) { malloc_trim(0); }

/* The heap of the first thread grows by so much at a time. */
static inline void martlet_grow_heap_by(int byte_count) { mallopt(M_TOP_PAD, byte_count); }

/* Where that heap ends. Not a system call. */
static inline uintptr_t martlet_heap_end(void) {
    extern void *sbrk(intptr_t);
    return (uintptr_t)sbrk(0);
}

/* Asks the kernel for huge pages in a range of addresses (MADV_HUGEPAGE). */
static inline int martlet_advise_huge_pages(uintptr_t start, uintptr_t end) {
    extern int madvise(void *, size_t, int);
    return madvise((void *)start, end - start, 14);
}

/* All threads allocate from the heap of the first. */
static inline void martlet_share_one_heap(void) { mallopt(M_ARENA_MAX, 1); }
