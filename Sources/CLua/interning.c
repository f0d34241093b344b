// Lua keeps one copy of each string. This takes the place of its lstring.o, to count the work and to leave frozen
// strings untouched.
#define XXH_INLINE_ALL
#include <xxhash.h>

#include "engine.h"

#define STRING_UNITS 16
#define SHORT_BYTE_COUNT 256
#define FIRST_BUCKET_COUNT 32
// From so many strings on, a set no longer fits into the processor's cache.
#define LARGE_BUCKET_COUNT (1u << 16)
// A collection shrinks a sparse set, but not below this size, which steady garbage would soon need again.
#define SHRUNK_BUCKET_COUNT (1u << 15)

// Short strings get the hash that they have in Redis 7, since it decides the order of `pairs`.
static uint32_t hash_of(martlet_lua *engine, const char *bytes, size_t count) {
  if (count > SHORT_BYTE_COUNT) {
    spend(engine, STRING_UNITS + (int64_t)(count / BYTES_PER_UNIT));
    return (uint32_t)XXH3_64bits(bytes, count);
  }
  spend(engine, STRING_UNITS + (int64_t)(count / 5));
  uint32_t hash = (uint32_t)count;
#pragma clang loop unroll_count(8)
  while (count > 0) hash ^= (hash << 5) + (hash >> 2) + (uint8_t)bytes[--count];
  return hash;
}

// The low bits of Redis's hash are poorly spread, so all bits choose the bucket.
static String **bucket_of(const StringSet *set, uint32_t hash) {
  return &set->buckets[(uint64_t)(hash * 0x9E3779B1u) * set->bucket_count >> 32];
}

static String *find(martlet_lua *engine, const StringSet *set, uint32_t hash, const char *bytes, size_t count) {
  if (set->count == 0) return NULL;
  int64_t step_units = set->bucket_count >= LARGE_BUCKET_COUNT ? 8 : 1;
  for (String *string = *bucket_of(set, hash); string; string = string->next) {
    if (string->hash == hash && string->count == count) {
      spend(engine, 1 + (int64_t)(count / BYTES_PER_UNIT));
      if (memcmp(bytes_of(string), bytes, count) == 0) return string;
    }
    spend(engine, step_units);
  }
  return NULL;
}

static void insert(StringSet *set, String *string) {
  String **bucket = bucket_of(set, string->hash);
  string->next = *bucket;
  *bucket = string;
  set->count++;
}

static void enlarge(martlet_lua *engine, StringSet *set) {
  StringSet old = *set;
  spend(engine, 2 * (int64_t)old.count);
  uint32_t bucket_count = old.bucket_count ? 4 * old.bucket_count : FIRST_BUCKET_COUNT;
  size_t byte_count = bucket_count * sizeof(String *);
  *set = (StringSet){memset(martlet_lua_reallocate(engine, NULL, 0, byte_count), 0, byte_count), bucket_count, 0};
  for (uint32_t index = 0; index < old.bucket_count; index++) {
    for (String *string = old.buckets[index], *next; string; string = next) {
      next = string->next;
      insert(set, string);
    }
  }
  martlet_lua_reallocate(engine, old.buckets, old.bucket_count * sizeof(String *), 0);
}

// Works in place, because a string's bucket in the smaller set never comes after its old one.
static void shrink(martlet_lua *engine, StringSet *set) {
  StringSet old = *set;
  spend(engine, old.bucket_count / 4 + 2 * (int64_t)old.count);
  while (set->bucket_count > SHRUNK_BUCKET_COUNT && old.count < set->bucket_count / 8) set->bucket_count /= 4;
  set->count = 0;
  for (uint32_t index = 0; index < old.bucket_count; index++) {
    String *string = old.buckets[index];
    old.buckets[index] = NULL;
    for (String *next; string; string = next) {
      next = string->next;
      insert(set, string);
    }
  }
}

void martlet_lua_sweep_strings(martlet_lua *engine, int64_t string_units) {
  StringSet *set = &engine->strings[NEW_STRINGS];
  spend(engine, set->bucket_count / 2 + set->count * string_units);
  for (uint32_t index = 0; index < set->bucket_count; index++) {
    for (String **link = &set->buckets[index]; *link;) {
      if (is_marked(engine, *link)) {
        link = &(*link)->next;
      } else {
        *link = (*link)->next;
        set->count--;
      }
    }
  }
  if (set->bucket_count > SHRUNK_BUCKET_COUNT && set->count < set->bucket_count / 16) shrink(engine, set);
}

String *luaS_newlstr(lua_State *L, const char *bytes, size_t count) {
  martlet_lua *engine = engine_of(L);
  if (count == 0) bytes = "";
  uint32_t hash = hash_of(engine, bytes, count);
  for (int index = 0; index < STRING_SET_COUNT; index++) {
    String *string = find(engine, &engine->strings[index], hash, bytes, count);
    if (string) return string;
  }
  StringSet *set = &engine->strings[NEW_STRINGS];
  if (set->count == set->bucket_count) enlarge(engine, set);
  String *string = martlet_lua_take(engine, sizeof(String) + count + 1);
  *string = (String){.tag = LUA_TSTRING, .hash = hash, .count = count};
  char *copy = memcpy(string + 1, bytes, count);
  copy[count] = 0;
  insert(set, string);
  return string;
}

// Lua's own table of strings stays empty.
void luaS_resize(lua_State *L, int count) {
  (void)L;
  (void)count;
}

Userdata *luaS_newudata(lua_State *L, size_t count, Table *environment) {
  martlet_lua *engine = engine_of(L);
  if (count > OUTPUT_OFFSET) martlet_lua_stop(engine, MARTLET_LUA_OUT_OF_MEMORY);
  Userdata *userdata = martlet_lua_take(engine, sizeof(Userdata) + count);
  *userdata = (Userdata){.tag = LUA_TUSERDATA, .environment = environment, .count = count};
  return userdata;
}
