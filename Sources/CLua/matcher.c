// A matcher that backtracks. A pattern is read while it is matched, so as in Lua a fault in it is an error only if
// the match gets that far.
#include "matcher.h"

// Work is collected in quarters of a unit, since testing a byte takes much less than a unit.
enum { STEP = 4, BYTE_TEST = 2, SET_BYTE = 2, BATCH = 1024 };
enum { DEPTH_LIMIT = 200 };

static void charge(martlet_lua_matcher *matcher) {
  int64_t units = (matcher->quarters + 3) / 4;
  matcher->quarters = 0;
  martlet_lua_charge(matcher->L, units);
}

static inline void spend(martlet_lua_matcher *matcher, int64_t quarters) {
  matcher->quarters += quarters;
  if (matcher->quarters >= BATCH) charge(matcher);
}

static void fail(martlet_lua_matcher *matcher, const char *message) {
  charge(matcher);
  luaL_error(matcher->L, "%s", message);
}

// Each byte is of one kind. Only ASCII has letters, whatever the locale is.
enum {
  ZERO = 1, CONTROL = 2, CONTROL_SPACE = 4, BLANK = 8, DIGIT = 16, PUNCTUATION = 32,
  UPPER_HEX = 64, UPPER_REST = 128, LOWER_HEX = 256, LOWER_REST = 512, NOT_ASCII = 1024,
  UPPER = UPPER_HEX | UPPER_REST, LOWER = LOWER_HEX | LOWER_REST,
};

#define KIND(b)                                                                                               \
  ((b) == 0 ? ZERO : (b) >= '\t' && (b) <= '\r' ? CONTROL_SPACE : (b) < ' ' || (b) == 127 ? CONTROL           \
   : (b) == ' ' ? BLANK : (b) >= '0' && (b) <= '9' ? DIGIT : (b) >= 'A' && (b) <= 'F' ? UPPER_HEX             \
   : (b) >= 'G' && (b) <= 'Z' ? UPPER_REST : (b) >= 'a' && (b) <= 'f' ? LOWER_HEX                             \
   : (b) >= 'g' && (b) <= 'z' ? LOWER_REST : (b) < 127 ? PUNCTUATION : NOT_ASCII)
#define KINDS_4(b) KIND(b), KIND(b + 1), KIND(b + 2), KIND(b + 3)
#define KINDS_16(b) KINDS_4(b), KINDS_4(b + 4), KINDS_4(b + 8), KINDS_4(b + 12)
#define KINDS_64(b) KINDS_16(b), KINDS_16(b + 16), KINDS_16(b + 32), KINDS_16(b + 48)
static const uint16_t kind_of_byte[256] = {KINDS_64(0), KINDS_64(64), KINDS_64(128), KINDS_64(192)};

// The kinds that a letter after "%" stands for. Its capital stands for all others.
#define CLASS(letter, kinds) [letter] = (kinds), [letter - 32] = (uint16_t) ~(kinds)
static const uint16_t kinds_of_class[256] = {
    CLASS('a', UPPER | LOWER), CLASS('c', ZERO | CONTROL | CONTROL_SPACE), CLASS('d', DIGIT), CLASS('l', LOWER),
    CLASS('p', PUNCTUATION), CLASS('s', CONTROL_SPACE | BLANK), CLASS('u', UPPER), CLASS('w', UPPER | LOWER | DIGIT),
    CLASS('x', UPPER_HEX | LOWER_HEX | DIGIT), CLASS('z', ZERO),
};

// Whether "%" and `letter` accept the byte. What names no class stands for itself.
static inline bool is_in_class(char letter, char byte) {
  uint16_t kinds = kinds_of_class[(unsigned char)letter];
  return kinds ? (kinds & kind_of_byte[(unsigned char)byte]) != 0 : letter == byte;
}

// `open` and `close` point to the brackets of the set.
static bool is_in_set(martlet_lua_matcher *matcher, const char *open, const char *close, char byte) {
  bool is_negated = open[1] == '^', is_found = false;
  const char *member = open + 1 + is_negated;
  while (member < close && !is_found) {
    if (*member == '%') {
      is_found = is_in_class(member[1], byte);
      member += 2;
    } else if (member + 2 < close && member[1] == '-') {
      is_found = (unsigned char)byte >= (unsigned char)member[0] && (unsigned char)byte <= (unsigned char)member[2];
      member += 3;
    } else {
      is_found = *member++ == byte;
    }
  }
  spend(matcher, SET_BYTE * (member - open));
  return is_found != is_negated;
}

static const char *end_of_set(martlet_lua_matcher *matcher, const char *open) {
  const char *next = open + 1 + (open[1] == '^');
  // The first member may be "]".
  do {
    spend(matcher, SET_BYTE);
    if (*next == 0) fail(matcher, "malformed pattern (missing ']')");
    next += next[0] == '%' && next[1] != 0 ? 2 : 1;
  } while (*next != ']');
  return next + 1;
}

// An item is a part of the pattern that matches one byte: that byte, ".", a class or a set.
static inline const char *end_of_item(martlet_lua_matcher *matcher, const char *item) {
  if (*item == '[') return end_of_set(matcher, item);
  if (*item != '%') return item + 1;
  if (item[1] == 0) fail(matcher, "malformed pattern (ends with '%')");
  return item + 2;
}

// Whether the subject has a byte at `place` that the item accepts.
static inline bool accepts(martlet_lua_matcher *matcher, const char *item, const char *item_end, const char *place) {
  if (place == matcher->end) return false;
  if (*item == '%') return is_in_class(item[1], *place);
  if (*item == '[') return is_in_set(matcher, item, item_end - 1, *place);
  return *item == '.' || *item == *place;
}

// The functions below take a place in the subject. They return the place after what they match, or NULL.
static const char *match_items(martlet_lua_matcher *matcher, const char *place, const char *pattern);

// Matches all of `pattern`, for a caller that goes on in another way if that fails.
static inline const char *attempt(martlet_lua_matcher *matcher, const char *place, const char *pattern) {
  if (++matcher->depth > DEPTH_LIMIT) fail(matcher, "pattern too complex");
  matcher->quarters += STEP;
  const char *end = match_items(matcher, place, pattern);
  matcher->depth--;
  return end;
}

// An item with "*", and the rest of the pattern.
static const char *match_longest(martlet_lua_matcher *matcher, const char *place, const char *item,
                                 const char *item_end) {
  const char *last = place;
  for (; accepts(matcher, item, item_end, last); last++) spend(matcher, BYTE_TEST);
  for (;; last--) {
    const char *end = attempt(matcher, last, item_end + 1);
    if (end || last == place) return end;
  }
}

// An item with "-", and the rest of the pattern.
static const char *match_shortest(martlet_lua_matcher *matcher, const char *place, const char *item,
                                  const char *item_end) {
  for (;; place++) {
    const char *end = attempt(matcher, place, item_end + 1);
    if (end || !accepts(matcher, item, item_end, place)) return end;
  }
}

// "(" or "()", and the rest of the pattern. `pattern` points after the "(".
static const char *open_capture(martlet_lua_matcher *matcher, const char *place, const char *pattern) {
  if (matcher->capture_count == LUA_MAXCAPTURES) fail(matcher, "too many captures");
  bool is_position = *pattern == ')';
  matcher->captures[matcher->capture_count++] =
      (martlet_lua_capture){place, is_position ? MARTLET_LUA_CAPTURE_POSITION : MARTLET_LUA_CAPTURE_OPEN};
  const char *end = attempt(matcher, place, pattern + is_position);
  if (!end) matcher->capture_count--;
  return end;
}

// ")", and the rest of the pattern, which `pattern` points to.
static const char *close_capture(martlet_lua_matcher *matcher, const char *place, const char *pattern) {
  int index = matcher->capture_count - 1;
  while (index >= 0 && matcher->captures[index].length != MARTLET_LUA_CAPTURE_OPEN) index--;
  spend(matcher, matcher->capture_count - index);
  if (index < 0) fail(matcher, "invalid pattern capture");
  martlet_lua_capture *capture = &matcher->captures[index];
  capture->length = place - capture->start;
  const char *end = attempt(matcher, place, pattern);
  if (!end) capture->length = MARTLET_LUA_CAPTURE_OPEN;
  return end;
}

// "%b" with the two bytes at `pair`.
static const char *match_balanced(martlet_lua_matcher *matcher, const char *place, const char *pair) {
  if (pair[0] == 0 || pair[1] == 0) fail(matcher, "unbalanced pattern");
  if (*place != pair[0]) return NULL;
  size_t open_count = 1;
  while (++place < matcher->end) {
    spend(matcher, BYTE_TEST);
    if (*place != pair[1]) {
      open_count += *place == pair[0];
    } else if (--open_count == 0) {
      return place + 1;
    }
  }
  return NULL;
}

// "%f" with the set from `open` to `close`. The subject counts as having a zero before and after it.
static const char *match_frontier(martlet_lua_matcher *matcher, const char *place, const char *open,
                                  const char *close) {
  if (is_in_set(matcher, open, close, place == matcher->start ? 0 : place[-1])) return NULL;
  return is_in_set(matcher, open, close, *place) ? place : NULL;
}

// "%1" to "%9": the same bytes as an earlier capture.
static const char *match_capture_again(martlet_lua_matcher *matcher, const char *place, int index) {
  if (index < 0 || index >= matcher->capture_count || matcher->captures[index].length == MARTLET_LUA_CAPTURE_OPEN) {
    fail(matcher, "invalid capture index");
  }
  martlet_lua_capture capture = matcher->captures[index];
  if (capture.length == MARTLET_LUA_CAPTURE_POSITION || capture.length > matcher->end - place) return NULL;
  // In pieces, so that an early difference costs little.
  for (ptrdiff_t done = 0; done < capture.length; done += 64) {
    spend(matcher, 2 * STEP);
    size_t count = capture.length - done < 64 ? (size_t)(capture.length - done) : 64;
    if (memcmp(capture.start + done, place + done, count) != 0) return NULL;
  }
  return place + capture.length;
}

// Whether "%" and this byte are something other than an item.
static inline bool is_special_escape(char byte) { return byte == 'b' || byte == 'f' || (byte >= '0' && byte <= '9'); }

// "%b", "%f" or "%1" to "%9". Moves `*pattern` past it.
static const char *match_special_escape(martlet_lua_matcher *matcher, const char *place, const char **pattern) {
  char letter = (*pattern)[1];
  const char *rest = *pattern + 2;
  spend(matcher, STEP);
  if (letter == 'b') {
    place = match_balanced(matcher, place, rest);
    *pattern = rest + 2;
  } else if (letter == 'f') {
    if (*rest != '[') fail(matcher, "missing '[' after '%f' in pattern");
    *pattern = end_of_set(matcher, rest);
    place = match_frontier(matcher, place, rest, *pattern - 1);
  } else {
    place = match_capture_again(matcher, place, letter - '1');
    *pattern = rest;
  }
  return place;
}

static const char *match_items(martlet_lua_matcher *matcher, const char *place, const char *pattern) {
  for (;;) {
    spend(matcher, STEP);
    if (*pattern == 0) return place;
    if (*pattern == '(') return open_capture(matcher, place, pattern + 1);
    if (*pattern == ')') return close_capture(matcher, place, pattern + 1);
    if (*pattern == '$' && pattern[1] == 0) return place == matcher->end ? place : NULL;
    if (*pattern == '%' && is_special_escape(pattern[1])) {
      place = match_special_escape(matcher, place, &pattern);
      if (!place) return NULL;
      continue;
    }
    const char *item = pattern, *item_end = end_of_item(matcher, item);
    if (*item_end == '*') return match_longest(matcher, place, item, item_end);
    if (*item_end == '-') return match_shortest(matcher, place, item, item_end);
    bool is_accepted = accepts(matcher, item, item_end, place);
    if (*item_end == '?') {
      pattern = item_end + 1;
      const char *end = is_accepted ? attempt(matcher, place + 1, pattern) : NULL;
      if (end) return end;
      continue;
    }
    if (!is_accepted) return NULL;
    place++;
    if (*item_end == '+') return match_longest(matcher, place, item, item_end);
    pattern = item_end;
  }
}

void martlet_lua_begin_matching(martlet_lua_matcher *matcher, lua_State *L, int index) {
  size_t length;
  matcher->L = L;
  matcher->start = luaL_checklstring(L, index, &length);
  matcher->end = matcher->start + length;
  matcher->quarters = 0;
  matcher->depth = 0;
  matcher->capture_count = 0;
}

const char *martlet_lua_search(martlet_lua_matcher *matcher, const char **start, const char *pattern,
                               bool is_anchored) {
  for (const char *place = *start;; place++) {
    matcher->capture_count = 0;
    matcher->quarters += STEP / 2;
    const char *end = match_items(matcher, place, pattern);
    if (end) *start = place;
    if (end || is_anchored || place == matcher->end) {
      charge(matcher);
      return end;
    }
  }
}
