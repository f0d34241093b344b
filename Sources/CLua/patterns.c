// `string.find`, `match`, `gmatch`, `gfind` and `gsub` (Lua 5.1 manual, section 5.4), with their work counted.
#include "conversions.h"
#include "matcher.h"

// Units of work for reading a function's arguments, for pushing a capture, and for a replacement in `gsub`.
enum { ARGUMENTS_UNITS = 6, CAPTURE_UNITS = 2, REPLACEMENT_UNITS = 4 };
// Bytes that memchr, memcmp and memcpy get through in a unit, even if they are not in the cache.
enum { BYTES_PER_UNIT = 32 };

// Capture `index` of the match from `start` to `end`. A pattern without captures has the whole match as its first.
static martlet_lua_capture capture_at(const martlet_lua_matcher *matcher, int index, const char *start,
                                      const char *end) {
  if (index == 0 && matcher->capture_count == 0) return (martlet_lua_capture){start, end - start};
  if (index >= matcher->capture_count) luaL_error(matcher->L, "invalid capture index");
  if (matcher->captures[index].length == MARTLET_LUA_CAPTURE_OPEN) luaL_error(matcher->L, "unfinished capture");
  return matcher->captures[index];
}

static void push_capture(const martlet_lua_matcher *matcher, martlet_lua_capture capture) {
  if (capture.length == MARTLET_LUA_CAPTURE_POSITION) {
    lua_pushinteger(matcher->L, capture.start - matcher->start + 1);
  } else {
    lua_pushlstring(matcher->L, capture.start, (size_t)capture.length);
  }
}

// Pushes all captures, or the whole match if there are none. Returns how many values that is.
static int push_captures(const martlet_lua_matcher *matcher, const char *start, const char *end) {
  int count = matcher->capture_count > 0 ? matcher->capture_count : 1;
  martlet_lua_charge(matcher->L, CAPTURE_UNITS * count);
  luaL_checkstack(matcher->L, count, "too many captures");
  for (int i = 0; i < count; i++) push_capture(matcher, capture_at(matcher, i, start, end));
  return count;
}

// Where the third argument says to begin. A negative position counts from the end.
static const char *first_place(const martlet_lua_matcher *matcher) {
  int64_t length = matcher->end - matcher->start, position = martlet_lua_optional_integer(matcher->L, 3, 1);
  int64_t offset = position < 0 ? length + position : position - 1;
  return matcher->start + (offset < 0 ? 0 : offset > length ? length : offset);
}

static bool has_special_bytes(lua_State *L, const char *pattern) {
  size_t plain_count = strcspn(pattern, "^$*+?.([%-");
  martlet_lua_charge(L, 2 + (int64_t)plain_count / 4);
  return pattern[plain_count] != 0;
}

// The first place from `place` on that has exactly the bytes of `wanted`, or NULL.
static const char *search_plain(const martlet_lua_matcher *matcher, const char *place, const char *wanted,
                                size_t length) {
  if (length == 0) return place;
  if (length > (size_t)(matcher->end - place)) return NULL;
  const char *limit = matcher->end - length + 1;
  while (place < limit) {
    const char *candidate = memchr(place, wanted[0], (size_t)(limit - place));
    size_t equal_count = 0;
    while (candidate && equal_count < length && candidate[equal_count] == wanted[equal_count]) equal_count++;
    int64_t skipped_count = (candidate ? candidate : limit) - place;
    martlet_lua_charge(matcher->L, 2 + skipped_count / BYTES_PER_UNIT + (int64_t)equal_count / 5);
    if (!candidate || equal_count == length) return candidate;
    place = candidate + 1;
  }
  return NULL;
}

static const char *search_pattern(martlet_lua_matcher *matcher, const char **start, const char *pattern) {
  bool is_anchored = *pattern == '^';
  return martlet_lua_search(matcher, start, pattern + is_anchored, is_anchored);
}

static int push_not_found(lua_State *L) {
  lua_pushnil(L);
  return 1;
}

static int find(lua_State *L) {
  martlet_lua_charge(L, ARGUMENTS_UNITS);
  martlet_lua_matcher matcher;
  martlet_lua_begin_matching(&matcher, L, 1);
  size_t length;
  const char *pattern = luaL_checklstring(L, 2, &length);
  const char *start = first_place(&matcher), *end;
  if (lua_toboolean(L, 4) || !has_special_bytes(L, pattern)) {
    start = search_plain(&matcher, start, pattern, length);
    end = start ? start + length : NULL;
  } else {
    end = search_pattern(&matcher, &start, pattern);
  }
  if (!end) return push_not_found(L);
  lua_pushinteger(L, start - matcher.start + 1);
  lua_pushinteger(L, end - matcher.start);
  return 2 + (matcher.capture_count > 0 ? push_captures(&matcher, start, end) : 0);
}

static int match(lua_State *L) {
  martlet_lua_charge(L, ARGUMENTS_UNITS);
  martlet_lua_matcher matcher;
  martlet_lua_begin_matching(&matcher, L, 1);
  const char *pattern = luaL_checkstring(L, 2);
  const char *start = first_place(&matcher);
  const char *end = search_pattern(&matcher, &start, pattern);
  return end ? push_captures(&matcher, start, end) : push_not_found(L);
}

// The function that `gmatch` returns. Its upvalues are the subject, the pattern and the offset to go on at.
static int next_match(lua_State *L) {
  martlet_lua_charge(L, ARGUMENTS_UNITS);
  martlet_lua_matcher matcher;
  martlet_lua_begin_matching(&matcher, L, lua_upvalueindex(1));
  ptrdiff_t offset = lua_tointeger(L, lua_upvalueindex(3));
  if (offset > matcher.end - matcher.start) return 0;
  const char *start = matcher.start + offset;
  const char *end = martlet_lua_search(&matcher, &start, lua_tostring(L, lua_upvalueindex(2)), false);
  if (!end) return 0;
  // After an empty match it goes on one byte later, or it would find the same again.
  lua_pushinteger(L, end - matcher.start + (end == start));
  lua_replace(L, lua_upvalueindex(3));
  return push_captures(&matcher, start, end);
}

static int gmatch(lua_State *L) {
  martlet_lua_charge(L, ARGUMENTS_UNITS);
  luaL_checkstring(L, 1);
  luaL_checkstring(L, 2);
  lua_settop(L, 2);
  lua_pushinteger(L, 0);
  lua_pushcclosure(L, next_match, 3);
  return 1;
}

static void add_bytes(lua_State *L, martlet_lua_buffer *output, const char *start, const char *end) {
  if (start == end) return;
  martlet_lua_charge(L, 1 + (end - start) / BYTES_PER_UNIT);
  martlet_lua_append(L, output, start, (size_t)(end - start));
}

static void add_number(lua_State *L, martlet_lua_buffer *output, double number) {
  char text[32];
  add_bytes(L, output, text, text + martlet_lua_write_number(L, number, 14, text));
}

// Adds the third argument of `gsub`, a string, with "%0" to "%9" filled in.
static void add_template(const martlet_lua_matcher *matcher, martlet_lua_buffer *output, const char *start,
                         const char *end) {
  lua_State *L = matcher->L;
  size_t length;
  const char *next = lua_tolstring(L, 3, &length), *limit = next + length;
  while (next < limit) {
    const char *escape = memchr(next, '%', (size_t)(limit - next));
    martlet_lua_charge(L, 3);
    add_bytes(L, output, next, escape ? escape : limit);
    if (!escape) return;
    // After a "%" at the very end this is the zero that ends the string, which Lua adds too.
    char letter = escape[1];
    if (letter == '0') {
      add_bytes(L, output, start, end);
    } else if (letter >= '1' && letter <= '9') {
      martlet_lua_capture capture = capture_at(matcher, letter - '1', start, end);
      if (capture.length == MARTLET_LUA_CAPTURE_POSITION) {
        add_number(L, output, (double)(capture.start - matcher->start + 1));
      } else {
        add_bytes(L, output, capture.start, capture.start + capture.length);
      }
    } else {
      martlet_lua_append(L, output, &letter, 1);
    }
    next = escape + 2;
  }
}

// Adds what the third argument of `gsub`, a function or a table, gives for the match.
static void add_looked_up(const martlet_lua_matcher *matcher, martlet_lua_buffer *output, const char *start,
                          const char *end) {
  lua_State *L = matcher->L;
  martlet_lua_charge(L, 2 * REPLACEMENT_UNITS);
  if (lua_isfunction(L, 3)) {
    lua_pushvalue(L, 3);
    lua_call(L, push_captures(matcher, start, end), 1);
  } else {
    push_capture(matcher, capture_at(matcher, 0, start, end));
    lua_gettable(L, 3);
  }
  if (lua_type(L, -1) == LUA_TSTRING) {
    size_t length;
    const char *bytes = lua_tolstring(L, -1, &length);
    add_bytes(L, output, bytes, bytes + length);
  } else if (lua_type(L, -1) == LUA_TNUMBER) {
    add_number(L, output, lua_tonumber(L, -1));
  } else if (!lua_toboolean(L, -1)) {
    add_bytes(L, output, start, end);
  } else {
    luaL_error(L, "invalid replacement value (a %s)", luaL_typename(L, -1));
  }
  lua_pop(L, 1);
}

static int gsub(lua_State *L) {
  martlet_lua_charge(L, ARGUMENTS_UNITS);
  martlet_lua_matcher matcher;
  martlet_lua_begin_matching(&matcher, L, 1);
  const char *pattern = luaL_checkstring(L, 2);
  int limit = martlet_lua_lower_half(martlet_lua_optional_integer(L, 4, INT32_MAX));
  bool has_template = lua_isstring(L, 3);
  luaL_argcheck(L, has_template || lua_isfunction(L, 3) || lua_istable(L, 3), 3, "string/function/table expected");
  martlet_lua_buffer output = {0};
  // The subject is in the output up to `copied`, and is searched from `start` on.
  const char *copied = matcher.start, *start = matcher.start;
  int count = 0;
  while (count < limit) {
    const char *end = search_pattern(&matcher, &start, pattern);
    if (!end) break;
    count++;
    martlet_lua_charge(L, REPLACEMENT_UNITS);
    add_bytes(L, &output, copied, start);
    if (has_template) {
      add_template(&matcher, &output, start, end);
    } else {
      add_looked_up(&matcher, &output, start, end);
    }
    copied = end;
    if (*pattern == '^' || start == matcher.end) break;
    // After an empty match it goes on one byte later, or it would find the same again.
    start = end + (end == start);
  }
  if (count == 0) {
    lua_pushvalue(L, 1);
  } else {
    add_bytes(L, &output, copied, matcher.end);
    martlet_lua_push_buffer(L, &output);
  }
  lua_pushinteger(L, count);
  return 2;
}

const luaL_Reg martlet_lua_patterns[] = {
    {"find", find}, {"match", match}, {"gmatch", gmatch}, {"gfind", gmatch}, {"gsub", gsub}, {NULL, NULL},
};
