// Gives /data to the calling user if root owns it, as it does a bind mount that Docker has just created.
//
// The image installs this program as setuid root, so that nothing else in a container needs to start as root. It therefore reads no
// arguments and no environment, and changes only that one directory.
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

int main(void) {
    static const char directory[] = "/data";
    struct stat status;
    // access() judges by the calling user.
    if (lstat(directory, &status) != 0 || !S_ISDIR(status.st_mode) || status.st_uid != 0 || access(directory, W_OK) == 0) {
        return 0;
    }
    if (lchown(directory, getuid(), getgid()) != 0) {
        (void)fprintf(stderr, "martlet: root owns /data, and this container may not change that. On the host, run: chown %u:%u DIRECTORY\n",
                      getuid(), getgid());
        return 1;
    }
    (void)fprintf(stderr, "martlet: changed the owner of /data from root to %u:%u\n", getuid(), getgid());
    return 0;
}
