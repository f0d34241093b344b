// The globals that scripts, libraries being loaded, and their functions see.
#include <lua5.1/lualib.h>

#include "engine.h"

int luaopen_bit(lua_State *L);

static int refuse_missing_global(lua_State *L) {
  if (lua_gettop(L) != 2) return luaL_error(L, "Wrong number of arguments to luaProtectedTableError");
  if (!lua_isstring(L, 2)) return luaL_error(L, "Second argument to luaProtectedTableError must be a string or number");
  return luaL_error(L, "Script attempted to access nonexistent global variable '%s'", lua_tostring(L, 2));
}

// Makes {err, source, line} of any error, while the frames that raised it still exist. Its upvalue is `tostring`.
static int describe_error(lua_State *L) {
  lua_settop(L, 1);
  if (lua_istable(L, 1)) {
    push_value(L, *luaH_getstr(L->base->table, engine_of(L)->fields[FIELD_ERR]));
    if (!lua_tostring(L, -1)) lua_pushliteral(L, "ERR unknown error");
  } else {
    lua_pushliteral(L, "ERR ");
    lua_pushvalue(L, lua_upvalueindex(1));
    lua_pushvalue(L, 1);
    lua_call(L, 1, 1);
    lua_concat(L, 2);
  }
  martlet_lua_wrap_in_field(L, FIELD_ERR);
  lua_Debug place;
  // If a function in C has raised it, the place is that of its caller.
  for (int level = 1; level <= 2 && lua_getstack(L, level, &place); level++) {
    lua_getinfo(L, "Sl", &place);
    if (level == 1 && strcmp(place.what, "C") == 0) continue;
    lua_pushstring(L, place.source);
    lua_setfield(L, -2, "source");
    lua_pushinteger(L, place.currentline);
    lua_setfield(L, -2, "line");
    break;
  }
  return 1;
}

static void set_text(lua_State *L, const char *name, const char *text) {
  lua_pushstring(L, text);
  lua_setfield(L, -2, name);
}

static void open_libraries(lua_State *L) {
  static const lua_CFunction stock[] = {luaopen_base, luaopen_table, luaopen_string, luaopen_math, luaopen_bit};
  static const char *const left_out[] = {"dofile", "loadfile", "print", "getfenv", "setfenv", "newproxy"};
  for (size_t index = 0; index < sizeof stock / sizeof *stock; index++) {
    lua_pushcfunction(L, stock[index]);
    lua_call(L, 0, 0);
  }
  for (size_t index = 0; index < sizeof left_out / sizeof *left_out; index++) {
    lua_pushnil(L);
    lua_setglobal(L, left_out[index]);
  }
  martlet_lua_adapt_standard(L);
  martlet_lua_adapt_mathematics(L);

  // The versions are those of the libraries whose behaviour these have.
  luaL_register(L, "cjson", martlet_lua_cjson);
  lua_pushlightuserdata(L, NULL);
  lua_setfield(L, -2, "null");
  set_text(L, "_NAME", "cjson");
  set_text(L, "_VERSION", "2.1.0");
  luaL_register(L, "cmsgpack", martlet_lua_cmsgpack);
  set_text(L, "_NAME", "cmsgpack");
  set_text(L, "_VERSION", "lua-cmsgpack 0.4.0");
  luaL_register(L, "struct", martlet_lua_struct);
  lua_pop(L, 3);
}

// Makes it an error to read a missing field of the table on top, and returns that table.
static Table *make_strict(lua_State *L) {
  lua_createtable(L, 0, 1);
  lua_pushcfunction(L, refuse_missing_global);
  lua_setfield(L, -2, "__index");
  lua_setmetatable(L, -2);
  return L->top[-1].table;
}

static Table *build_load_globals(lua_State *L) {
  lua_newtable(L);
  martlet_lua_push_redis(L, FOR_LOADING);
  make_strict(L);
  lua_setfield(L, -2, "redis");
  return make_strict(L);
}

static Table *build_function_globals(lua_State *L) {
  lua_createtable(L, 0, 64);
  for (lua_pushnil(L); lua_next(L, LUA_GLOBALSINDEX);) {
    lua_pushvalue(L, -2);
    lua_insert(L, -2);
    lua_rawset(L, -4);
  }
  lua_pushvalue(L, -1);
  lua_setfield(L, -2, "_G");
  martlet_lua_push_redis(L, FOR_FUNCTIONS);
  lua_setfield(L, -2, "redis");
  return make_strict(L);
}

static Table *build_script_globals(lua_State *L) {
  martlet_lua *engine = engine_of(L);
  lua_pushvalue(L, LUA_GLOBALSINDEX);
  martlet_lua_push_redis(L, FOR_SCRIPTS);
  lua_setfield(L, -2, "redis");
  push_value(L, engine->error_handler);
  lua_setfield(L, -2, "__redis__err__handler");
  set_text(L, "KEYS", "");
  set_text(L, "ARGV", "");
  // No key is added after these, so their slots stay where they are.
  engine->keys_slot = luaH_setstr(L, L->globals.table, luaS_newlstr(L, "KEYS", 4));
  engine->arguments_slot = luaH_setstr(L, L->globals.table, luaS_newlstr(L, "ARGV", 4));
  return make_strict(L);
}

void martlet_lua_build_globals(lua_State *L) {
  static const char *const fields[FIELD_COUNT] = {
      [FIELD_ERR] = "err",
      [FIELD_OK] = "ok",
      [FIELD_DOUBLE] = "double",
      [FIELD_BIG_NUMBER] = "big_number",
      [FIELD_VERBATIM_STRING] = "verbatim_string",
      [FIELD_FORMAT] = "format",
      [FIELD_STRING] = "string",
      [FIELD_MAP] = "map",
      [FIELD_SET] = "set",
      [FIELD_IGNORE_ERROR_STATS] = "ignore_error_stats_update",
  };
  martlet_lua *engine = engine_of(L);
  for (int field = 0; field < FIELD_COUNT; field++) {
    engine->fields[field] = luaS_newlstr(L, fields[field], strlen(fields[field]));
  }
  open_libraries(L);
  lua_getglobal(L, "tostring");
  lua_pushcclosure(L, describe_error, 1);
  engine->error_handler = L->top[-1];
  engine->load_globals = build_load_globals(L);
  engine->function_globals = build_function_globals(L);
  engine->script_globals = build_script_globals(L);
  engine->library_globals = luaH_new(L, 0, 0);
  lua_settop(L, 0);
}
