/* Changes and observes a program's network (LD_PRELOAD).

   - The name dual.test resolves to both 127.0.0.1 and ::1.
   - With WITHOUT_IPV6 set, the kernel appears to have no IPv6.
   - After each setsockopt on an IPv4 connection, standard error gets "keepalive PEER-PORT ON IDLE INTERVAL COUNT". */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <netdb.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define REAL(name) ((__typeof__(&name))dlsym(RTLD_NEXT, #name))

int getaddrinfo(const char *name, const char *service, const struct addrinfo *hints, struct addrinfo **found) {
    /* A null name yields the loopback address of each family. */
    if (name && strcmp(name, "dual.test") == 0) return REAL(getaddrinfo)(NULL, service ? service : "0", hints, found);
    return REAL(getaddrinfo)(name, service, hints, found);
}

int socket(int family, int type, int protocol) {
    if (family != AF_INET6 || !getenv("WITHOUT_IPV6")) return REAL(socket)(family, type, protocol);
    errno = EAFNOSUPPORT;
    return -1;
}

static int option(int file, int level, int name) {
    int value = -1;
    socklen_t size = sizeof value;
    getsockopt(file, level, name, &value, &size);
    return value;
}

int setsockopt(int file, int level, int name, const void *value, socklen_t size) {
    if (REAL(setsockopt)(file, level, name, value, size) != 0) return -1;
    struct sockaddr_in peer;
    socklen_t length = sizeof peer;
    if (getpeername(file, (struct sockaddr *)&peer, &length) == 0 && peer.sin_family == AF_INET)
        fprintf(stderr, "keepalive %d %d %d %d %d\n", ntohs(peer.sin_port), option(file, SOL_SOCKET, SO_KEEPALIVE),
                option(file, IPPROTO_TCP, TCP_KEEPIDLE), option(file, IPPROTO_TCP, TCP_KEEPINTVL),
                option(file, IPPROTO_TCP, TCP_KEEPCNT));
    return 0;
}
