// What the libraries that scripts see have in common.
//
// A function keeps nothing outside Lua's memory, never calls malloc, and need not clean up before it raises an error.
// Garbage is never collected while a C function runs, unless it calls a function or a metamethod. Across such a call,
// its objects must be on the stack and its buffers pinned.
#ifndef CLUA_LIBRARIES_H
#define CLUA_LIBRARIES_H

#include <lua5.1/lauxlib.h>
#include <lua5.1/lua.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

// For the parts of a hot loop.
#define INLINE static inline __attribute__((always_inline))

// Counts units of work, each about 5 ns. Past the limit the script ends here, and no pcall sees it.
//
// Memory, new strings, calls and the use of tables are counted already. A library counts what it does besides.
void martlet_lua_charge(lua_State *L, int64_t units);

// Bytes that are collected in the script's memory. Begins as {0}.
typedef struct {
  char *start;
  size_t count;
  size_t capacity;
} martlet_lua_buffer;

// Makes room for so many bytes more; may end the script.
void martlet_lua_grow(lua_State *L, martlet_lua_buffer *buffer, size_t count);
// Gives its memory back, for the script to use again.
void martlet_lua_release(lua_State *L, martlet_lua_buffer *buffer);

// Keeps the collector from freeing the buffer, which must not grow meanwhile. The pin may take a slot of the stack.
void martlet_lua_pin(lua_State *L, const martlet_lua_buffer *buffer);
// Removes the pin, which must be just below the top value.
void martlet_lua_unpin(lua_State *L);

static inline void martlet_lua_append(lua_State *L, martlet_lua_buffer *buffer, const void *bytes, size_t count) {
  if (count == 0) return;
  if (count > buffer->capacity - buffer->count) martlet_lua_grow(L, buffer, count);
  memcpy(buffer->start + buffer->count, bytes, count);
  buffer->count += count;
}

// Pushes its bytes as a string, and releases it.
static inline void martlet_lua_push_buffer(lua_State *L, martlet_lua_buffer *buffer) {
  lua_pushlstring(L, buffer->count ? buffer->start : "", buffer->count);
  martlet_lua_release(L, buffer);
}

// Writes a number as "%.*g" does, but NaN alike on all processors, and counts the work. Returns the length.
int martlet_lua_write_number(lua_State *L, double number, int precision, char text[32]);
// As a cast does on x86-64, on all processors: INT64_MIN for NaN and for what is out of range.
static inline int64_t martlet_lua_integer(double number) {
  return number >= -0x1p63 && number < 0x1p63 ? (int64_t)number : INT64_MIN;
}

// Room for cjson's settings, which are all zeros when a run begins.
#define MARTLET_LUA_SETTINGS_BYTE_COUNT 64
void *martlet_lua_settings(lua_State *L);

// Each list ends with {NULL, NULL}. The engine makes read-only tables of them, and adds `cjson.null`.
extern const luaL_Reg martlet_lua_cjson[];
extern const luaL_Reg martlet_lua_cmsgpack[];
extern const luaL_Reg martlet_lua_struct[];
// find, match, gmatch, gfind and gsub, for the table `string`.
extern const luaL_Reg martlet_lua_patterns[];

#endif
