// How Lua 5.1.5 lays out its objects on 64-bit machines, and those of its inner functions that the engine calls.
//
// This is the binary interface of the linked library (see NOTICE), for which Debian installs no headers.
// `martlet_lua_open` checks it.
#ifndef CLUA_LAYOUTS_H
#define CLUA_LAYOUTS_H

#include "libraries.h"

// The start of every object. `next` links strings of one bucket, open upvalues, or else all objects.
#define OBJECT_HEAD(type) \
  struct type *next;      \
  uint8_t tag;            \
  uint8_t marks

// Its bytes follow, then a zero.
typedef struct String {
  OBJECT_HEAD(String);
  uint8_t keyword;
  uint32_t hash;
  size_t count;
} String;

typedef struct {
  union {
    void *object;
    String *string;
    struct Table *table;
    struct Closure *closure;
    double number;
    int boolean;
  };
  int tag;
} Value;

typedef struct Node {
  Value value;
  Value key;
  struct Node *next;
} Node;

typedef struct Table {
  OBJECT_HEAD(Table);
  // A set bit says that a metamethod is missing; bit 0 is for `__index`.
  uint8_t missing_methods;
  uint8_t node_bits;
  struct Table *metatable;
  Value *array;
  // NULL if there are none. The library doesn't expect that, so tables.c never lets it look.
  Node *nodes;
  // No node from here on is free.
  Node *free_end;
  void *gray;
  int array_count;
} Table;

typedef struct Userdata {
  OBJECT_HEAD(Userdata);
  Table *metatable;
  Table *environment;
  size_t count;
} Userdata;

typedef struct {
  String *name;
  int scope[2];
} Variable;

typedef struct Prototype {
  OBJECT_HEAD(Prototype);
  Value *constants;
  uint32_t *code;
  struct Prototype **children;
  int *lines;
  Variable *variables;
  String **upvalue_names;
  String *source;
  int upvalue_name_count;
  int constant_count;
  int code_count;
  int line_count;
  int child_count;
  int variable_count;
  int line_range[2];
  void *gray;
  uint8_t upvalue_count;
  uint8_t parameter_count;
  uint8_t is_variadic;
  uint8_t register_count;
} Prototype;

typedef struct Closure {
  OBJECT_HEAD(Closure);
  uint8_t is_c;
  uint8_t upvalue_count;
  void *gray;
  Table *environment;
  // Unless `is_c`.
  Prototype *prototype;
} Closure;

typedef struct Upvalue {
  OBJECT_HEAD(Upvalue);
  // In a coroutine's stack while the upvalue is open; afterwards it points to `closed`.
  Value *slot;
  union {
    Value closed;
    // The ring of the open upvalues of all coroutines.
    struct {
      struct Upvalue *before, *after;
    };
  };
} Upvalue;

typedef struct {
  Value *base;
  Value *function;
  Value *top;
  const uint32_t *instruction;
  int result_count;
  int tail_call_count;
} Frame;

// What all coroutines share; only its first fields.
typedef struct {
  void *string_table[2];
  lua_Alloc allocate;
  void *context;
  uint8_t white;
  uint8_t phase;
  int sweep_index;
  Table *newest_object;
  void *collector_lists[5];
  // Where `..` assembles its result.
  martlet_lua_buffer scratch;
  // Lua calls `luaC_step` at its next check once it has allocated so many bytes.
  size_t step_threshold;
  size_t other_byte_counts[3];
  int collector_settings[2];
  lua_CFunction panic;
  Value registry;
  lua_State *main_coroutine;
  Upvalue upvalue_ring;
} Shared;

struct lua_State {
  OBJECT_HEAD(lua_State);
  uint8_t status;
  Value *top;
  Value *base;
  Shared *shared;
  Frame *frame;
  const uint32_t *instruction;
  Value *stack_end;
  Value *stack;
  Frame *frames_end;
  Frame *frames;
  int stack_count;
  int frame_count;
  uint16_t c_call_counts[2];
  uint8_t hook_mask;
  uint8_t allows_hook;
  int hook_interval;
  int hook_countdown;
  lua_Hook hook;
  Value globals;
  Value environment;
  Upvalue *open_upvalues;
  void *gray;
  void *error_jump;
  ptrdiff_t error_handler;
};

// The tags that lua.h lacks. A dead key is that of a removed entry whose object was collected.
enum { TAG_PROTOTYPE = LUA_TTHREAD + 1, TAG_UPVALUE, TAG_DEAD_KEY };
// The `step_threshold` of a stopped collector.
#define NO_STEP_THRESHOLD (SIZE_MAX - 2)

// The compiler's state for one function; only its first fields.
typedef struct Compilation {
  Prototype *prototype;
  Table *constants;
  struct Compilation *outer;
  void *lexer;
  lua_State *L;
  void *block;
  int next_instruction;
  int last_target;
  int pending_jumps;
  int other_counts[3];
  int16_t variable_count;
  uint8_t active_variable_count;
} Compilation;

typedef struct {
  int position[3];
  double tokens[4];
  Compilation *compilation;
  lua_State *L;
} Lexer;

typedef struct {
  int kind;
  double content;
  int jumps_if_true;
  int jumps_if_false;
} Expression;

static inline const char *bytes_of(const String *string) { return (const char *)(string + 1); }
// Only if `is_c`.
static inline Value *upvalues_of(Closure *closure) { return (Value *)(closure + 1); }
// Unless `is_c`.
static inline Upvalue **shared_upvalues_of(Closure *closure) { return (Upvalue **)(closure + 1); }

extern const Value luaO_nilobject_;
void luaC_link(lua_State *L, void *object, uint8_t tag);
_Noreturn void luaG_runerror(lua_State *L, const char *format, ...);
Prototype *luaY_parser(lua_State *L, void *input, void *buffer, const char *name);

// Defined in interning.c, so that the linker leaves out Lua's lstring.o.
String *luaS_newlstr(lua_State *L, const char *bytes, size_t count);
void luaS_resize(lua_State *L, int count);
Userdata *luaS_newudata(lua_State *L, size_t count, Table *environment);

// The linker routes these through tables.c.
Table *luaH_new(lua_State *L, int array_count, int node_count);
const Value *luaH_get(Table *table, const Value *key);
const Value *luaH_getnum(Table *table, int key);
const Value *luaH_getstr(Table *table, String *key);
Value *luaH_set(lua_State *L, Table *table, const Value *key);
Value *luaH_setnum(lua_State *L, Table *table, int key);
Value *luaH_setstr(lua_State *L, Table *table, String *key);

#endif
