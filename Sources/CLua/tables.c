// Lua's tables. This takes the place of its ltable.o, to count every step and to keep frozen tables unchanged.
//
// A wrapper around stock code can't bound a rehash: keys can be chosen to collide only at the next size.
//
// Keys land where Lua 5.1 puts them, because scripts see that in `pairs` and `#`. The method is in Ierusalimschy et
// al., "The Implementation of Lua 5.0", section 4: an array for small whole numbers, and chains within one block of
// nodes for the rest.
#include <limits.h>
#include <stdlib.h>

#include "engine.h"

// No key above 2^26 goes into the array.
#define ARRAY_BITS 26
// For the model of the processor's cache.
#define REGION_BYTE_COUNT 8192
#define CACHE_MISS_UNITS 12
// For one element that a function in C reads or writes. This bounds `table.sort`, `table.insert` and their like.
#define ELEMENT_UNITS 2

#define MISSING (&luaO_nilobject_)

// Stands for the nodes of each table that has none. It is never written.
static const Node no_nodes;

static size_t node_count_of(const Table *table) {
  return table->nodes == &no_nodes ? 0 : (size_t)1 << table->node_bits;
}

static int bits_for(size_t count) { return count <= 1 ? 0 : 64 - __builtin_clzll(count - 1); }
static Value number_value(double number) { return (Value){.number = number, .tag = LUA_TNUMBER}; }

// Reading a slot that is not in the processor's cache takes as long as many instructions. This charges for a slot
// whose region of the heap was not used lately. The start of the heap, where most scripts stay, is free.
static inline void visit(const Table *table, const void *slot) {
  martlet_lua *engine = engine_of(table);
  uint32_t region = (uint32_t)(uintptr_t)slot / REGION_BYTE_COUNT;
  if (region < RECENT_REGION_COUNT || slot == &no_nodes) return;
  uint16_t *recent = &engine->run.recent_regions[region % RECENT_REGION_COUNT];
  if (*recent == region / RECENT_REGION_COUNT) return;
  *recent = (uint16_t)(region / RECENT_REGION_COUNT);
  spend(engine, CACHE_MISS_UNITS);
}

static inline const Value *element_at(const Table *table, int index) {
  visit(table, &table->array[index - 1]);
  return &table->array[index - 1];
}

// ---- Look up

// The key as a whole number from 1 on, or else 0.
static int index_of(const Value *key) {
  if (key->tag != LUA_TNUMBER || !(key->number >= 1 && key->number <= INT_MAX)) return 0;
  int index = (int)key->number;
  return index == key->number ? index : 0;
}

// Where the chain for a key begins.
static inline Node *home_of(const Table *table, const Value *key) {
  uint32_t mask = (1u << table->node_bits) - 1;
  if (key->tag == LUA_TSTRING) return &table->nodes[key->string->hash & mask];
  if (key->tag == LUA_TBOOLEAN) return &table->nodes[(uint32_t)key->boolean & mask];
  if (key->tag != LUA_TNUMBER) return &table->nodes[(uint32_t)(uintptr_t)key->object % (mask | 1)];
  if (key->number == 0) return table->nodes;
  uint32_t halves[2];
  memcpy(halves, &key->number, sizeof halves);
  return &table->nodes[(halves[0] + halves[1]) % (mask | 1)];
}

static inline bool are_equal(const Value *one, const Value *other) {
  if (one->tag != other->tag) return false;
  if (one->tag == LUA_TNUMBER) return one->number == other->number;
  return one->tag == LUA_TBOOLEAN ? one->boolean == other->boolean : one->object == other->object;
}

static inline Node *find_node(const Table *table, const Value *key) {
  // The first step is part of the instruction.
  for (Node *node = home_of(table, key);; node = node->next) {
    visit(table, node);
    if (are_equal(&node->key, key)) return node;
    if (!node->next) return NULL;
    spend(engine_of(table), 1);
  }
}

const Value *luaH_get(Table *table, const Value *key) {
  if (key->tag == LUA_TNIL) return MISSING;
  int index = index_of(key);
  if (index > 0 && index <= table->array_count) return element_at(table, index);
  Node *node = find_node(table, key);
  return node ? &node->value : MISSING;
}

const Value *luaH_getnum(Table *table, int key) {
  spend(engine_of(table), ELEMENT_UNITS);
  if (key > 0 && key <= table->array_count) return element_at(table, key);
  Value value = number_value(key);
  return luaH_get(table, &value);
}

// Lua looks for metamethods with this, up to 100 times in one instruction.
const Value *luaH_getstr(Table *table, String *key) {
  spend(engine_of(table), ELEMENT_UNITS);
  Value value = string_value(key);
  return luaH_get(table, &value);
}

// ---- Change size

static Value *add_key(Table *table, const Value *key);

static Value *slot_for(Table *table, const Value *key) {
  const Value *slot = luaH_get(table, key);
  return slot != MISSING ? (Value *)slot : add_key(table, key);
}

static void reallocate_array(Table *table, size_t old_count, size_t count) {
  martlet_lua *engine = engine_of(table);
  table->array = martlet_lua_reallocate(engine, table->array, old_count * sizeof(Value), count * sizeof(Value));
  if (count > old_count) memset(table->array + old_count, 0, (count - old_count) * sizeof(Value));
}

static void allocate_nodes(Table *table, size_t count) {
  table->node_bits = (uint8_t)bits_for(count);
  table->nodes = table->free_end = (Node *)&no_nodes;
  if (count == 0) return;
  size_t byte_count = sizeof(Node) << table->node_bits;
  table->nodes = memset(martlet_lua_reallocate(engine_of(table), NULL, 0, byte_count), 0, byte_count);
  table->free_end = table->nodes + ((size_t)1 << table->node_bits);
}

static void resize(Table *table, size_t array_count, size_t node_count) {
  martlet_lua *engine = engine_of(table);
  size_t old_array_count = (size_t)table->array_count;
  size_t old_node_count = node_count_of(table);
  Node *old_nodes = table->nodes;
  if (array_count > old_array_count) reallocate_array(table, old_array_count, array_count);
  table->array_count = (int)array_count;
  allocate_nodes(table, node_count);
  for (size_t index = array_count; index < old_array_count; index++) {
    Value key = number_value((double)index + 1);
    if (table->array[index].tag != LUA_TNIL) *slot_for(table, &key) = table->array[index];
  }
  if (array_count < old_array_count) reallocate_array(table, old_array_count, array_count);
  for (size_t index = old_node_count; index-- > 0;) {
    const Node *node = &old_nodes[index];
    if (node->value.tag != LUA_TNIL) *slot_for(table, &node->key) = node->value;
  }
  if (old_node_count > 0) martlet_lua_reallocate(engine, old_nodes, old_node_count * sizeof(Node), 0);
}

typedef struct {
  size_t key_count;
  // Of the keys that could go into the array: all, and those that need so many bits.
  size_t index_count;
  uint32_t counts_by_bits[ARRAY_BITS + 1];
} Census;

static void count_key(Census *census, int index) {
  census->key_count++;
  if (index == 0 || index > 1 << ARRAY_BITS) return;
  census->index_count++;
  census->counts_by_bits[bits_for((size_t)index)]++;
}

// Makes room for one more key. The array gets the largest power of two that is more than half used.
static void rehash(Table *table, const Value *new_key) {
  size_t node_count = node_count_of(table);
  spend(engine_of(table), 6 + table->array_count / 2 + (int64_t)node_count);
  Census census = {0};
  count_key(&census, index_of(new_key));
  for (int index = 0; index < table->array_count; index++) {
    if (table->array[index].tag != LUA_TNIL) count_key(&census, index + 1);
  }
  for (size_t index = 0; index < node_count; index++) {
    if (table->nodes[index].value.tag != LUA_TNIL) count_key(&census, index_of(&table->nodes[index].key));
  }
  size_t array_count = 0, used_count = 0, count_so_far = 0;
  for (int bits = 0; bits <= ARRAY_BITS && count_so_far < census.index_count; bits++) {
    count_so_far += census.counts_by_bits[bits];
    if (count_so_far <= ((size_t)1 << bits) / 2) continue;
    array_count = (size_t)1 << bits;
    used_count = count_so_far;
  }
  resize(table, array_count, census.key_count - used_count);
}

Table *luaH_new(lua_State *L, int array_count, int node_count) {
  Table *table = martlet_lua_take(engine_of(L), sizeof(Table));
  *table = (Table){.missing_methods = UINT8_MAX, .array_count = array_count};
  luaC_link(L, table, LUA_TTABLE);
  if (array_count > 0) reallocate_array(table, 0, (size_t)array_count);
  allocate_nodes(table, (size_t)node_count);
  return table;
}

Table *martlet_lua_new_list(lua_State *L, size_t count) {
  if (count > 1 << ARRAY_BITS) martlet_lua_stop(engine_of(L), MARTLET_LUA_OUT_OF_MEMORY);
  return luaH_new(L, count ? 1 << bits_for(count) : 0, 0);
}

void luaH_resizearray(lua_State *L, Table *table, int count) {
  spend(engine_of(L), (int64_t)node_count_of(table));
  resize(table, (size_t)count, node_count_of(table));
}

// Lua's collector needs this to link. It never runs.
void luaH_free(lua_State *L, Table *table) {
  (void)L;
  (void)table;
  abort();
}

// ---- Store

static Node *take_free_node(Table *table) {
  while (table->free_end > table->nodes) {
    if ((--table->free_end)->key.tag == LUA_TNIL) return table->free_end;
  }
  return NULL;
}

// Moves a node that belongs to another chain out of the way.
static void evict(Table *table, Node *node, Node *chain, Node *spare) {
  for (; chain->next != node; chain = chain->next) {
    visit(table, chain);
    spend(engine_of(table), 1);
  }
  chain->next = spare;
  *spare = *node;
  *node = (Node){0};
}

static Value *add_key(Table *table, const Value *key) {
  spend(engine_of(table), 2);
  Node *node = home_of(table, key);
  if (node == &no_nodes || node->value.tag != LUA_TNIL) {
    Node *spare = take_free_node(table);
    if (!spare) {
      rehash(table, key);
      return slot_for(table, key);
    }
    Node *chain = home_of(table, &node->key);
    if (chain == node) {
      spare->next = node->next;
      node->next = spare;
      node = spare;
    } else {
      evict(table, node, chain, spare);
    }
  }
  node->key = *key;
  return &node->value;
}

void martlet_lua_check_writable(lua_State *L, const Table *table) {
  if ((const char *)table < engine_of(L)->frozen_end) luaG_runerror(L, "Attempt to modify a readonly table");
}

Value *luaH_set(lua_State *L, Table *table, const Value *key) {
  martlet_lua_check_writable(L, table);
  table->missing_methods = 0;
  if (key->tag == LUA_TNIL) luaG_runerror(L, "table index is nil");
  if (key->tag == LUA_TNUMBER && key->number != key->number) luaG_runerror(L, "table index is NaN");
  return slot_for(table, key);
}

Value *luaH_setnum(lua_State *L, Table *table, int key) {
  spend(engine_of(L), ELEMENT_UNITS);
  Value value = number_value(key);
  return luaH_set(L, table, &value);
}

Value *luaH_setstr(lua_State *L, Table *table, String *key) {
  Value value = string_value(key);
  return luaH_set(L, table, &value);
}

// ---- Walk and measure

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

int luaH_next(lua_State *L, Table *table, Value *pair) {
  size_t position = (size_t)index_of(pair);
  if (pair->tag != LUA_TNIL && (position == 0 || position > (size_t)table->array_count)) {
    Node *node = find_node(table, pair);
    if (!node) luaG_runerror(L, "invalid key to 'next'");
    position = (size_t)table->array_count + (size_t)(node - table->nodes) + 1;
  }
  spend(engine_of(L), 1);
  return martlet_lua_next_pair(table, &position, pair);
}

static bool has_index(Table *table, int64_t index) { return luaH_getnum(table, (int)index)->tag != LUA_TNIL; }

static int border_in_array(Table *table) {
  int present = 0, absent = table->array_count;
  spend(engine_of(table), bits_for((size_t)absent) / 3);
  while (absent - present > 1) {
    int middle = (present + absent) / 2;
    *(table->array[middle - 1].tag == LUA_TNIL ? &absent : &present) = middle;
  }
  return present;
}

// An index whose value is not nil while the next one's is; or 0.
int luaH_getn(Table *table) {
  if (table->array_count > 0 && table->array[table->array_count - 1].tag == LUA_TNIL) return border_in_array(table);
  if (table->nodes == &no_nodes) return table->array_count;
  int64_t present = table->array_count, absent = present + 1;
  while (has_index(table, absent)) {
    present = absent;
    absent *= 2;
    if (absent <= INT_MAX - 2) continue;
    // Doubling has found no gap, so take the first one.
    for (present = 0; has_index(table, present + 1);) present++;
    return (int)present;
  }
  while (absent - present > 1) {
    int64_t middle = (present + absent) / 2;
    *(has_index(table, middle) ? &present : &absent) = middle;
  }
  return (int)present;
}
