/* Removes a snapshot's file just before the program opens it (LD_PRELOAD), as the disk thread may with a superseded one. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fnmatch.h>
#include <unistd.h>

int open(const char *path, int flags, unsigned mode) {
    if (fnmatch("*/snapshot-*.bin", path, 0) == 0) unlink(path);
    return ((__typeof__(&open))dlsym(RTLD_NEXT, "open"))(path, flags, mode);
}
