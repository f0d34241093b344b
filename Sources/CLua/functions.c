// `redis.register_function`, by which a library names its functions while it is loaded.
#include "engine.h"

static char lower_case_of(char byte) { return byte >= 'A' && byte <= 'Z' ? (char)(byte - 'A' + 'a') : byte; }

// Whether the text is this word, in any case.
static bool is_word(const char *text, const char *word) {
  for (; *word; text++, word++) {
    if (lower_case_of(*text) != *word) return false;
  }
  return *text == 0;
}

// The copy is in the library's image even if the string is one of the base.
static martlet_lua_bytes copy_text(lua_State *L, int index, const char *error) {
  size_t count;
  const char *text = lua_tolstring(L, index, &count);
  if (!text) martlet_lua_raise(L, error);
  return (martlet_lua_bytes){memcpy(martlet_lua_take(engine_of(L), count + 1), text, count), count};
}

// Reads the list on top.
static uint8_t read_flags(lua_State *L) {
  static const char *const names[] = {"no-writes", "allow-oom", "allow-stale", "no-cluster", "allow-cross-slot-keys"};
  const size_t name_count = sizeof names / sizeof *names;
  if (!lua_istable(L, -1)) {
    martlet_lua_raise(L, "ERR flags argument to redis.register_function must be a table representing function flags");
  }
  uint8_t flags = 0;
  for (int index = 1;; index++) {
    const Value *flag = luaH_getnum(L->top[-1].table, index);
    if (flag->tag == LUA_TNIL) return flags;
    martlet_lua_charge(L, 8);
    size_t bit = flag->tag == LUA_TSTRING ? 0 : name_count;
    while (bit < name_count && !is_word(bytes_of(flag->string), names[bit])) bit++;
    if (bit == name_count) martlet_lua_raise(L, "ERR unknown flag given");
    flags |= (uint8_t)(1 << bit);
  }
}

// Reads the key and the value on top.
static void read_named_argument(lua_State *L, Registration *function) {
  if (!lua_isstring(L, -2)) {
    martlet_lua_raise(L, "ERR named argument key given to redis.register_function is not a string");
  }
  const char *key = lua_tostring(L, -2);
  if (is_word(key, "function_name")) {
    function->description.name =
        copy_text(L, -1, "ERR function_name argument given to redis.register_function must be a string");
  } else if (is_word(key, "description")) {
    function->description.description =
        copy_text(L, -1, "ERR description argument given to redis.register_function must be a string");
  } else if (is_word(key, "callback")) {
    if (!lua_isfunction(L, -1)) {
      martlet_lua_raise(L, "ERR callback argument given to redis.register_function must be a function");
    }
    function->callback = L->top[-1];
  } else if (is_word(key, "flags")) {
    function->description.flags = read_flags(L);
  } else {
    martlet_lua_raise(L, "ERR unknown argument given to redis.register_function");
  }
}

static Registration read_named_arguments(lua_State *L) {
  if (!lua_istable(L, 1)) {
    martlet_lua_raise(L, "ERR calling redis.register_function with a single argument is only applicable to Lua table "
                         "(representing named arguments).");
  }
  Registration function = {0};
  for (lua_pushnil(L); lua_next(L, 1); lua_pop(L, 1)) read_named_argument(L, &function);
  if (!function.description.name.start) {
    martlet_lua_raise(L, "ERR redis.register_function must get a function name argument");
  }
  if (function.callback.tag == LUA_TNIL) {
    martlet_lua_raise(L, "ERR redis.register_function must get a callback argument");
  }
  return function;
}

static Registration read_two_arguments(lua_State *L) {
  martlet_lua_bytes name = copy_text(L, 1, "ERR first argument to redis.register_function must be a string");
  if (!lua_isfunction(L, 2)) martlet_lua_raise(L, "ERR second argument to redis.register_function must be a function");
  return (Registration){.callback = L->base[1], .description.name = name};
}

// Calls ignore the case of a name, so two names that differ only in case are the same.
static void reserve_name(lua_State *L, martlet_lua_bytes name) {
  martlet_lua_charge(L, (int64_t)name.count);
  martlet_lua_buffer lower = {0};
  for (size_t index = 0; index < name.count; index++) {
    char byte = lower_case_of((char)name.start[index]);
    if (!(byte >= 'a' && byte <= 'z') && !(byte >= '0' && byte <= '9') && byte != '_') break;
    martlet_lua_append(L, &lower, &byte, 1);
  }
  if (name.count == 0 || lower.count < name.count) {
    martlet_lua_raise(L, "ERR Library names can only contain letters, numbers, or underscores(_) and must be at least "
                         "one character long");
  }
  martlet_lua_push_buffer(L, &lower);
  Value *slot = luaH_set(L, engine_of(L)->run.function_names, &L->top[-1]);
  if (slot->tag != LUA_TNIL) martlet_lua_raise(L, "ERR Function already exists in the library");
  *slot = L->top[-1];
}

int martlet_lua_register_function(lua_State *L) {
  RunState *run = &engine_of(L)->run;
  if (!run->function_names) {
    return martlet_lua_raise(L, "ERR redis.register_function can only be called on FUNCTION LOAD command");
  }
  int count = lua_gettop(L);
  if (count < 1 || count > 2) return martlet_lua_raise(L, "ERR wrong number of arguments to redis.register_function");
  Registration function = count == 1 ? read_named_arguments(L) : read_two_arguments(L);
  reserve_name(L, function.description.name);
  martlet_lua_append(L, &run->registrations, &function, sizeof function);
  return 0;
}
