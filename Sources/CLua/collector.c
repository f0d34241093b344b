// A stop-the-world, non-moving mark-and-sweep collector. Lua's own would write to frozen objects, and count no work.
//
// Marking sets a bit for every 8 bytes of each reachable block. Whatever has no bits is free, so the sweep needs no
// list of objects, merges adjacent garbage, and also frees the buffers of C functions that raised an error. Scripts
// can't create finalizers. The prices, and the order in which holes are added, are part of the log format.
#include "engine.h"

#define COLLECTION_UNITS 100
#define HOLE_UNITS 4
// For marking an object, or sweeping a string: in a heap that fits into the processor's cache, and in a larger one.
#define CACHED_OBJECT_UNITS 2
#define UNCACHED_OBJECT_UNITS 6
#define CACHED_BYTE_COUNT (8 << 20)

typedef struct {
  martlet_lua *engine;
  int64_t object_units;
  String *mode_name;
  // Marked objects whose references are still to be marked, linked through their `gray` fields.
  void *gray;
  // Traversed tables that may refer to unmarked objects, linked in the same way.
  Table *uncleared;
} Collection;

// ---- Mark

// Sets the bits of a block. NULL counts as frozen.
static void mark_bytes(martlet_lua *engine, const void *block, size_t count) {
  if ((const char *)block < engine->frozen_end || count == 0) return;
  size_t first = (uint32_t)(uintptr_t)block / 8, last = first + (count - 1) / 8;
  uint64_t *word = marks_of(engine) + first / 64, *last_word = marks_of(engine) + last / 64;
  uint64_t bits = UINT64_MAX << first % 64;
  for (; word < last_word; word++, bits = UINT64_MAX) *word |= bits;
  *word |= bits & UINT64_MAX >> (63 - last % 64);
}

// For a block from `martlet_lua_reallocate`, which may later grow into its spare capacity.
static void mark_resizable(martlet_lua *engine, const void *block, size_t count) {
  mark_bytes(engine, block, martlet_lua_capacity_for(count));
}

static uint8_t tag_of(const void *object) { return ((const uint8_t *)object)[offsetof(String, tag)]; }
static bool is_object(const Value *value) { return value->tag >= LUA_TSTRING && value->tag != TAG_DEAD_KEY; }
static size_t node_count_of(const Table *table) { return table->nodes ? (size_t)1 << table->node_bits : 0; }

static void push_gray(Collection *collection, void *object, void **link) {
  *link = collection->gray;
  collection->gray = object;
}

static void mark_unmarked(Collection *collection, void *object);

// Accepts NULL.
INLINE void mark_object(Collection *collection, void *object) {
  if (!is_marked(collection->engine, object)) mark_unmarked(collection, object);
}

INLINE void mark_value(Collection *collection, const Value *value) {
  if (is_object(value)) mark_object(collection, value->object);
}

static void mark_values(Collection *collection, const Value *values, ptrdiff_t count) {
  spend(collection->engine, count / 2);
  for (ptrdiff_t index = 0; index < count; index++) mark_value(collection, &values[index]);
}

// Recurses by at most two levels: from an upvalue to a userdata, and from there to a table.
static void mark_unmarked(Collection *collection, void *object) {
  martlet_lua *engine = collection->engine;
  spend(engine, collection->object_units);
  switch (tag_of(object)) {
    case LUA_TSTRING: mark_bytes(engine, object, sizeof(String) + ((String *)object)->count + 1); break;
    case LUA_TTABLE:
      mark_bytes(engine, object, sizeof(Table));
      push_gray(collection, object, &((Table *)object)->gray);
      break;
    case LUA_TFUNCTION: {
      Closure *closure = object;
      size_t upvalue_size = closure->is_c ? sizeof(Value) : sizeof(Upvalue *);
      mark_resizable(engine, closure, sizeof(Closure) + closure->upvalue_count * upvalue_size);
      push_gray(collection, closure, &closure->gray);
      break;
    }
    case LUA_TUSERDATA: {
      Userdata *userdata = object;
      mark_bytes(engine, userdata, sizeof(Userdata) + userdata->count);
      mark_object(collection, userdata->metatable);
      mark_object(collection, userdata->environment);
      break;
    }
    case LUA_TTHREAD:
      mark_resizable(engine, object, sizeof(lua_State));
      push_gray(collection, object, &((lua_State *)object)->gray);
      break;
    case TAG_PROTOTYPE:
      mark_resizable(engine, object, sizeof(Prototype));
      push_gray(collection, object, &((Prototype *)object)->gray);
      break;
    case TAG_UPVALUE:
      mark_resizable(engine, object, sizeof(Upvalue));
      mark_value(collection, ((Upvalue *)object)->slot);
      break;
    default: __builtin_trap();
  }
}

// Strings are values, so weak tables keep them (Lua 5.1 manual, section 2.10.2).
INLINE void mark_entry(Collection *collection, const Value *value, bool is_weak) {
  if (!is_weak || value->tag == LUA_TSTRING) mark_value(collection, value);
}

static const char *mode_of(const Collection *collection, const Table *table) {
  if (!table->metatable) return "";
  const Value *mode = luaH_getstr(table->metatable, collection->mode_name);
  if (mode->tag != LUA_TSTRING) return "";
  spend(collection->engine, (int64_t)(mode->string->count / BYTES_PER_UNIT));
  return bytes_of(mode->string);
}

static void traverse_table(Collection *collection, Table *table) {
  martlet_lua *engine = collection->engine;
  size_t array_count = (size_t)table->array_count, node_count = node_count_of(table);
  spend(engine, collection->object_units + (int64_t)(array_count / 2 + node_count));
  mark_resizable(engine, table->array, array_count * sizeof(Value));
  mark_resizable(engine, table->nodes, node_count * sizeof(Node));
  mark_object(collection, table->metatable);
  const char *mode = mode_of(collection, table);
  bool has_weak_keys = *mode && strchr(mode, 'k'), has_weak_values = *mode && strchr(mode, 'v');
  bool needs_clearing = has_weak_keys || has_weak_values;
  for (size_t index = 0; index < array_count; index++) mark_entry(collection, &table->array[index], has_weak_values);
  for (size_t index = 0; index < node_count; index++) {
    const Node *node = &table->nodes[index];
    if (node->value.tag == LUA_TNIL) {
      needs_clearing |= is_object(&node->key);
    } else {
      mark_entry(collection, &node->key, has_weak_keys);
      mark_entry(collection, &node->value, has_weak_values);
    }
  }
  if (!needs_clearing) return;
  table->gray = collection->uncleared;
  collection->uncleared = table;
}

static void traverse_closure(Collection *collection, Closure *closure) {
  mark_object(collection, closure->environment);
  if (closure->is_c) {
    mark_values(collection, upvalues_of(closure), closure->upvalue_count);
    return;
  }
  spend(collection->engine, closure->upvalue_count / 2);
  mark_object(collection, closure->prototype);
  for (int index = 0; index < closure->upvalue_count; index++) {
    mark_object(collection, shared_upvalues_of(closure)[index]);
  }
}

// Only `load` and `loadstring` make prototypes that are not frozen.
static void traverse_prototype(Collection *collection, Prototype *prototype) {
  martlet_lua *engine = collection->engine;
  spend(engine, 8 + (prototype->child_count + prototype->variable_count + prototype->upvalue_name_count) / 2);
  mark_resizable(engine, prototype->constants, (size_t)prototype->constant_count * sizeof(Value));
  mark_resizable(engine, prototype->code, (size_t)prototype->code_count * sizeof(uint32_t));
  mark_resizable(engine, prototype->children, (size_t)prototype->child_count * sizeof(Prototype *));
  mark_resizable(engine, prototype->lines, (size_t)prototype->line_count * sizeof(int));
  mark_resizable(engine, prototype->variables, (size_t)prototype->variable_count * sizeof(Variable));
  mark_resizable(engine, prototype->upvalue_names, (size_t)prototype->upvalue_name_count * sizeof(String *));
  mark_object(collection, prototype->source);
  mark_values(collection, prototype->constants, prototype->constant_count);
  for (int index = 0; index < prototype->child_count; index++) mark_object(collection, prototype->children[index]);
  for (int index = 0; index < prototype->variable_count; index++) {
    mark_object(collection, prototype->variables[index].name);
  }
  for (int index = 0; index < prototype->upvalue_name_count; index++) {
    mark_object(collection, prototype->upvalue_names[index]);
  }
}

// A pin is a light userdata that holds a buffer's capacity and its offset in the arena. The only light userdata that
// scripts can obtain is `cjson.null`, which is all zeros. Without a collector there are no pins: they could make the
// stack grow earlier than it did when old log entries were written.
void martlet_lua_pin(lua_State *L, const martlet_lua_buffer *buffer) {
  if (engine_of(L)->run.pacing.mode == MARTLET_LUA_KEEP_GARBAGE) return;
  lua_pushlightuserdata(L, (void *)(buffer->capacity << 32 | (uint32_t)(uintptr_t)buffer->start));
}

void martlet_lua_unpin(lua_State *L) {
  if (engine_of(L)->run.pacing.mode != MARTLET_LUA_KEEP_GARBAGE) lua_remove(L, -2);
}

// Only the frames of C functions are searched, because unused registers of Lua functions may hold outdated pins.
static void mark_pinned_buffers(martlet_lua *engine, const lua_State *L, const Frame *frame) {
  if (frame->function->tag != LUA_TFUNCTION || !frame->function->closure->is_c) return;
  for (const Value *slot = frame->base, *end = frame == L->frame ? L->top : frame[1].function; slot < end; slot++) {
    if (slot->tag != LUA_TLIGHTUSERDATA) continue;
    uintptr_t pin = (uintptr_t)slot->object;
    mark_resizable(engine, (char *)engine + (uint32_t)pin, pin >> 32);
  }
}

static void traverse_coroutine(Collection *collection, lua_State *L) {
  martlet_lua *engine = collection->engine;
  mark_resizable(engine, L->stack, (size_t)L->stack_count * sizeof(Value));
  mark_resizable(engine, L->frames, (size_t)L->frame_count * sizeof(Frame));
  mark_value(collection, &L->globals);
  mark_values(collection, L->stack, L->top - L->stack);
  for (Upvalue *upvalue = L->open_upvalues; upvalue; upvalue = upvalue->next) mark_object(collection, upvalue);
  Value *end = L->top;
  for (const Frame *frame = L->frames; frame <= L->frame; frame++) {
    if (frame->top > end) end = frame->top;
    mark_pinned_buffers(engine, L, frame);
  }
  // The next collection may find these slots below the top, so they must not point to what this one frees.
  spend(engine, 2 * (L->frame - L->frames) + (end - L->top) / 4);
  for (Value *slot = L->top; slot < end; slot++) slot->tag = LUA_TNIL;
}

// Frozen objects refer only to frozen ones, except for the main coroutine and a script's KEYS and ARGV.
static void mark_reachable(Collection *collection) {
  martlet_lua *engine = collection->engine;
  traverse_coroutine(collection, engine->L);
  if (engine->L->globals.table == engine->script_globals) {
    mark_value(collection, engine->keys_slot);
    mark_value(collection, engine->arguments_slot);
  }
  for (void *object; (object = collection->gray);) {
    switch (tag_of(object)) {
      case LUA_TTABLE:
        collection->gray = ((Table *)object)->gray;
        traverse_table(collection, object);
        break;
      case LUA_TFUNCTION:
        collection->gray = ((Closure *)object)->gray;
        traverse_closure(collection, object);
        break;
      case LUA_TTHREAD:
        collection->gray = ((lua_State *)object)->gray;
        traverse_coroutine(collection, object);
        break;
      default:
        collection->gray = ((Prototype *)object)->gray;
        traverse_prototype(collection, object);
    }
  }
}

// ---- Remove references to garbage

static bool is_garbage(martlet_lua *engine, const Value *value) {
  return is_object(value) && !is_marked(engine, value->object);
}

// A dead key must not match a new object at the same address. The key of a removed entry stays while it is reachable,
// because `next` may continue from it.
static void clear_table(martlet_lua *engine, Table *table) {
  size_t array_count = (size_t)table->array_count, node_count = node_count_of(table);
  spend(engine, (int64_t)(array_count / 2 + node_count));
  for (size_t index = 0; index < array_count; index++) {
    if (is_garbage(engine, &table->array[index])) table->array[index].tag = LUA_TNIL;
  }
  for (size_t index = 0; index < node_count; index++) {
    Node *node = &table->nodes[index];
    if (is_garbage(engine, &node->key)) node->key.tag = TAG_DEAD_KEY;
    if (node->key.tag == TAG_DEAD_KEY || is_garbage(engine, &node->value)) node->value.tag = LUA_TNIL;
  }
}

// A closure can outlive the coroutine whose variables it shares.
static void close_orphaned_upvalues(const Collection *collection) {
  martlet_lua *engine = collection->engine;
  Upvalue *ring = &engine->L->shared->upvalue_ring;
  for (Upvalue *upvalue = ring->after, *after; upvalue != ring; upvalue = after) {
    spend(engine, collection->object_units);
    after = upvalue->after;
    if (is_marked(engine, upvalue->slot)) continue;
    after->before = upvalue->before;
    upvalue->before->after = after;
    upvalue->closed = *upvalue->slot;
    upvalue->slot = &upvalue->closed;
  }
}

// ---- Sweep

// The start of the run of set or of clear bits that ends before bit `end`, but at least `floor`.
static size_t start_of_run(const uint64_t *marks, size_t floor, size_t end, bool is_set) {
  while (end > floor) {
    size_t last = end - 1;
    uint64_t others = (is_set ? ~marks[last / 64] : marks[last / 64]) << (63 - last % 64);
    if (others) {
      end -= (size_t)__builtin_clzll(others);
      break;
    }
    end = last & ~(size_t)63;
  }
  return end > floor ? end : floor;
}

// Goes downward, so that the lowest hole of a bin is used first, and the top can fall. Returns the bytes that survive.
static int64_t sweep(martlet_lua *engine) {
  memset(engine->run.free_blocks, 0, sizeof engine->run.free_blocks);
  memset(engine->run.filled_bins, 0, sizeof engine->run.filled_bins);
  engine->run.may_have_holes = false;
  char *arena = (char *)engine;
  size_t floor = (size_t)(engine->run.pacing.floor - arena) / 8, live_count = 0;
  for (size_t end = (size_t)(engine->heap_top - arena) / 8; end > floor;) {
    spend(engine, HOLE_UNITS);
    size_t start = start_of_run(marks_of(engine), floor, end, false);
    if (start < end) martlet_lua_reclaim(engine, arena + 8 * start, 8 * (end - start));
    end = start_of_run(marks_of(engine), floor, start, true);
    live_count += 8 * (start - end);
  }
  return (int64_t)live_count;
}

static void clear_marks(martlet_lua *engine) {
  size_t word_count = (size_t)(engine->heap_top - (char *)engine) / 8 / 64 + 1;
  spend(engine, COLLECTION_UNITS + (int64_t)(word_count / 2));
  engine->output_count = word_count * sizeof(uint64_t);
  if (engine->output_count > engine->output_peak) martlet_lua_raise_output_peak(engine);
  memset(marks_of(engine), 0, engine->output_count);
  engine->output_count = 0;
}

int64_t martlet_lua_mark_and_sweep(lua_State *L) {
  martlet_lua *engine = engine_of(L);
  bool is_cached = engine->heap_top - (char *)engine < CACHED_BYTE_COUNT;
  Collection collection = {
      .engine = engine,
      .object_units = is_cached ? CACHED_OBJECT_UNITS : UNCACHED_OBJECT_UNITS,
      // It is one of the base's strings, so this allocates nothing.
      .mode_name = luaS_newlstr(L, "__mode", 6),
  };
  clear_marks(engine);
  mark_reachable(&collection);
  for (Table *table = collection.uncleared; table; table = table->gray) clear_table(engine, table);
  close_orphaned_upvalues(&collection);
  martlet_lua_sweep_strings(engine, collection.object_units);
  const StringSet *strings = &engine->strings[NEW_STRINGS];
  mark_resizable(engine, strings->buckets, strings->bucket_count * sizeof(String *));
  // The scratch buffer is idle at safe points, and as large as the longest result of `..`.
  L->shared->scratch = (martlet_lua_buffer){0};
  return sweep(engine);
}
