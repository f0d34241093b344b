// Matches Lua's patterns (Lua 5.1 manual, section 5.4.1), and counts the work.
#ifndef CLUA_MATCHER_H
#define CLUA_MATCHER_H

#include "libraries.h"

// In place of a capture's length: its ")" is not reached yet, or it is "()" and stands for a position.
enum { MARTLET_LUA_CAPTURE_OPEN = -1, MARTLET_LUA_CAPTURE_POSITION = -2 };

typedef struct {
  const char *start;
  ptrdiff_t length;
} martlet_lua_capture;

typedef struct {
  lua_State *L;
  // The subject: the string that is searched. It is a string of Lua's, so the byte at `end` is a zero.
  const char *start, *end;
  // Work that is done but not charged yet, in quarters of a unit.
  int64_t quarters;
  int depth;
  int capture_count;
  martlet_lua_capture captures[LUA_MAXCAPTURES];
} martlet_lua_matcher;

// Prepares a matcher for the string that is at `index` of the stack, and must stay there.
void martlet_lua_begin_matching(martlet_lua_matcher *matcher, lua_State *L, int index);

// Finds the first match from `*start` on, or only at `*start` if it is anchored.
//
// The pattern ends at its first zero byte; "^" is an ordinary byte here. Returns the end of the match and moves
// `*start` to its start, or returns NULL. All work is charged when it returns or raises an error.
const char *martlet_lua_search(martlet_lua_matcher *matcher, const char **start, const char *pattern, bool is_anchored);

#endif
