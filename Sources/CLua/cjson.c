// The library `cjson`: its functions and their settings.
#include "cjson.h"

#include "conversions.h"

_Static_assert(sizeof(martlet_lua_json_settings) <= MARTLET_LUA_SETTINGS_BYTE_COUNT, "The settings must fit.");

static const martlet_lua_json_settings defaults = {
    .is_filled = true,
    .sparse_ratio = 2,
    .sparse_safe = 10,
    .encode_max_depth = 1000,
    .decode_max_depth = 1000,
    .encode_number_precision = 14,
    .encode_keep_buffer = true,
    .encode_invalid_numbers = MARTLET_LUA_JSON_REFUSE,
    .decode_invalid_numbers = true,
};

static const char *const off_on[] = {"off", "on", NULL};
static const char *const off_on_null[] = {"off", "on", "null", NULL};

// The functions of a table from `cjson.new` have settings of their own, as an upvalue.
static martlet_lua_json_settings *current_settings(lua_State *L) {
  if (lua_type(L, lua_upvalueindex(1)) == LUA_TUSERDATA) return lua_touserdata(L, lua_upvalueindex(1));
  martlet_lua_json_settings *settings = martlet_lua_settings(L);
  if (!settings->is_filled) *settings = defaults;
  return settings;
}

static int encode(lua_State *L) {
  luaL_argcheck(L, lua_gettop(L) == 1, 1, "expected 1 argument");
  martlet_lua_json_encode(L, current_settings(L));
  return 1;
}

static int decode(lua_State *L) {
  luaL_argcheck(L, lua_gettop(L) == 1, 1, "expected 1 argument");
  size_t length;
  const char *text = luaL_checklstring(L, 1, &length);
  if (length >= 2 && (text[0] == 0 || text[1] == 0)) luaL_error(L, "JSON parser does not support UTF-16 or UTF-32");
  martlet_lua_json_decode(L, current_settings(L), text);
  return 1;
}

// Begins a function that takes up to `count` settings. Those that are left out become nil.
static martlet_lua_json_settings *begin_setting(lua_State *L, int count) {
  martlet_lua_charge(L, 6 * count);
  luaL_argcheck(L, lua_gettop(L) <= count, count + 1, "found too many arguments");
  lua_settop(L, count);
  return current_settings(L);
}

// Sets a number unless the argument is nil, and pushes the setting.
static void update_number(lua_State *L, int argument, int *setting, int least, int most) {
  int value = martlet_lua_lower_half(martlet_lua_optional_integer(L, argument, *setting));
  // Redis names the first argument, whichever is wrong.
  if (value < least || value > most) {
    luaL_argerror(L, 1, lua_pushfstring(L, "expected integer between %d and %d", least, most));
  }
  *setting = value;
  lua_pushinteger(L, value);
}

// Sets a choice from a boolean or a name unless the argument is nil, and pushes the setting.
static void update_choice(lua_State *L, int argument, int *setting, const char *const names[]) {
  if (lua_isboolean(L, argument)) {
    *setting = lua_toboolean(L, argument);
  } else if (!lua_isnil(L, argument)) {
    *setting = luaL_checkoption(L, argument, NULL, names);
  }
  if (*setting <= 1) {
    lua_pushboolean(L, *setting);
  } else {
    lua_pushstring(L, names[*setting]);
  }
}

static int encode_sparse_array(lua_State *L) {
  martlet_lua_json_settings *settings = begin_setting(L, 3);
  update_choice(L, 1, &settings->sparse_convert, off_on);
  update_number(L, 2, &settings->sparse_ratio, 0, INT32_MAX);
  update_number(L, 3, &settings->sparse_safe, 0, INT32_MAX);
  return 3;
}

static int encode_max_depth(lua_State *L) {
  update_number(L, 1, &begin_setting(L, 1)->encode_max_depth, 1, INT32_MAX);
  return 1;
}

static int decode_max_depth(lua_State *L) {
  update_number(L, 1, &begin_setting(L, 1)->decode_max_depth, 1, INT32_MAX);
  return 1;
}

static int encode_number_precision(lua_State *L) {
  update_number(L, 1, &begin_setting(L, 1)->encode_number_precision, 1, 14);
  return 1;
}

static int encode_keep_buffer(lua_State *L) {
  update_choice(L, 1, &begin_setting(L, 1)->encode_keep_buffer, off_on);
  return 1;
}

static int encode_invalid_numbers(lua_State *L) {
  update_choice(L, 1, &begin_setting(L, 1)->encode_invalid_numbers, off_on_null);
  return 1;
}

static int decode_invalid_numbers(lua_State *L) {
  update_choice(L, 1, &begin_setting(L, 1)->decode_invalid_numbers, off_on);
  return 1;
}

// `cjson.new`: a copy of the library that begins with the default settings.
static int new_library(lua_State *L) {
  martlet_lua_charge(L, 100);
  martlet_lua_json_settings *settings = lua_newuserdata(L, sizeof *settings);
  *settings = defaults;
  lua_newtable(L);
  for (const luaL_Reg *entry = martlet_lua_cjson; entry->name; entry++) {
    lua_pushvalue(L, -2);
    lua_pushcclosure(L, entry->func, 1);
    lua_setfield(L, -2, entry->name);
  }
  lua_pushlightuserdata(L, NULL);
  lua_setfield(L, -2, "null");
  lua_pushliteral(L, "cjson");
  lua_setfield(L, -2, "_NAME");
  lua_pushliteral(L, "2.1.0");
  lua_setfield(L, -2, "_VERSION");
  return 1;
}

const luaL_Reg martlet_lua_cjson[] = {
    {"encode", encode},
    {"decode", decode},
    {"encode_sparse_array", encode_sparse_array},
    {"encode_max_depth", encode_max_depth},
    {"decode_max_depth", decode_max_depth},
    {"encode_number_precision", encode_number_precision},
    {"encode_keep_buffer", encode_keep_buffer},
    {"encode_invalid_numbers", encode_invalid_numbers},
    {"decode_invalid_numbers", decode_invalid_numbers},
    {"new", new_library},
    {NULL, NULL},
};
