// Preloaded into a node, slows the monotonic clocks of its event loops as the file SLOW_MOTION_FILE says.
// The file may change at any moment. When the slowdown ends, the clocks jump to the real time.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <time.h>
#include <unistd.h>

static const int64_t second = 1000000000;
// `since` is in nanoseconds of CLOCK_MONOTONIC; 0 turns the slowdown off.
static volatile struct { int64_t since, factor; } *slowdown;
static __thread enum { UNKNOWN, EVENT_LOOP, OTHER } thread_kind;
static int (*real_clock_gettime)(clockid_t, struct timespec *);

__attribute__((constructor)) static void begin(void) {
    const char *path = getenv("SLOW_MOTION_FILE");
    int file = path ? open(path, O_RDONLY | O_CLOEXEC) : -1;
    if (file < 0) return;
    void *shared = mmap(NULL, sizeof *slowdown, PROT_READ, MAP_SHARED, file, 0);
    close(file);
    if (shared != MAP_FAILED) slowdown = shared;
}

// When the calling thread's clocks were slowed, or 0.
static int64_t slowed_since(void) {
    int64_t since = slowdown ? slowdown->since : 0;
    if (since && thread_kind == UNKNOWN) {
        char name[16] = "";
        prctl(PR_GET_NAME, name);
        thread_kind = strncmp(name, "loop-", 5) == 0 ? EVENT_LOOP : OTHER;
    }
    return thread_kind == EVENT_LOOP ? since : 0;
}

int clock_gettime(clockid_t clock, struct timespec *now) {
    if (!real_clock_gettime) real_clock_gettime = dlsym(RTLD_NEXT, "clock_gettime");
    int status = real_clock_gettime(clock, now);
    if (status != 0 || (clock != CLOCK_MONOTONIC && clock != CLOCK_BOOTTIME && clock != CLOCK_MONOTONIC_COARSE)) return status;
    int64_t since = slowed_since(), real = now->tv_sec * second + now->tv_nsec;
    if (since && real > since) {
        int64_t slowed = since + (real - since) / slowdown->factor;
        now->tv_sec = slowed / second;
        now->tv_nsec = slowed % second;
    }
    return 0;
}

int epoll_wait(int poller, struct epoll_event *events, int count, int timeout) {
    if (timeout > 0 && slowed_since()) timeout *= (int)slowdown->factor;
    return epoll_pwait(poller, events, count, timeout, NULL);
}
