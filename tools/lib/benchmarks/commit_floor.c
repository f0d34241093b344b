// The least time that a replicated, durable write can take on this machine: a client, a leader and two followers over loopback TCP.
// Each server writes one block with O_DIRECT and syncs it. The leader answers once it and one follower have done so.
// usage: commit_floor DIRECTORY     prints the median in microseconds
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <fcntl.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

enum { WRITE_COUNT = 2000, BLOCK_BYTE_COUNT = 4096, FOLLOWER_COUNT = 2 };

static const char *directory;
static int client[2], peers[FOLLOWER_COUNT][2];
static _Alignas(BLOCK_BYTE_COUNT) char block[BLOCK_BYTE_COUNT];

static void require(int condition, const char *what) {
  if (condition) return;
  perror(what);
  exit(1);
}

static void put(int socket, long number) { require(write(socket, &number, sizeof number) == sizeof number, "write"); }

static long get(int socket) {
  long number = 0;
  require(read(socket, &number, sizeof number) == sizeof number, "read");
  return number;
}

static void write_block(int log, long number) {
  require(pwrite(log, block, BLOCK_BYTE_COUNT, number * BLOCK_BYTE_COUNT) == BLOCK_BYTE_COUNT, "pwrite");
}

static void store(int log, long number) {
  write_block(log, number);
  require(fdatasync(log) == 0, "fdatasync");
}

static void connect_pair(int ends[2]) {
  struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK)}};
  socklen_t size = sizeof address;
  int listener = socket(AF_INET, SOCK_STREAM, 0), on = 1;
  ends[0] = socket(AF_INET, SOCK_STREAM, 0);
  require(listener >= 0 && ends[0] >= 0, "socket");
  require(!bind(listener, (void *)&address, size) && !listen(listener, 1) && !getsockname(listener, (void *)&address, &size), "listen");
  require(!connect(ends[0], (void *)&address, size), "connect");
  ends[1] = accept(listener, NULL, NULL);
  for (int i = 0; i < 2; i++) require(!setsockopt(ends[i], IPPROTO_TCP, TCP_NODELAY, &on, sizeof on), "TCP_NODELAY");
}

// The blocks are written in advance, so that fdatasync has no metadata to write.
static int open_log(void) {
  int log = open(directory, O_TMPFILE | O_WRONLY | O_DIRECT, 0600);
  require(log >= 0, directory);
  for (long number = 0; number < WRITE_COUNT; number++) write_block(log, number);
  require(fsync(log) == 0, "fsync");
  return log;
}

static void *follow(void *argument) {
  int socket = *(int *)argument, log = open_log();
  for (int i = 0; i < WRITE_COUNT; i++) {
    long number = get(socket);
    store(log, number);
    put(socket, number);
  }
  return NULL;
}

static void *lead(void *unused) {
  int log = open_log();
  struct pollfd followers[FOLLOWER_COUNT] = {{peers[0][0], POLLIN, 0}, {peers[1][0], POLLIN, 0}};
  for (long number = 0, stored = -1; number < WRITE_COUNT; number++) {
    get(client[1]);
    for (int i = 0; i < FOLLOWER_COUNT; i++) put(followers[i].fd, number);
    store(log, number);
    while (stored < number) {
      require(poll(followers, FOLLOWER_COUNT, -1) > 0, "poll");
      for (int i = 0; i < FOLLOWER_COUNT; i++) {
        long latest = followers[i].revents ? get(followers[i].fd) : -1;
        if (latest > stored) stored = latest;
      }
    }
    put(client[1], number);
  }
  return unused;
}

static double microseconds(void) {
  struct timespec time;
  clock_gettime(CLOCK_MONOTONIC, &time);
  return (double)time.tv_sec * 1e6 + (double)time.tv_nsec / 1e3;
}

static int ascending(const void *left, const void *right) {
  double one = *(const double *)left, other = *(const double *)right;
  return (one > other) - (one < other);
}

int main(int count, char **arguments) {
  static double times[WRITE_COUNT];
  pthread_t thread;
  directory = count > 1 ? arguments[1] : ".";
  memset(block, 'x', sizeof block);
  connect_pair(client);
  for (int i = 0; i < FOLLOWER_COUNT; i++) {
    connect_pair(peers[i]);
    require(!pthread_create(&thread, NULL, follow, &peers[i][1]), "pthread_create");
  }
  require(!pthread_create(&thread, NULL, lead, NULL), "pthread_create");
  for (long number = 0; number < WRITE_COUNT; number++) {
    double start = microseconds();
    put(client[0], number);
    get(client[0]);
    times[number] = microseconds() - start;
  }
  qsort(times, WRITE_COUNT, sizeof *times, ascending);
  printf("%.0f\n", times[WRITE_COUNT / 2]);
}
