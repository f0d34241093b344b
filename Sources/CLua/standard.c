// Lua's standard functions, where the stock ones are unbounded, unsafe, wasteful, or not Redis's.
//
// The others need nothing: what they do is counted in tables.c, interning.c, numbers.c and costs.c.
#include "engine.h"

// Longer names of loaded texts are cut. Errors show less than this, but read all of it.
#define CHUNK_NAME_CAPACITY 256

void martlet_lua_guard(lua_State *L, const char *name, lua_CFunction guard) {
  lua_getfield(L, -1, name);
  lua_pushcclosure(L, guard, 1);
  lua_setfield(L, -2, name);
}

// The stock function runs in the guard's frame, so its errors name the right function and line.
int martlet_lua_call_stock(lua_State *L) { return lua_tocfunction(L, lua_upvalueindex(1))(L); }

static int64_t byte_count_at(lua_State *L, int index) {
  return lua_type(L, index) == LUA_TSTRING ? (int64_t)lua_objlen(L, index) : 0;
}

// ---- Globals

// Of an error that is a table with `err`, Redis's pcall gives only that text.
static int call_protected(lua_State *L) {
  martlet_lua_charge(L, 6);
  if (lua_gettop(L) == 0) lua_pushboolean(L, true);
  bool has_failed = lua_pcall(L, lua_gettop(L) - 1, LUA_MULTRET, 0) != 0;
  if (has_failed && lua_istable(L, -1)) {
    lua_getfield(L, -1, "err");
    if (lua_isstring(L, -1)) lua_replace(L, -2);
  }
  luaL_checkstack(L, 1, "too many results");
  lua_pushboolean(L, !has_failed);
  lua_insert(L, 1);
  return lua_gettop(L);
}

static int guard_setmetatable(lua_State *L) {
  if (lua_istable(L, 1) && (lua_istable(L, 2) || lua_isnil(L, 2))) martlet_lua_check_writable(L, L->base->table);
  return martlet_lua_call_stock(L);
}

static int guard_tonumber(lua_State *L) {
  if (lua_gettop(L) > 1) martlet_lua_charge(L, 4 + byte_count_at(L, 1) / 2);
  return martlet_lua_call_stock(L);
}

// As the stock function, but without its look for `__tostring`, which costs a string.
static int guard_tostring(lua_State *L) {
  if (!(lua_type(L, 1) == LUA_TNUMBER || lua_type(L, 1) == LUA_TSTRING)) return martlet_lua_call_stock(L);
  lua_settop(L, 1);
  lua_tolstring(L, 1, NULL);
  return 1;
}

// The stock function counts the values in 32 bits, which can overflow.
static int unpack_list(lua_State *L) {
  luaL_checktype(L, 1, LUA_TTABLE);
  int64_t first = luaL_optint(L, 2, 1);
  int64_t last = lua_isnoneornil(L, 3) ? (int)lua_objlen(L, 1) : luaL_checkint(L, 3);
  if (first > last) return 0;
  int64_t count = last - first + 1;
  if (count > LUAI_MAXCSTACK || !lua_checkstack(L, (int)count)) return luaL_error(L, "too many results to unpack");
  for (int64_t index = first; index <= last; index++) lua_rawgeti(L, 1, (int)index);
  return (int)count;
}

int martlet_lua_load(lua_State *L, const char *text, size_t count, const char *name) {
  martlet_lua_charge(L, 60 + (int64_t)count);
  char short_name[CHUNK_NAME_CAPACITY] = {0};
  strncpy(short_name, name, sizeof short_name - 1);
  return luaL_loadbuffer(L, text, count, short_name);
}

// Returns the function on top, or nil and the error on top.
static int finish_load(lua_State *L, int status) {
  if (status == 0) return 1;
  lua_pushnil(L);
  lua_insert(L, -2);
  return 2;
}

static int load_string(lua_State *L) {
  size_t count;
  const char *text = luaL_checklstring(L, 1, &count);
  return finish_load(L, martlet_lua_load(L, text, count, luaL_optstring(L, 2, text)));
}

static int load_pieces(lua_State *L) {
  const char *name = luaL_optstring(L, 2, "=(load)");
  luaL_checktype(L, 1, LUA_TFUNCTION);
  martlet_lua_buffer text = {0};
  for (;; lua_pop(L, 1)) {
    martlet_lua_pin(L, &text);
    lua_pushvalue(L, 1);
    int status = lua_pcall(L, 0, 1, 0);
    martlet_lua_unpin(L);
    if (status != 0) return finish_load(L, status);
    if (lua_isnil(L, -1)) break;
    size_t count;
    const char *piece = lua_tolstring(L, -1, &count);
    if (!piece) {
      luaL_where(L, 1);
      lua_pushliteral(L, "reader function must return a string");
      lua_concat(L, 2);
      return finish_load(L, LUA_ERRRUN);
    }
    if (count == 0) break;
    martlet_lua_append(L, &text, piece, count);
  }
  int status = martlet_lua_load(L, text.start, text.count, name);
  martlet_lua_release(L, &text);
  return finish_load(L, status);
}

// ---- string and table

// Makes a buffer of so many bytes, which the caller fills at `bytes_per_unit`.
static martlet_lua_buffer make_room(lua_State *L, size_t count, size_t bytes_per_unit) {
  martlet_lua_buffer buffer = {0};
  martlet_lua_grow(L, &buffer, count);
  martlet_lua_charge(L, (int64_t)(count / bytes_per_unit));
  buffer.count = count;
  return buffer;
}

static int repeat(lua_State *L) {
  size_t count;
  const char *text = luaL_checklstring(L, 1, &count);
  int times = luaL_checkint(L, 2);
  martlet_lua_buffer result = make_room(L, times > 0 ? count * (size_t)times : 0, 4 * BYTES_PER_UNIT);
  if (result.count > 0) memcpy(result.start, text, count);
  for (size_t done = count; done < result.count; done *= 2) {
    memcpy(result.start + done, result.start, done < result.count - done ? done : result.count - done);
  }
  martlet_lua_push_buffer(L, &result);
  return 1;
}

// Changes the case of the 26 letters from `first` on. No locale has a say.
static int change_case(lua_State *L, char first) {
  size_t count;
  const char *text = luaL_checklstring(L, 1, &count);
  martlet_lua_buffer result = make_room(L, count, 8);
  char *changed = result.start;
  for (size_t index = 0; index < count; index++) {
    changed[index] = (char)(text[index] ^ ((uint8_t)(text[index] - first) < 26 ? 'a' - 'A' : 0));
  }
  martlet_lua_push_buffer(L, &result);
  return 1;
}

static int to_lower(lua_State *L) { return change_case(L, 'A'); }
static int to_upper(lua_State *L) { return change_case(L, 'a'); }

static int reverse(lua_State *L) {
  size_t count;
  const char *text = luaL_checklstring(L, 1, &count);
  martlet_lua_buffer result = make_room(L, count, 8);
  char *reversed = result.start;
  for (size_t index = 0; index < count; index++) reversed[index] = text[count - 1 - index];
  martlet_lua_push_buffer(L, &result);
  return 1;
}

static int guard_byte(lua_State *L) {
  int count = martlet_lua_call_stock(L);
  martlet_lua_charge(L, count);
  return count;
}

// The format, and each argument of %q, is copied byte by byte.
static int guard_format(lua_State *L) {
  size_t count;
  const char *format = luaL_checklstring(L, 1, &count);
  martlet_lua_charge(L, (int64_t)count / 2);
  if (memchr(format, 'q', count)) {
    for (int index = lua_gettop(L); index > 1; index--) martlet_lua_charge(L, byte_count_at(L, index));
  }
  return martlet_lua_call_stock(L);
}

static int guard_dump(lua_State *L) {
  int count = martlet_lua_call_stock(L);
  martlet_lua_charge(L, byte_count_at(L, -1));
  return count;
}

// The stock function leaves many strings behind on its way to a long one.
static int concatenate(lua_State *L) {
  size_t separator_count;
  const char *separator = luaL_optlstring(L, 2, "", &separator_count);
  luaL_checktype(L, 1, LUA_TTABLE);
  int64_t first = luaL_optint(L, 3, 1);
  int64_t last = lua_isnoneornil(L, 4) ? (int)lua_objlen(L, 1) : luaL_checkint(L, 4);
  martlet_lua_buffer result = {0};
  for (int64_t index = first; index <= last; index++) {
    const Value *value = luaH_getnum(L->base->table, (int)index);
    if (value->tag == LUA_TSTRING) {
      martlet_lua_append(L, &result, bytes_of(value->string), value->string->count);
    } else if (value->tag == LUA_TNUMBER) {
      char text[32];
      martlet_lua_append(L, &result, text, (size_t)martlet_lua_write_number(L, value->number, 14, text));
    } else {
      return luaL_error(L, "invalid value (%s) at index %d in table for 'concat'", lua_typename(L, value->tag),
                        (int)index);
    }
    if (index < last) martlet_lua_append(L, &result, separator, separator_count);
  }
  martlet_lua_push_buffer(L, &result);
  return 1;
}

// ---- coroutine and bit

// A coroutine counts its instructions by itself, and may end before its hook is called.
static int guard_new_coroutine(lua_State *L) {
  martlet_lua_charge(L, HOOK_INTERVAL);
  return martlet_lua_call_stock(L);
}

// The stock function negates a negative length, and overruns its buffer for -2^31.
static int guard_tohex(lua_State *L) {
  if (lua_isnumber(L, 2)) {
    // Adding this leaves the number's lower 32 bits in those of the sum, which is how `bit` reads numbers.
    double sum = lua_tonumber(L, 2) + 0x1.8p52;
    uint64_t bits;
    memcpy(&bits, &sum, sizeof bits);
    if ((uint32_t)bits == 0x80000000u) L->base[1] = (Value){.number = -8, .tag = LUA_TNUMBER};
  }
  return martlet_lua_call_stock(L);
}

// Each function takes the place of the stock one of its name, and may call it.
static void replace(lua_State *L, const char *library, const luaL_Reg *functions) {
  lua_getglobal(L, library);
  for (; functions->name; functions++) martlet_lua_guard(L, functions->name, functions->func);
  lua_pop(L, 1);
}

void martlet_lua_adapt_standard(lua_State *L) {
  static const luaL_Reg globals[] = {
      {"pcall", call_protected},    {"setmetatable", guard_setmetatable},
      {"tonumber", guard_tonumber}, {"tostring", guard_tostring},
      {"unpack", unpack_list},      {"collectgarbage", martlet_lua_control_collector},
      {"gcinfo", martlet_lua_count_kibibytes},
      {"loadstring", load_string},  {"load", load_pieces},
      {NULL, NULL},
  };
  static const luaL_Reg strings[] = {
      {"rep", repeat},      {"lower", to_lower},      {"upper", to_upper},  {"reverse", reverse},
      {"byte", guard_byte}, {"format", guard_format}, {"dump", guard_dump}, {NULL, NULL},
  };
  static const luaL_Reg tables[] = {{"concat", concatenate}, {NULL, NULL}};
  static const luaL_Reg coroutines[] = {{"create", guard_new_coroutine}, {"wrap", guard_new_coroutine}, {NULL, NULL}};
  static const luaL_Reg bits[] = {{"tohex", guard_tohex}, {NULL, NULL}};
  replace(L, "_G", globals);
  replace(L, "string", strings);
  replace(L, "table", tables);
  replace(L, "coroutine", coroutines);
  replace(L, "bit", bits);
  luaL_register(L, "string", martlet_lua_patterns);
  lua_pop(L, 1);
}
