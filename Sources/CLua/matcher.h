// An iterator over the matches of a Lua pattern (Lua 5.1 manual, section 5.4.1) in a string. It counts its work.
#ifndef CLUA_MATCHER_H
#define CLUA_MATCHER_H

#include "libraries.h"

typedef enum {
  // A byte test without a quantifier, and with "?", "*", "+" and "-".
  ONCE, OPTIONAL, GREEDY, GREEDY_PLUS, LAZY,
  LITERAL, BALANCED, FRONTIER, BACK_REFERENCE,
  SAVE_START, SAVE_END, SAVE_POSITION,
  ACCEPT, ACCEPT_AT_END, RAISE,
} Operation;

typedef struct {
  uint32_t count;
  // Bit n is set while group n + 1 lacks its ")".
  uint32_t open;
} PatternGroups;

typedef struct PatternStep {
  // The compiler's state after this step.
  const uint8_t *rest;
  PatternGroups groups;
  // NULL unless the following step is in the cache.
  struct PatternStep *next;
  // The bytes of a literal, the members of a set, the delimiters of "%b", or an error message.
  const uint8_t *text;
  uint32_t length;
  // A byte test is a set if it has a `set_size`, a class if it has `kinds`, and otherwise the byte at `text`.
  uint32_t set_size;
  uint16_t kinds;
  bool is_negated;
  uint8_t operation;
  uint8_t group;
  // Added to the price of reaching the step.
  uint8_t surcharge;
} PatternStep;

// In place of a group's length: it has no ")", or it is "()" and stands for a position.
enum { GROUP_UNFINISHED = -1, GROUP_POSITION = -2 };
enum { CACHED_STEP_COUNT = 32 };

typedef struct {
  const char *start;
  ptrdiff_t length;
} MatchGroup;

typedef struct {
  lua_State *L;
  // The subject. It is a string of Lua's, so the byte at `end` is a zero.
  const char *start, *end;
  // Where the next search starts; past `end` when there can be no more matches.
  const char *cursor;
  bool is_anchored;
  // Group 0 is the whole match. The captures follow.
  int capture_count;
  MatchGroup groups[1 + LUA_MAXCAPTURES];
  // Steps are compiled when a match first reaches them. Step 0 only holds the compiler's initial state.
  PatternStep *last_cached;
  PatternStep steps[CACHED_STEP_COUNT];
} Matcher;

// The pattern ends at its first zero byte. A leading "^" is an ordinary byte unless `allows_anchor` is set.
INLINE void begin_matching(Matcher *matcher, lua_State *L, const char *subject, size_t length, const char *pattern,
                           bool allows_anchor) {
  matcher->L = L;
  matcher->start = matcher->cursor = subject;
  matcher->end = subject + length;
  matcher->is_anchored = allows_anchor && *pattern == '^';
  matcher->last_cached = matcher->steps;
  matcher->steps[0].rest = (const uint8_t *)pattern + matcher->is_anchored;
  matcher->steps[0].groups = (PatternGroups){0};
  matcher->steps[0].next = NULL;
}

// Fills in the groups of the next match and moves the cursor past it. All work is charged when it returns or raises.
bool martlet_lua_next_match(Matcher *matcher);

#endif
