// `string.find`, `match`, `gmatch`, `gfind` and `gsub` (Lua 5.1 manual, section 5.4), as consumers of a `Matcher`.
//
// The prices and the order of allocations are part of the log format.
#include "conversions.h"
#include "engine.h"
#include "matcher.h"

enum { ARGUMENTS_UNITS = 6, CAPTURE_UNITS = 2, REPLACEMENT_UNITS = 4, TEMPLATE_UNITS = 3, LOOKUP_UNITS = 8 };

// ---- Pieces

// What a match yields and a replacement consists of: bytes, or a number if `start` is NULL.
typedef struct {
  const char *start;
  union {
    size_t count;
    double number;
  };
} Piece;

INLINE Piece piece_between(const char *start, const char *end) { return (Piece){start, {(size_t)(end - start)}}; }
INLINE Piece piece_of_string(const String *string) { return (Piece){bytes_of(string), {string->count}}; }

// In a pattern without captures, group 1 is the whole match too.
INLINE Piece piece_of_group(const Matcher *matcher, int number) {
  if (number > matcher->capture_count && --number > 0) luaL_error(matcher->L, "invalid capture index");
  MatchGroup group = matcher->groups[number];
  if (group.length >= 0) return piece_between(group.start, group.start + group.length);
  if (group.length == GROUP_UNFINISHED) luaL_error(matcher->L, "unfinished capture");
  return (Piece){.number = (double)(group.start - matcher->start + 1)};
}

// A number is converted in place.
INLINE Piece piece_of_argument(lua_State *L, int position) {
  if (L->top - L->base < position || L->base[position - 1].tag != LUA_TSTRING) luaL_checkstring(L, position);
  return piece_of_string(L->base[position - 1].string);
}

INLINE void push_piece(lua_State *L, Piece piece) {
  push_value(L, piece.start ? string_value(luaS_newlstr(L, piece.start, piece.count))
                            : (Value){.number = piece.number, .tag = LUA_TNUMBER});
}

INLINE void write_piece(lua_State *L, martlet_lua_buffer *output, Piece piece) {
  char digits[32];
  if (!piece.start) piece = piece_between(digits, digits + martlet_lua_write_number(L, piece.number, 14, digits));
  if (piece.count == 0) return;
  spend(engine_of(L), 1 + (int64_t)(piece.count / BYTES_PER_UNIT));
  martlet_lua_append(L, output, piece.start, piece.count);
}

// Pushes the values of a match, and returns their count.
static int yield(const Matcher *matcher) {
  lua_State *L = matcher->L;
  int count = matcher->capture_count > 0 ? matcher->capture_count : 1;
  spend(engine_of(L), CAPTURE_UNITS * count);
  luaL_checkstack(L, count, "too many captures");
  for (int number = 1; number <= count; number++) push_piece(L, piece_of_group(matcher, number));
  return count;
}

// ---- Search

// Reads the subject and the pattern, and returns the pattern.
INLINE Piece open_matcher(lua_State *L, Matcher *matcher) {
  spend(engine_of(L), ARGUMENTS_UNITS);
  Piece subject = piece_of_argument(L, 1), pattern = piece_of_argument(L, 2);
  begin_matching(matcher, L, subject.start, subject.count, pattern.start, true);
  return pattern;
}

// Moves the cursor to the position in the third argument. A negative one counts from the end.
INLINE void seek(lua_State *L, Matcher *matcher) {
  if (L->top - L->base < 3) return;
  int64_t length = matcher->end - matcher->start, position = martlet_lua_optional_integer(L, 3, 1);
  int64_t offset = position < 0 ? length + position : position - 1;
  matcher->cursor += offset < 0 ? 0 : offset > length ? length : offset;
}

static bool is_plain(lua_State *L, const char *pattern) {
  size_t plain_count = strcspn(pattern, "^$*+?.([%-");
  spend(engine_of(L), 2 + (int64_t)plain_count / 4);
  return pattern[plain_count] == 0;
}

// Matches exactly these bytes. Every occurrence of the first one has a price, which rules out `memmem`.
static bool next_occurrence(Matcher *matcher, Piece wanted) {
  const char *found = matcher->cursor;
  for (size_t equal_count = 0; equal_count < wanted.count; matcher->cursor = found + 1) {
    ptrdiff_t start_count = matcher->end - matcher->cursor - (ptrdiff_t)wanted.count + 1;
    if (start_count <= 0) return false;
    found = memchr(matcher->cursor, *wanted.start, (size_t)start_count);
    equal_count = 0;
    while (found && equal_count < wanted.count && found[equal_count] == wanted.start[equal_count]) equal_count++;
    size_t skipped_count = (size_t)(found ? found - matcher->cursor : start_count);
    spend(engine_of(matcher->L), (int64_t)(2 + skipped_count / BYTES_PER_UNIT + equal_count / 5));
    if (!found) return false;
  }
  matcher->capture_count = 0;
  matcher->groups[0] = (MatchGroup){found, (ptrdiff_t)wanted.count};
  return true;
}

static int yield_nil(lua_State *L) {
  push_value(L, luaO_nilobject_);
  return 1;
}

static int find(lua_State *L) {
  Matcher matcher;
  Piece pattern = open_matcher(L, &matcher);
  seek(L, &matcher);
  bool is_literal = lua_toboolean(L, 4) || is_plain(L, pattern.start);
  if (!(is_literal ? next_occurrence(&matcher, pattern) : martlet_lua_next_match(&matcher))) return yield_nil(L);
  ptrdiff_t offset = matcher.groups[0].start - matcher.start;
  lua_pushinteger(L, offset + 1);
  lua_pushinteger(L, offset + matcher.groups[0].length);
  return 2 + (matcher.capture_count > 0 ? yield(&matcher) : 0);
}

static int match(lua_State *L) {
  Matcher matcher;
  open_matcher(L, &matcher);
  seek(L, &matcher);
  return martlet_lua_next_match(&matcher) ? yield(&matcher) : yield_nil(L);
}

// A matcher that `gmatch` has suspended in the upvalues of a closure.
enum { SUBJECT, PATTERN, CURSOR, SUSPENDED_COUNT };

static int resume_matcher(lua_State *L) {
  spend(engine_of(L), ARGUMENTS_UNITS);
  Value *state = upvalues_of(L->frame->function->closure);
  Piece subject = piece_of_string(state[SUBJECT].string);
  Matcher matcher;
  begin_matching(&matcher, L, subject.start, subject.count, bytes_of(state[PATTERN].string), false);
  matcher.cursor += (ptrdiff_t)state[CURSOR].number;
  if (!martlet_lua_next_match(&matcher)) return 0;
  state[CURSOR].number = (double)(matcher.cursor - matcher.start);
  return yield(&matcher);
}

static int gmatch(lua_State *L) {
  Matcher matcher;
  open_matcher(L, &matcher);
  lua_settop(L, CURSOR);
  lua_pushinteger(L, 0);
  lua_pushcclosure(L, resume_matcher, SUSPENDED_COUNT);
  return 1;
}

// ---- Replace

// Writes the template with "%0" to "%9" filled in.
static void expand(const Matcher *matcher, Piece template, martlet_lua_buffer *output) {
  lua_State *L = matcher->L;
  for (const char *next = template.start, *end = next + template.count; next < end;) {
    const char *escape = memchr(next, '%', (size_t)(end - next));
    spend(engine_of(L), TEMPLATE_UNITS);
    write_piece(L, output, piece_between(next, escape ? escape : end));
    if (!escape) return;
    if (escape[1] >= '0' && escape[1] <= '9') {
      write_piece(L, output, piece_of_group(matcher, escape[1] - '0'));
    } else {
      // After a "%" at the very end this is the string's terminating zero, which Lua writes too.
      martlet_lua_append(L, output, escape + 1, 1);
    }
    next = escape + 2;
  }
}

// What the third argument, a function or a table, maps the match to. The piece is valid until the next call.
static Piece look_up(const Matcher *matcher, const martlet_lua_buffer *output) {
  lua_State *L = matcher->L;
  spend(engine_of(L), LOOKUP_UNITS);
  martlet_lua_pin(L, output);
  if (L->base[2].tag == LUA_TTABLE) {
    push_piece(L, piece_of_group(matcher, 1));
    lua_gettable(L, 3);
  } else {
    push_value(L, L->base[2]);
    lua_call(L, yield(matcher), 1);
  }
  martlet_lua_unpin(L);
  Value value = L->top[-1];
  Piece piece = value.tag == LUA_TSTRING ? piece_of_string(value.string) : (Piece){.number = value.number};
  if (value.tag != LUA_TSTRING && value.tag != LUA_TNUMBER) {
    if (lua_toboolean(L, -1)) luaL_error(L, "invalid replacement value (a %s)", lua_typename(L, value.tag));
    piece = piece_of_group(matcher, 0);
  }
  L->top--;
  return piece;
}

static int gsub(lua_State *L) {
  Matcher matcher;
  open_matcher(L, &matcher);
  int count = 0, limit = martlet_lua_lower_half(martlet_lua_optional_integer(L, 4, INT32_MAX));
  bool has_template = lua_isstring(L, 3);
  luaL_argcheck(L, has_template || lua_isfunction(L, 3) || lua_istable(L, 3), 3, "string/function/table expected");
  martlet_lua_buffer output = {0};
  const char *gap = matcher.start;
  for (; count < limit && martlet_lua_next_match(&matcher); count++) {
    spend(engine_of(L), REPLACEMENT_UNITS);
    write_piece(L, &output, piece_between(gap, matcher.groups[0].start));
    gap = matcher.groups[0].start + matcher.groups[0].length;
    if (has_template) {
      expand(&matcher, piece_of_argument(L, 3), &output);
    } else {
      write_piece(L, &output, look_up(&matcher, &output));
    }
  }
  if (count == 0) {
    lua_pushvalue(L, 1);
  } else {
    write_piece(L, &output, piece_between(gap, matcher.end));
    martlet_lua_push_buffer(L, &output);
  }
  lua_pushinteger(L, count);
  return 2;
}

const luaL_Reg martlet_lua_patterns[] = {
    {"find", find}, {"match", match}, {"gmatch", gmatch}, {"gfind", gmatch}, {"gsub", gsub}, {NULL, NULL},
};
