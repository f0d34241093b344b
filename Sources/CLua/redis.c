// The table `redis`, with its small functions.
#define OPENSSL_SUPPRESS_DEPRECATED
#include <openssl/sha.h>

#include "engine.h"

enum { LOG_DEBUG, LOG_VERBOSE, LOG_NOTICE, LOG_WARNING };
enum { REPL_NONE, REPL_AOF, REPL_REPLICA, REPL_ALL };

// A line in the log takes a call of the system.
#define LOG_UNITS 500

// OpenSSL's newer functions allocate, lock, and can be configured to refuse SHA-1.
void martlet_lua_sha1(martlet_lua_bytes text, uint8_t *digits) {
  uint8_t digest[SHA_DIGEST_LENGTH];
  SHA_CTX context;
  SHA1_Init(&context);
  SHA1_Update(&context, text.start, text.count);
  SHA1_Final(digest, &context);
  for (size_t index = 0; index < sizeof digest; index++) {
    digits[2 * index] = (uint8_t)"0123456789abcdef"[digest[index] >> 4];
    digits[2 * index + 1] = (uint8_t)"0123456789abcdef"[digest[index] & 15];
  }
}

void martlet_lua_wrap_in_field(lua_State *L, Field field) {
  Table *table = luaH_new(L, 0, 1);
  *luaH_setstr(L, table, engine_of(L)->fields[field]) = L->top[-1];
  L->top[-1] = table_value(table);
}

static bool is_line_end(char byte) { return byte == '\r' || byte == '\n'; }

void martlet_lua_push_error(lua_State *L, const char *text, size_t count) {
  martlet_lua_charge(L, (int64_t)count / 4);
  const char *end = text + count;
  const char *space = memchr(text, ' ', count);
  martlet_lua_buffer error = {0};
  martlet_lua_append(L, &error, space ? text : "ERR ", space ? (size_t)(space + 1 - text) : 4);
  if (space) text = space + 1;
  while (text < end && is_line_end(*text)) text++;
  while (text < end && is_line_end(end[-1])) end--;
  martlet_lua_append(L, &error, text, (size_t)(end - text));
  martlet_lua_push_buffer(L, &error);
  martlet_lua_wrap_in_field(L, FIELD_ERR);
}

int martlet_lua_raise(lua_State *L, const char *text) {
  martlet_lua_push_error(L, text, strlen(text));
  return lua_error(L);
}

// Pushes an error unless the only argument is a string.
static bool has_one_string(lua_State *L) {
  static const char error[] = "ERR wrong number or type of arguments";
  if (lua_gettop(L) == 1 && lua_type(L, 1) == LUA_TSTRING) return true;
  martlet_lua_push_error(L, error, sizeof error - 1);
  return false;
}

static int make_error_reply(lua_State *L) {
  if (!has_one_string(L)) return 1;
  const char *text = lua_tostring(L, 1);
  if (*text == '-') text++;
  martlet_lua_push_error(L, text, strlen(text));
  return 1;
}

static int make_status_reply(lua_State *L) {
  if (has_one_string(L)) martlet_lua_wrap_in_field(L, FIELD_OK);
  return 1;
}

static int hash_text(lua_State *L) {
  if (lua_gettop(L) != 1) return martlet_lua_raise(L, "ERR wrong number of arguments");
  size_t count;
  const char *text = lua_tolstring(L, 1, &count);
  martlet_lua_charge(L, 30 + (int64_t)count / 3);
  uint8_t digits[2 * SHA_DIGEST_LENGTH];
  martlet_lua_sha1((martlet_lua_bytes){(const uint8_t *)text, count}, digits);
  lua_pushlstring(L, (const char *)digits, sizeof digits);
  return 1;
}

static int integer_at(lua_State *L, int index) {
  int64_t number = martlet_lua_integer(lua_tonumber(L, index));
  return number == (int)number ? (int)number : INT32_MIN;
}

static int write_log(lua_State *L) {
  martlet_lua *engine = engine_of(L);
  int argument_count = lua_gettop(L);
  if (argument_count < 2) return martlet_lua_raise(L, "ERR redis.log() requires two arguments or more.");
  if (!lua_isnumber(L, 1)) return martlet_lua_raise(L, "ERR First argument must be a number (log level).");
  int level = integer_at(L, 1);
  if (level < LOG_DEBUG || level > LOG_WARNING) return martlet_lua_raise(L, "ERR Invalid debug level.");
  engine->output_count = 0;
  for (int index = 2; index <= argument_count; index++) {
    size_t count;
    const char *text = lua_tolstring(L, index, &count);
    if (!text) continue;
    spend(engine, 2 + (int64_t)count);
    if (index > 2) martlet_lua_write(engine, " ", 1);
    martlet_lua_write(engine, text, count);
  }
  spend(engine, LOG_UNITS);
  // There is no host while a library is loaded.
  if (!engine->run.host.log) return 0;
  martlet_lua_running = NULL;
  engine->run.host.log(engine->run.host.context, level, output_of(engine));
  martlet_lua_running = engine;
  return 0;
}

static int set_protocol(lua_State *L) {
  if (lua_gettop(L) != 1) return martlet_lua_raise(L, "ERR redis.setresp() requires one argument.");
  int version = integer_at(L, 1);
  if (version != 2 && version != 3) return martlet_lua_raise(L, "ERR RESP version must be 2 or 3.");
  engine_of(L)->run.uses_resp3 = version == 3;
  return 0;
}

// Every replica runs the whole script, so the flags are only checked.
static int check_replication(lua_State *L) {
  if (lua_gettop(L) != 1) return martlet_lua_raise(L, "ERR redis.set_repl() requires two arguments.");
  if ((integer_at(L, 1) & ~REPL_ALL) == 0) return 0;
  return martlet_lua_raise(L, "ERR Invalid replication flags. Use REPL_AOF, REPL_REPLICA, REPL_ALL or REPL_NONE.");
}

static int return_true(lua_State *L) {
  lua_pushboolean(L, true);
  return 1;
}

static int return_false(lua_State *L) {
  lua_pushboolean(L, false);
  return 1;
}

static int return_nothing(lua_State *L) {
  (void)L;
  return 0;
}

static void set_integer(lua_State *L, const char *name, int number) {
  lua_pushinteger(L, number);
  lua_setfield(L, -2, name);
}

void martlet_lua_push_redis(lua_State *L, Audience audience) {
  static const luaL_Reg for_all[] = {{"log", write_log}, {NULL, NULL}};
  static const luaL_Reg for_loading[] = {{"register_function", martlet_lua_register_function}, {NULL, NULL}};
  static const luaL_Reg for_runs[] = {
      {"call", martlet_lua_call},
      {"pcall", martlet_lua_protected_call},
      {"setresp", set_protocol},
      {"sha1hex", hash_text},
      {"error_reply", make_error_reply},
      {"status_reply", make_status_reply},
      {"set_repl", check_replication},
      {"acl_check_cmd", martlet_lua_check_command},
      {NULL, NULL},
  };
  static const luaL_Reg for_scripts[] = {
      {"replicate_commands", return_true}, {"breakpoint", return_false}, {"debug", return_nothing}, {NULL, NULL}};
  lua_createtable(L, 0, audience == FOR_LOADING ? 8 : 32);
  luaL_register(L, NULL, for_all);
  set_integer(L, "LOG_DEBUG", LOG_DEBUG);
  set_integer(L, "LOG_VERBOSE", LOG_VERBOSE);
  set_integer(L, "LOG_NOTICE", LOG_NOTICE);
  set_integer(L, "LOG_WARNING", LOG_WARNING);
  set_integer(L, "REDIS_VERSION_NUM", 7 << 16 | 15);
  lua_pushliteral(L, "7.0.15");
  lua_setfield(L, -2, "REDIS_VERSION");
  luaL_register(L, NULL, audience == FOR_LOADING ? for_loading : for_runs);
  if (audience == FOR_LOADING) return;
  set_integer(L, "REPL_NONE", REPL_NONE);
  set_integer(L, "REPL_AOF", REPL_AOF);
  set_integer(L, "REPL_SLAVE", REPL_REPLICA);
  set_integer(L, "REPL_REPLICA", REPL_REPLICA);
  set_integer(L, "REPL_ALL", REPL_ALL);
  if (audience == FOR_SCRIPTS) luaL_register(L, NULL, for_scripts);
}
