// The engine's state, and what its files offer each other.
//
// An engine is one range of addresses, the arena, at a multiple of 4 GiB. So the lower 32 bits of an object's address
// are the same on every replica, and the upper ones lead to its engine.
//
//   | engine | base: libraries | program's code | library's data | what the run makes ...  | output ... |
//            |<------------- frozen ----------->|
//                              |<------- program's image ------->|
#ifndef CLUA_ENGINE_H
#define CLUA_ENGINE_H

#include <setjmp.h>

#include "CLua.h"
#include "layouts.h"

#define ARENA_ALIGNMENT ((uintptr_t)1 << 32)
#define HEAP_OFFSET ((size_t)4096)
#define OUTPUT_OFFSET ((size_t)1280 << 20)
#define ARENA_BYTE_COUNT (2 * OUTPUT_OFFSET)
#define SIZE_CLASS_COUNT 128
#define HOLE_BIN_COUNT 256
#define RECENT_REGION_COUNT 64
#define HEAD_CAPACITY 768
// So many bytes are copied, compared or hashed for one unit of work.
#define BYTES_PER_UNIT 32
// Instructions between two calls of the hook that counts them.
#define HOOK_INTERVAL 256

typedef struct {
  String **buckets;
  uint32_t bucket_count;
  uint32_t count;
} StringSet;

// Each string is in one set. Only the last one changes during a run.
enum { BASE_STRINGS, CODE_STRINGS, NEW_STRINGS, STRING_SET_COUNT };

// The fields that give a table a meaning of its own in a reply.
typedef enum {
  FIELD_ERR,
  FIELD_OK,
  FIELD_DOUBLE,
  FIELD_BIG_NUMBER,
  FIELD_VERBATIM_STRING,
  FIELD_FORMAT,
  FIELD_STRING,
  FIELD_MAP,
  FIELD_SET,
  FIELD_IGNORE_ERROR_STATS,
  FIELD_COUNT,
} Field;

// A function that a library has registered. Its texts are in the library's data.
typedef struct {
  Value callback;
  martlet_lua_function description;
} Registration;

// When the next collection starts (pacing.c).
typedef struct {
  martlet_lua_collection mode;
  // A collection starts at the next safe point.
  bool is_due;
  // By `collectgarbage("stop")`.
  bool is_stopped;
  // The bytes that survived the last collection or were allocated since; and the count above which the next is due.
  int64_t used_count;
  int64_t threshold;
  // The end of the program's image. The collector frees nothing below it.
  char *floor;
  // The run's full memory limit, in bytes above `floor`.
  int64_t memory_limit;
  // Of `collectgarbage`: two percentages, and the bytes that its steps have paid for.
  int pause;
  int step_multiplier;
  int64_t step_credit;
} Pacing;

// What begins as zeros in each run.
typedef struct {
  // The first free block of each size, as an offset in the arena.
  uint32_t free_blocks[SIZE_CLASS_COUNT];
  // A set bit says that a bin of `holes` is not empty.
  uint64_t filled_bins[HOLE_BIN_COUNT / 64];
  bool may_have_holes;
  Pacing pacing;
  // A model of the processor's cache (tables.c).
  uint16_t recent_regions[RECENT_REGION_COUNT];
  _Alignas(16) char settings[MARTLET_LUA_SETTINGS_BYTE_COUNT];
  martlet_lua_host host;
  // The part of the memory limit that the heap has no addresses for, and what the host's commands have taken.
  int64_t spare_memory;
  int64_t host_memory;
  uint64_t random_state;
  bool has_drawn;
  bool uses_resp3;
  // While a library is loaded: its functions' names in lower case, as keys; else NULL.
  Table *function_names;
  martlet_lua_buffer registrations;
} RunState;

struct martlet_lua {
  int64_t work_left;
  char *frozen_end;
  char *heap_top;
  char *heap_limit;
  StringSet strings[STRING_SET_COUNT];
  RunState run;

  // A request for the host, or the reply. It is outside the heap, so that it outlasts the heap's pages.
  size_t output_count;
  size_t output_capacity;
  // How far pages may have been touched.
  char *heap_peak;
  size_t output_peak;
  // How much of each is usable, and whether the rest of the arena is reserved.
  size_t heap_mapped_count;
  size_t output_mapped_count;
  bool is_reserved;

  jmp_buf stop_point;
  martlet_lua_ending ending;

  lua_State *L;
  char *base_end;
  Table *script_globals;
  Table *load_globals;
  Table *function_globals;
  // The globals of every library's functions: a copy of one of the two above.
  Table *library_globals;
  Value *keys_slot;
  Value *arguments_slot;
  Value error_handler;
  String *fields[FIELD_COUNT];

  // Programs are numbered from 1. The code of the resident one is still in the arena.
  uint64_t program_count;
  uint64_t resident_program;
  // The main coroutine with the shared state, and its first frame, as each run finds them.
  size_t head_count;
  char head[HEAD_CAPACITY];
  Frame first_frame;
  // The first hole of each bin, as an offset in the arena (holes.c).
  uint32_t holes[HOLE_BIN_COUNT];
};

// ---- Work (costs.c)

// The engine whose script this thread is running; NULL outside of scripts, and while the host is called.
extern _Thread_local martlet_lua *martlet_lua_running;

// Ends the run at once, past every pcall.
_Noreturn void martlet_lua_stop(martlet_lua *engine, martlet_lua_ending ending);
void martlet_lua_count_instructions(lua_State *L, lua_Debug *event);

static inline martlet_lua *engine_of(const void *object) {
  return (martlet_lua *)((uintptr_t)object & ~(ARENA_ALIGNMENT - 1));
}

static inline void spend(martlet_lua *engine, int64_t units) {
  engine->work_left -= units;
  if (engine->work_left < 0) martlet_lua_stop(engine, MARTLET_LUA_OUT_OF_WORK);
}

static inline void push_value(lua_State *L, Value value) { *L->top++ = value; }
static inline Value string_value(String *string) { return (Value){.string = string, .tag = LUA_TSTRING}; }
static inline Value table_value(Table *table) { return (Value){.table = table, .tag = LUA_TTABLE}; }

// ---- Memory (arena.c)

martlet_lua *martlet_lua_map_arena(void);
// A block of `count` bytes, rounded up to a multiple of 8, that only the collector can free.
void *martlet_lua_take(martlet_lua *engine, size_t count);
// The size of the block that `martlet_lua_reallocate` provides for `count` bytes.
size_t martlet_lua_capacity_for(size_t count);
// Makes a range of the heap available again. It must not be in a list of free blocks or holes.
void martlet_lua_reclaim(martlet_lua *engine, char *start, size_t count);
// A `lua_Alloc`. It ends the run instead of failing.
void *martlet_lua_reallocate(void *engine, void *block, size_t old_count, size_t count);
// Makes the output usable up to `output_count`.
__attribute__((cold)) void martlet_lua_raise_output_peak(martlet_lua *engine);
// Takes bytes that the host has allocated from the run's memory limit.
void martlet_lua_charge_memory(martlet_lua *engine, int64_t count);
// Lets the host interrupt the run. It must have a `poll`.
__attribute__((cold)) void martlet_lua_poll(martlet_lua *engine);
// Give pages back to the system if many were used.
void martlet_lua_trim_heap(martlet_lua *engine);
void martlet_lua_trim_output(martlet_lua *engine);

// ---- Holes: free ranges below the top of the heap (holes.c). Sizes are multiples of 8.

void martlet_lua_add_hole(martlet_lua *engine, char *start, size_t count);
// NULL if no hole is large enough.
void *martlet_lua_take_from_hole(martlet_lua *engine, size_t count);

// ---- Garbage collection (collector.c, pacing.c, interning.c)

// Frees everything that the script can't reach, and returns the bytes that survive above the floor. Only at a safe
// point: `L` is about to call a function, is between two instructions, or is in `collectgarbage`.
int64_t martlet_lua_mark_and_sweep(lua_State *L);
// Removes the strings without a mark from the run's set. Each string costs `string_units`.
void martlet_lua_sweep_strings(martlet_lua *engine, int64_t string_units);

// A collection has one mark bit for every 8 bytes of the heap. They borrow the output, which is idle at safe points.
static inline uint64_t *marks_of(martlet_lua *engine) { return (uint64_t *)((char *)engine + OUTPUT_OFFSET); }

// Frozen objects are always live, and have no bits set.
static inline bool is_marked(martlet_lua *engine, const void *address) {
  uint32_t bit = (uint32_t)(uintptr_t)address / 8;
  return (const char *)address < engine->frozen_end || marks_of(engine)[bit / 64] >> bit % 64 & 1;
}

// Enables the collector for a run that has allocated nothing yet.
void martlet_lua_start_pacing(martlet_lua *engine, martlet_lua_collection mode, int64_t memory_limit);
// Collects at a safe point, and schedules the next collection.
__attribute__((cold)) void martlet_lua_collect(lua_State *L);
// `collectgarbage` and `gcinfo`.
int martlet_lua_control_collector(lua_State *L);
int martlet_lua_count_kibibytes(lua_State *L);
// Makes a collection due if the run is past its threshold.
void martlet_lua_check_pacing(martlet_lua *engine);

static inline bool is_past_threshold(const martlet_lua *engine) {
  return engine->run.pacing.used_count > engine->run.pacing.threshold;
}

// ---- Tables (tables.c)

// A table in the state that appending `count` values to an empty one leaves it in, but all nil.
Table *martlet_lua_new_list(lua_State *L, size_t count);
// Writes the first key and value from `position` on into `pair`, and moves past them. Begins at 0.
bool martlet_lua_next_pair(Table *table, size_t *position, Value pair[2]);
void martlet_lua_check_writable(lua_State *L, const Table *table);

// ---- Numbers (numbers.c)

// Returns the length: at most 20.
int martlet_lua_write_integer(int64_t number, char *text);

// ---- Libraries

// Makes all tables of globals (globals.c).
void martlet_lua_build_globals(lua_State *L);
// Bound or replace stock functions in the current globals (standard.c, mathematics.c).
void martlet_lua_adapt_standard(lua_State *L);
void martlet_lua_adapt_mathematics(lua_State *L);
// Sets a field of the table on top to a function that may run the present one by `martlet_lua_call_stock`.
void martlet_lua_guard(lua_State *L, const char *name, lua_CFunction guard);
int martlet_lua_call_stock(lua_State *L);
// As `luaL_loadbuffer`, and counts the work (standard.c).
int martlet_lua_load(lua_State *L, const char *text, size_t count, const char *name);

// Who sees a `redis` table.
typedef enum { FOR_LOADING, FOR_FUNCTIONS, FOR_SCRIPTS } Audience;
void martlet_lua_push_redis(lua_State *L, Audience audience);
// Pushes {err = "CODE text"}. A text of one word gets the code ERR (redis.c).
void martlet_lua_push_error(lua_State *L, const char *text, size_t count);
// Raises such a table; `text` begins with its code.
int martlet_lua_raise(lua_State *L, const char *text);
// Pushes a table with one field, whose value it pops.
void martlet_lua_wrap_in_field(lua_State *L, Field field);

// Functions of `redis` (commands.c, functions.c).
int martlet_lua_call(lua_State *L);
int martlet_lua_protected_call(lua_State *L);
int martlet_lua_check_command(lua_State *L);
int martlet_lua_register_function(lua_State *L);

// ---- Output (replies.c)

static inline martlet_lua_bytes output_of(const martlet_lua *engine) {
  return (martlet_lua_bytes){(const uint8_t *)engine + OUTPUT_OFFSET, engine->output_count};
}

void martlet_lua_write(martlet_lua *engine, const char *bytes, size_t count);
// Writes a type, a number and a line end.
void martlet_lua_write_head(martlet_lua *engine, char type, int64_t number);
void martlet_lua_write_bulk(martlet_lua *engine, const char *bytes, size_t count);
// Writes spaces in place of CR and LF.
void martlet_lua_write_in_line(martlet_lua *engine, const char *bytes, size_t count);
void martlet_lua_write_reply(martlet_lua *engine, const Value *value, int version);

#endif
