// Meters Lua's tables, and keeps frozen ones unchanged. The linker's --wrap routes Lua's table calls through here.
//
// Every access is one `probe`, which prices the slots on the way to a key and so also finds it. The linked library
// resolves collisions and finds the border of an array. It is never allowed to grow a table, because keys can be chosen
// to collide only at the next size: `rebuild` moves them one at a time instead, so the work limit can interrupt it.
//
// Hash functions, sizes and the order of insertions must be Lua 5.1's: scripts see them through `pairs` and `#`. See
// Ierusalimschy et al., "The Implementation of Lua 5.0", section 4. The prices are part of the log format.
#include <limits.h>

#include "engine.h"

#define ARRAY_LIMIT ((size_t)1 << 26)
// For the model of the processor's cache.
#define REGION_BYTE_COUNT 8192
#define CACHE_MISS_UNITS 12
// For one element that a function in C reads or writes. This bounds `table.sort`, `table.insert` and their like.
#define ELEMENT_UNITS 2
#define LINK_UNITS 1
#define INSERTION_UNITS 2

Value *__real_luaH_set(lua_State *L, Table *table, const Value *key);
Value *__real_luaH_setstr(lua_State *L, Table *table, String *key);
int __real_luaH_getn(Table *table);

static size_t node_count_of(const Table *table) { return table->nodes ? (size_t)1 << table->node_bits : 0; }
static int bits_for(size_t count) { return count <= 1 ? 0 : 64 - __builtin_clzll(count - 1); }
static size_t power_of_two_for(size_t count) { return count ? (size_t)1 << bits_for(count) : 0; }
static Value number_value(double number) { return (Value){.number = number, .tag = LUA_TNUMBER}; }

// ---- Probe

// Reading a slot that is not in the processor's cache takes as long as many instructions. This charges for a slot
// whose region of the heap was not used lately. The start of the heap, where most scripts stay, is free.
INLINE void visit(const void *slot) {
  uint32_t region = (uint32_t)(uintptr_t)slot / REGION_BYTE_COUNT;
  if (region < RECENT_REGION_COUNT) return;
  martlet_lua *engine = engine_of(slot);
  uint16_t *recent = &engine->run.recent_regions[region % RECENT_REGION_COUNT];
  if (*recent == region / RECENT_REGION_COUNT) return;
  *recent = (uint16_t)(region / RECENT_REGION_COUNT);
  spend(engine, CACHE_MISS_UNITS);
}

// Whether an array of `count` elements has a slot for the key.
INLINE bool fits_array(Value key, int count) {
  return key.tag == LUA_TNUMBER && key.number >= 1 && key.number <= count && (int)key.number == key.number;
}

// The node at which the library starts to look for the key.
INLINE Node *bucket_of(const Table *table, Value key) {
  uint32_t mask = (1u << table->node_bits) - 1;
  if (key.tag == LUA_TSTRING) return table->nodes + (key.string->hash & mask);
  if (key.tag == LUA_TBOOLEAN) return table->nodes + ((uint32_t)key.boolean & mask);
  uint64_t bits = (uintptr_t)key.object;
  if (key.tag == LUA_TNUMBER) bits = bits << 1 ? bits + (bits >> 32) : 0;
  return table->nodes + (uint32_t)bits % (mask | 1);
}

INLINE bool holds(const Node *node, Value key) {
  if (node->key.tag != key.tag) return false;
  if (key.tag == LUA_TNUMBER) return node->key.number == key.number;
  return key.tag == LUA_TBOOLEAN ? node->key.boolean == key.boolean : node->key.object == key.object;
}

typedef struct {
  // NULL if the key has no slot yet.
  Value *slot;
  // NULL if the probe has not touched a node.
  Node *bucket;
} Probe;

INLINE Probe probe_nodes(const Table *table, Value key) {
  if (!table->nodes) return (Probe){0};
  Node *bucket = bucket_of(table, key);
  for (Node *node = bucket;; node = node->next) {
    visit(node);
    if (holds(node, key)) return (Probe){&node->value, bucket};
    if (!node->next) return (Probe){NULL, bucket};
    spend(engine_of(table), LINK_UNITS);
  }
}

INLINE Value *element_at(const Table *table, int index) {
  Value *slot = &table->array[index - 1];
  __builtin_assume(slot != NULL);
  visit(slot);
  return slot;
}

// Strings and numbers each get a loop that is compiled for their type.
INLINE Probe probe(const Table *table, const Value *key) {
  if (key->tag == LUA_TSTRING) return probe_nodes(table, string_value(key->string));
  if (key->tag != LUA_TNUMBER) return key->tag == LUA_TNIL ? (Probe){0} : probe_nodes(table, *key);
  if (fits_array(*key, table->array_count)) return (Probe){element_at(table, (int)key->number), NULL};
  return probe_nodes(table, number_value(key->number));
}

INLINE const Value *value_of(Probe found) { return found.slot ? found.slot : &luaO_nilobject_; }

const Value *__wrap_luaH_get(Table *table, const Value *key) { return value_of(probe(table, key)); }

const Value *__wrap_luaH_getnum(Table *table, int key) {
  spend(engine_of(table), ELEMENT_UNITS);
  if (key > 0 && key <= table->array_count) return element_at(table, key);
  return value_of(probe_nodes(table, number_value(key)));
}

// Lua looks for metamethods with this, up to 100 times in one instruction.
const Value *__wrap_luaH_getstr(Table *table, String *key) {
  spend(engine_of(table), ELEMENT_UNITS);
  return value_of(probe_nodes(table, string_value(key)));
}

// ---- Insert

static Value *grow_for(lua_State *L, Table *table, const Value *key);

// Has the library insert a key whose bucket is occupied, unless that would make it grow the table.
__attribute__((noinline)) static Value *collide(lua_State *L, Table *table, const Value *key, const Node *bucket) {
  Node *end = table->free_end;
  while (end != table->nodes && end[-1].key.tag != LUA_TNIL) end--;
  if (end == table->nodes) return grow_for(L, table, key);
  table->free_end = end;
  // The price is the distance of the occupant from its own bucket.
  for (const Node *node = bucket_of(table, bucket->key); node != bucket && node->next != bucket; node = node->next) {
    visit(node);
    spend(engine_of(table), LINK_UNITS);
  }
  return key->tag == LUA_TSTRING ? __real_luaH_setstr(L, table, key->string) : __real_luaH_set(L, table, key);
}

// The key's slot, which is created if necessary.
INLINE Value *claim(lua_State *L, Table *table, const Value *key) {
  Probe found = probe(table, key);
  if (found.slot) return found.slot;
  spend(engine_of(table), INSERTION_UNITS);
  if (!found.bucket) return grow_for(L, table, key);
  if (found.bucket->value.tag != LUA_TNIL) return collide(L, table, key, found.bucket);
  found.bucket->key = *key;
  return &found.bucket->value;
}

void martlet_lua_check_writable(lua_State *L, const Table *table) {
  if ((const char *)table < engine_of(table)->frozen_end) luaG_runerror(L, "Attempt to modify a readonly table");
}

Value *__wrap_luaH_set(lua_State *L, Table *table, const Value *key) {
  martlet_lua_check_writable(L, table);
  table->missing_methods = 0;
  if (key->tag == LUA_TNIL) luaG_runerror(L, "table index is nil");
  if (key->tag == LUA_TNUMBER && key->number != key->number) luaG_runerror(L, "table index is NaN");
  return claim(L, table, key);
}

Value *__wrap_luaH_setnum(lua_State *L, Table *table, int key) {
  spend(engine_of(L), ELEMENT_UNITS);
  Value value = number_value(key);
  return __wrap_luaH_set(L, table, &value);
}

Value *__wrap_luaH_setstr(lua_State *L, Table *table, String *key) {
  Value value = string_value(key);
  return __wrap_luaH_set(L, table, &value);
}

// ---- Allocate and grow

// Extends a block of the arena with zeros, which are nil values and unused nodes.
INLINE void *extend(martlet_lua *engine, void *block, size_t old_count, size_t count) {
  if (count <= old_count) return block;
  char *extended = martlet_lua_reallocate(engine, block, old_count, count);
  memset(extended + old_count, 0, count - old_count);
  return extended;
}

// Gives the table an array of at least `array_count` elements, and new, empty nodes.
INLINE void provide(Table *table, size_t array_count, size_t node_count) {
  martlet_lua *engine = engine_of(table);
  table->array = extend(engine, table->array, (size_t)table->array_count * sizeof(Value), array_count * sizeof(Value));
  table->array_count = (int)array_count;
  table->node_bits = (uint8_t)bits_for(node_count);
  table->nodes = node_count ? extend(engine, NULL, 0, sizeof(Node) << table->node_bits) : NULL;
  table->free_end = node_count ? table->nodes + ((size_t)1 << table->node_bits) : NULL;
}

// The order of the allocations is fixed too: it decides addresses, and those are the hashes of tables and functions.
static void rebuild(lua_State *L, Table *table, size_t array_count, size_t node_count) {
  const Table old = *table;
  provide(table, array_count, node_count);
  if (table->array_count < old.array_count) {
    for (int index = table->array_count; index < old.array_count; index++) {
      Value key = number_value(index + 1);
      if (old.array[index].tag != LUA_TNIL) *claim(L, table, &key) = old.array[index];
    }
    table->array = martlet_lua_reallocate(engine_of(table), old.array, (size_t)old.array_count * sizeof(Value),
                                          array_count * sizeof(Value));
  }
  if (!old.nodes) return;
  for (const Node *node = old.nodes + node_count_of(&old); node != old.nodes;) {
    if ((--node)->value.tag != LUA_TNIL) *claim(L, table, &node->key) = node->value;
  }
  martlet_lua_reallocate(engine_of(table), old.nodes, node_count_of(&old) * sizeof(Node), 0);
}

INLINE size_t count_values(const Value *values, size_t end) {
  size_t count = 0;
  for (size_t index = 0; index < end; index++) count += values[index].tag != LUA_TNIL;
  return count;
}

// How many keys of the nodes an array of `size` elements would take over.
static size_t count_movable(const Table *table, size_t size) {
  size_t count = 0;
  for (const Node *node = table->nodes, *end = node + node_count_of(table); node != end; node++) {
    count += node->value.tag != LUA_TNIL && fits_array(node->key, (int)size);
  }
  return count;
}

// The array's size must be the largest power of two that is more than half used. That is the greatest fixed point of
// "count the keys that fit, and round up", which this approaches from above. A list or a record takes one round.
static Value *grow_for(lua_State *L, Table *table, const Value *key) {
  size_t node_count = node_count_of(table), kept_end = (size_t)table->array_count;
  spend(engine_of(table), 6 + (int64_t)(kept_end / 2 + node_count));
  size_t kept = count_values(table->array, kept_end), total = kept + 1, movable = 0;
  double ceiling = (double)power_of_two_for(total + node_count);
  for (size_t index = 0; index < node_count; index++) {
    const Node *node = &table->nodes[index];
    if (node->value.tag == LUA_TNIL) continue;
    total++;
    movable += node->key.tag == LUA_TNUMBER && node->key.number <= ceiling;
  }
  size_t size = 0, fitting = kept + movable + (key->tag == LUA_TNUMBER);
  while (size != power_of_two_for(fitting)) {
    size = fitting < ARRAY_LIMIT ? power_of_two_for(fitting) : ARRAY_LIMIT;
    for (; kept_end > size; kept_end--) kept -= table->array[kept_end - 1].tag != LUA_TNIL;
    if (movable > 0) movable = count_movable(table, size);
    fitting = kept + movable + fits_array(*key, (int)size);
  }
  rebuild(L, table, size, total - fitting);
  return claim(L, table, key);
}

Table *__wrap_luaH_new(lua_State *L, int array_count, int node_count) {
  Table *table = martlet_lua_take(engine_of(L), sizeof(Table));
  *table = (Table){.missing_methods = UINT8_MAX};
  if (array_count > 0 || node_count > 0) provide(table, (size_t)array_count, (size_t)node_count);
  luaC_link(L, table, LUA_TTABLE);
  return table;
}

Table *martlet_lua_new_list(lua_State *L, size_t count) {
  if (count > ARRAY_LIMIT) martlet_lua_stop(engine_of(L), MARTLET_LUA_OUT_OF_MEMORY);
  return __wrap_luaH_new(L, (int)power_of_two_for(count), 0);
}

void __wrap_luaH_resizearray(lua_State *L, Table *table, int count) {
  spend(engine_of(L), (int64_t)node_count_of(table));
  rebuild(L, table, (size_t)count, node_count_of(table));
}

// ---- Iterate and measure

bool martlet_lua_next_pair(Table *table, size_t *position, Value pair[2]) {
  size_t array_count = (size_t)table->array_count;
  size_t end = array_count + node_count_of(table);
  size_t index = *position;
  while (index < array_count && table->array[index].tag == LUA_TNIL) index++;
  while (index >= array_count && index < end && table->nodes[index - array_count].value.tag == LUA_TNIL) index++;
  spend(engine_of(table), ELEMENT_UNITS + (int64_t)(index - *position) / 2);
  if (index == end) return false;
  pair[0] = index < array_count ? number_value((double)index + 1) : table->nodes[index - array_count].key;
  pair[1] = index < array_count ? table->array[index] : table->nodes[index - array_count].value;
  *position = index + 1;
  return true;
}

int __wrap_luaH_next(lua_State *L, Table *table, Value *pair) {
  size_t position = 0;
  if (fits_array(*pair, table->array_count)) {
    position = (size_t)(int)pair->number;
  } else if (pair->tag != LUA_TNIL) {
    const Node *node = (const Node *)probe(table, pair).slot;
    if (!node) luaG_runerror(L, "invalid key to 'next'");
    position = (size_t)table->array_count + (size_t)(node - table->nodes) + 1;
  }
  spend(engine_of(L), 1);
  return martlet_lua_next_pair(table, &position, pair);
}

// An exponential search. Each probe has its own price, so the library can't do this one.
__attribute__((noinline)) static int border_in_nodes(Table *table) {
  int64_t low = table->array_count, high = INT64_MAX;
  bool is_linear = false;
  for (int64_t guess = low + 1; low + 1 < high;) {
    if (__wrap_luaH_getnum(table, (int)guess)->tag == LUA_TNIL) {
      high = guess;
    } else if (high == INT64_MAX && !is_linear && 2 * guess > INT_MAX - 2) {
      // For a table with keys this far out, the length is the first border.
      is_linear = true;
      low = 0;
    } else {
      low = guess;
    }
    guess = is_linear ? low + 1 : high == INT64_MAX ? 2 * low : (low + high) / 2;
  }
  return (int)low;
}

int __wrap_luaH_getn(Table *table) {
  int count = table->array_count;
  if (count == 0 || table->array[count - 1].tag != LUA_TNIL) return table->nodes ? border_in_nodes(table) : count;
  spend(engine_of(table), bits_for((size_t)count) / 3);
  return __real_luaH_getn(table);
}
