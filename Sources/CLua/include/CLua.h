// Lua 5.1 with the libraries of Redis 7.0, for scripts that must end alike on every replica (docs/decisions/0047).
//
// What a run does depends on its arguments and on the host's replies alone: not on earlier runs, addresses or clocks.
#ifndef CLUA_H
#define CLUA_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

// The memory in which scripts run, one at a time. One thread at a time may use it.
typedef struct martlet_lua martlet_lua;
// A script or a library of functions, compiled. It is only good for the engine that made it.
typedef struct martlet_lua_program martlet_lua_program;

typedef struct {
  const uint8_t *start;
  size_t count;
} martlet_lua_bytes;

// How much address space an engine needs when it is opened.
#define MARTLET_LUA_OPEN_BYTE_COUNT (192 << 20)

// NULL when the system has no memory for it.
martlet_lua *martlet_lua_open(void);
void martlet_lua_close(martlet_lua *engine);

// Writes 40 hexadecimal digits, in lower case.
void martlet_lua_sha1(martlet_lua_bytes text, uint8_t *digits);

// ---- Compile

typedef struct {
  // NULL if it has failed.
  martlet_lua_program *program;
  // Why, as the text of an error reply without "-" and line ends. Good until the engine is used again.
  martlet_lua_bytes error;
  // Units of work that it took.
  int64_t work;
} martlet_lua_compiled;

// Compiles a script; or a library, which is run too, so that it registers its functions. The caller has read the
// line that begins with "#!", and passes the text from that line's end on.
//
// `name` is what a script's errors call it: its SHA-1. The work that this may take is fixed.
martlet_lua_compiled martlet_lua_compile(martlet_lua *engine, martlet_lua_bytes text, martlet_lua_bytes name,
                                         bool is_library);
void martlet_lua_free(martlet_lua_program *program);
size_t martlet_lua_byte_count(const martlet_lua_program *program);

typedef struct {
  martlet_lua_bytes name;
  // `start` is NULL if it has none.
  martlet_lua_bytes description;
  // Bit 0 to 4: no-writes, allow-oom, allow-stale, no-cluster, allow-cross-slot-keys.
  uint8_t flags;
} martlet_lua_function;

// A library's functions, in the order in which it has registered them. Good as long as the program is.
size_t martlet_lua_function_count(const martlet_lua_program *program);
martlet_lua_function martlet_lua_function_at(const martlet_lua_program *program, size_t index);

// ---- Run

typedef struct {
  // One reply of RESP; good until the host is called again. Of an error, `redis.call` makes a Lua error.
  martlet_lua_bytes reply;
  // Units of work that the command took, beside those for its request and its reply.
  // If negative, the run ends with MARTLET_LUA_OUT_OF_WORK, but reports only the work done so far.
  int64_t work;
  // Bytes that the command has taken of the run's memory limit.
  int64_t memory;
} martlet_lua_answer;

typedef struct {
  bool is_allowed;
  // Units of work that it took to find out.
  int64_t work;
} martlet_lua_verdict;

// What a script can ask of who runs it. Each function returns before the script goes on or ends.
typedef struct {
  void *context;
  // Does a command. `request` is an array of RESP; `version`, 2 or 3, is that of the reply.
  martlet_lua_answer (*call)(void *context, martlet_lua_bytes request, int version);
  // Whether there is a command of this name, for `redis.acl_check_cmd`.
  bool (*has_command)(void *context, martlet_lua_bytes name);
  // Whether the script's user may send `request`; NULL for one who may send all.
  martlet_lua_verdict (*check)(void *context, martlet_lua_bytes request);
  // `redis.log`; `level` is from 0 (debug) to 3 (warning).
  void (*log)(void *context, int level, martlet_lua_bytes text);
  // Called often, with the bytes that the run has taken or is about to take. False interrupts it. May be NULL.
  bool (*poll)(void *context, int64_t memory);
} martlet_lua_host;

typedef enum {
  // Garbage stays until the run ends, as in log entries below feature version 15.
  MARTLET_LUA_KEEP_GARBAGE,
  MARTLET_LUA_COLLECT_GARBAGE,
  // For tests: collects at every safe point that follows an allocation, and overwrites the freed memory.
  MARTLET_LUA_STRESS_COLLECTOR,
} martlet_lua_collection;

typedef struct {
  const martlet_lua_program *program;
  // Which function of a library.
  size_t function;
  // The keys, then the other arguments.
  const martlet_lua_bytes *words;
  size_t word_count;
  size_t key_count;
  // For `math.random`.
  uint64_t seed;
  // A unit is one instruction of Lua's machine, about 5 ns.
  int64_t work_limit;
  // Of RESP, for the script's reply; 0 if nobody wants one.
  int version;
  martlet_lua_host host;
  // What the heap and the commands may take beyond MARTLET_LUA_MEMORY_LIMIT.
  int64_t extra_memory;
  // Grants none of `extra_memory`, for a run that is repeated if it reaches a limit. The collector is still paced by
  // the full limit, so both runs collect at the same points.
  bool withholds_extra_memory;
  martlet_lua_collection collection;
} martlet_lua_request;

typedef enum {
  MARTLET_LUA_RETURNED,
  // By an error that the script didn't catch.
  MARTLET_LUA_FAILED,
  MARTLET_LUA_OUT_OF_WORK,
  MARTLET_LUA_OUT_OF_MEMORY,
  MARTLET_LUA_INTERRUPTED,
} martlet_lua_ending;

typedef struct {
  martlet_lua_ending ending;
  // One reply of RESP, an error too. Empty past a limit, or with version 0. Good until the engine is used again.
  martlet_lua_bytes reply;
  // Units of work, without those for the reply: the same whatever `version` is.
  int64_t work;
  // Whether the limits didn't suffice for the reply, which is an error then.
  bool is_reply_cut;
} martlet_lua_result;

// How much memory a run may take, beside twice the bytes of its words.
#define MARTLET_LUA_MEMORY_LIMIT (64 << 20)

martlet_lua_result martlet_lua_run(martlet_lua *engine, const martlet_lua_request *request);

// Whether the last run has called `math.random`.
bool martlet_lua_has_drawn(const martlet_lua *engine);
// Gives the pages of the last reply back to the system, if they are many.
void martlet_lua_release_reply(martlet_lua *engine);

#endif
