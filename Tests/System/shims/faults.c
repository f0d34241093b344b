/* Makes one system call of a program fail (LD_PRELOAD). What it is told stands in variables:

   FAULT_CALL   access, fdatasync, fsync, getaddrinfo, pread, pwrite or readdir
   FAULT_ERROR  the number of the error. EINTR comes every other time: when the call is made again, it works. With 0, fdatasync and pwrite hang.
   FAULT_PATH   a part of the path that the call concerns, or of the name that is looked up
   FAULT_WHILE  a file: without it nothing fails. If the variable is missing, it always does. A hanging fdatasync writes a byte into it.

   pread and getaddrinfo don't fail, but hang. The latter finds every name that ends in .test on this machine.

   With FSYNC_DELAY, every fdatasync first waits for so many microseconds.

   What goes to the system's log is written to standard error instead. With SET_VARIABLE, the environment is changed before the
   program begins. */
#define _GNU_SOURCE
#include <dirent.h>
#include <dlfcn.h>
#include <errno.h>
#include <netdb.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define REAL(name) ((__typeof__(&name))dlsym(RTLD_NEXT, #name))

static int is_there(const char *path) {
    FILE *file = fopen(path, "r");
    if (file) fclose(file);
    return file != NULL;
}

/* Whether the call fails now; errno is set then. */
static int fails(const char *call, const char *path) {
    static atomic_int count;
    const char *faulty = getenv("FAULT_CALL"), *part = getenv("FAULT_PATH"), *file = getenv("FAULT_WHILE");
    if (!faulty || !part || strcmp(call, faulty) != 0 || !strstr(path, part)) return 0;
    if (file && !is_there(file)) return 0;
    int error = atoi(getenv("FAULT_ERROR"));
    if (error == EINTR && atomic_fetch_add(&count, 1) % 2 != 0) return 0;
    errno = error;
    return 1;
}

static int fails_on(const char *call, int descriptor) {
    char link[64], path[4096];
    snprintf(link, sizeof link, "/proc/self/fd/%d", descriptor);
    ssize_t length = readlink(link, path, sizeof path - 1);
    path[length > 0 ? length : 0] = 0;
    return fails(call, path);
}

int access(const char *path, int mode) { return fails("access", path) ? -1 : REAL(access)(path, mode); }

static void note_hang(void) {
    FILE *file = getenv("FAULT_WHILE") ? fopen(getenv("FAULT_WHILE"), "r+") : NULL;
    if (!file) return;
    fputc('!', file);
    fclose(file);
}

int fdatasync(int file) {
    if (getenv("FSYNC_DELAY")) usleep(atoi(getenv("FSYNC_DELAY")));
    while (fails_on("fdatasync", file)) {
        if (errno != 0) return -1;
        note_hang();
        usleep(10000);
    }
    return REAL(fdatasync)(file);
}

int fsync(int file) { return fails_on("fsync", file) ? -1 : REAL(fsync)(file); }

ssize_t pread(int file, void *bytes, size_t count, off_t offset) {
    while (fails_on("pread", file)) usleep(10000);
    return REAL(pread)(file, bytes, count, offset);
}

ssize_t pwrite(int file, const void *bytes, size_t count, off_t offset) {
    while (fails_on("pwrite", file)) {
        if (errno != 0) return -1;
        usleep(10000);
    }
    return REAL(pwrite)(file, bytes, count, offset);
}

struct dirent *readdir(DIR *folder) { return fails_on("readdir", dirfd(folder)) ? NULL : REAL(readdir)(folder); }

int getaddrinfo(const char *name, const char *service, const struct addrinfo *hints, struct addrinfo **found) {
    while (fails("getaddrinfo", name)) usleep(10000);
    size_t length = strlen(name);
    int is_ours = length > 5 && strcmp(name + length - 5, ".test") == 0;
    return REAL(getaddrinfo)(is_ours ? "127.0.0.1" : name, service, hints, found);
}

__attribute__((constructor)) static void begin(void) {
    if (getenv("SET_VARIABLE")) setenv("A_NEW_VARIABLE", "1", 1);
}

void vsyslog(int priority, const char *format, va_list arguments) {
    (void)priority;
    vfprintf(stderr, format, arguments);
    fputc('\n', stderr);
}
