// Runs compiled patterns: one loop over the steps, with an explicit stack of the quantifiers that have another length
// to try. Captures need no undoing, since a match that resumes at a quantifier passes all later steps again.
//
// The prices, the points at which they are rounded, and the complexity limit are part of the log format.
#include "pattern_steps.h"

// The most quantifiers and parentheses that a match may pass. A "?" counts only if it consumes a byte.
enum { COMPLEXITY_LIMIT = 200 };
enum { BATCH_PRICE = 1024, COMPARED_BYTE_COUNT = 64 };

// One search. All functions that take it are inlined, so that it stays in registers.
typedef struct {
  Matcher *matcher;
  const char *place;
  // Quarters of a unit that are not charged yet.
  int64_t debt;
  int complexity;
} Search;

// A quantifier that has consumed the bytes from `start` to `end`.
typedef struct {
  PatternStep *step;
  const char *start, *end;
  int complexity;
  // A step that doesn't fit into the cache is compiled into the first unused choice. It survives if it pushes that one.
  PatternStep uncached;
} Choice;

// ---- Work

INLINE void settle(Search *search) {
  martlet_lua_charge(search->matcher->L, (search->debt + 3) >> 2);
  search->debt = 0;
}

INLINE void pay(Search *search, int64_t price) {
  search->debt += price;
  if (__builtin_expect(search->debt >= BATCH_PRICE, false)) settle(search);
}

// The same as `count` payments.
INLINE void pay_each(Search *search, int64_t count, int64_t price) {
  while (__builtin_expect(search->debt + count * price >= BATCH_PRICE, false)) {
    int64_t part = (BATCH_PRICE - search->debt + price - 1) / price;
    pay(search, part * price);
    count -= part;
  }
  search->debt += count * price;
}

INLINE void pay_for_set(Search *search, const PatternStep *step) {
  if (step->set_size) pay_each(search, step->set_size, BYTE_PRICE);
}

INLINE _Noreturn void raise_error(Search *search, const char *message) {
  settle(search);
  luaL_error(search->matcher->L, "%s", message);
  __builtin_unreachable();
}

INLINE void add_complexity(Search *search) {
  if (++search->complexity > COMPLEXITY_LIMIT) raise_error(search, "pattern too complex");
  search->debt += STEP_PRICE;
}

// ---- Consume bytes

// The price is the offset of the first member that has the byte, so a bitmap can't replace the text.
INLINE bool set_has(Search *search, const PatternStep *set, uint8_t byte) {
  const uint8_t *member = set->text, *end = member + set->length;
  bool is_found;
  do {
    if (*member == '%') {
      uint16_t kinds = kinds_of_class[member[1]];
      is_found = kinds ? kinds & kind_of_byte[byte] : member[1] == byte;
      member += 2;
    } else if (member[1] == '-' && end - member > 2) {
      is_found = member[0] <= byte && byte <= member[2];
      member += 3;
    } else {
      is_found = *member++ == byte;
    }
  } while (!is_found && member < end);
  pay(search, BYTE_PRICE * (1 + set->is_negated + (member - set->text)));
  return is_found != set->is_negated;
}

INLINE bool take_byte(Search *search, const PatternStep *test) {
  if (search->place == search->matcher->end) return false;
  uint8_t byte = (uint8_t)*search->place;
  if (test->kinds ? !(test->kinds & kind_of_byte[byte])
                  : test->set_size ? !set_has(search, test, byte) : *test->text != byte) {
    return false;
  }
  search->place++;
  return true;
}

INLINE void take_run(Search *search, const PatternStep *test) {
  const char *end = search->matcher->end;
  uint16_t kinds = test->kinds;
  if (kinds == UINT16_MAX) {
    pay_each(search, end - search->place, BYTE_PRICE);
    search->place = end;
  } else if (kinds) {
    for (; search->place != end && kinds & kind_of_byte[(uint8_t)*search->place]; search->place++) {
      pay(search, BYTE_PRICE);
    }
  } else {
    while (take_byte(search, test)) pay(search, BYTE_PRICE);
  }
}

// A literal contains no zero, so the comparison stops at the subject's end. Each byte is priced as a step.
INLINE bool take_literal(Search *search, const PatternStep *literal) {
  for (const uint8_t *text = literal->text; *text == (uint8_t)*search->place++; pay(search, STEP_PRICE)) {
    if (++text == literal->text + literal->length) return true;
  }
  return false;
}

INLINE bool take_balanced(Search *search, char opener, char closer) {
  if (*search->place++ != opener) return false;
  for (int64_t level = 1; level > 0; search->place++) {
    if (search->place == search->matcher->end) return false;
    pay(search, BYTE_PRICE);
    level += *search->place == closer ? -1 : *search->place == opener;
  }
  return true;
}

// Compares in pieces, so that an early difference costs little.
INLINE bool take_copy(Search *search, MatchGroup group) {
  if (group.length == GROUP_POSITION || group.length > search->matcher->end - search->place) return false;
  while (group.length > 0) {
    ptrdiff_t count = group.length < COMPARED_BYTE_COUNT ? group.length : COMPARED_BYTE_COUNT;
    pay(search, 2 * STEP_PRICE);
    if (memcmp(group.start, search->place, (size_t)count) != 0) return false;
    search->place += count;
    group = (MatchGroup){group.start + count, group.length - count};
  }
  return true;
}

// ---- The machine

typedef enum { PASSED, FAILED, MATCHED } Outcome;

INLINE void push_choice(const Search *search, Choice **top, PatternStep *step, const char *start) {
  Choice *choice = (*top)++;
  choice->step = step;
  choice->start = start;
  choice->end = search->place;
  choice->complexity = search->complexity;
}

INLINE Outcome execute(Search *search, PatternStep *step, Choice **top) {
  Matcher *matcher = search->matcher;
  const char *start = search->place;
  pay(search, STEP_PRICE);
  switch ((Operation)step->operation) {
  case LITERAL: return take_literal(search, step) ? PASSED : FAILED;
  case ONCE:
    if (step->kinds) return take_byte(search, step) ? PASSED : FAILED;
    pay_for_set(search, step);
    return take_byte(search, step) ? PASSED : FAILED;
  case OPTIONAL:
    pay_for_set(search, step);
    if (!take_byte(search, step)) return PASSED;
    push_choice(search, top, step, start);
    break;
  case GREEDY:
  case GREEDY_PLUS:
    pay_for_set(search, step);
    if (step->operation == GREEDY_PLUS && !take_byte(search, step)) return FAILED;
    start = search->place;
    take_run(search, step);
    if (search->place != start) push_choice(search, top, step, start);
    break;
  case LAZY:
    pay_for_set(search, step);
    push_choice(search, top, step, start);
    break;
  case SAVE_START: matcher->groups[step->group] = (MatchGroup){start, GROUP_UNFINISHED}; break;
  case SAVE_POSITION: matcher->groups[step->group] = (MatchGroup){start, GROUP_POSITION}; break;
  case SAVE_END:
    pay(search, step->surcharge);
    matcher->groups[step->group].length = start - matcher->groups[step->group].start;
    break;
  case BALANCED:
    pay(search, step->surcharge);
    return take_balanced(search, (char)step->text[0], (char)step->text[1]) ? PASSED : FAILED;
  case BACK_REFERENCE:
    pay(search, step->surcharge);
    return take_copy(search, matcher->groups[step->group]) ? PASSED : FAILED;
  case FRONTIER:
    pay(search, step->surcharge);
    pay_for_set(search, step);
    // The subject counts as having a zero before and after it.
    if (set_has(search, step, start == matcher->start ? 0 : (uint8_t)start[-1])) return FAILED;
    return set_has(search, step, (uint8_t)*start) ? PASSED : FAILED;
  case ACCEPT: return MATCHED;
  case ACCEPT_AT_END: return start == matcher->end ? MATCHED : FAILED;
  case RAISE:
    pay(search, step->surcharge);
    pay_for_set(search, step);
    raise_error(search, (const char *)step->text);
  default: __builtin_unreachable();
  }
  add_complexity(search);
  return PASSED;
}

// Gives the latest quantifier that has another length that length, and returns it; or NULL.
INLINE PatternStep *backtrack(Search *search, const Choice *bottom, Choice **top) {
  for (; *top != bottom; --*top) {
    Choice *choice = *top - 1;
    search->place = choice->end;
    if (choice->step->operation == LAZY) {
      if (!take_byte(search, choice->step)) continue;
    } else if (--search->place == choice->start) {
      *top = choice;
    }
    choice->end = search->place;
    search->complexity = choice->complexity;
    if (choice->step->operation != OPTIONAL) add_complexity(search);
    return choice->step;
  }
  return NULL;
}

INLINE PatternStep *step_after(Matcher *matcher, PatternStep *step, Choice *unused) {
  if (step->next) return step->next;
  PatternStep *next = &unused->uncached;
  if (matcher->last_cached != &matcher->steps[CACHED_STEP_COUNT - 1]) next = step->next = ++matcher->last_cached;
  compile_step(step, next);
  return next;
}

bool martlet_lua_next_match(Matcher *matcher) {
  if (matcher->cursor > matcher->end) return false;
  Choice choices[COMPLEXITY_LIMIT + 1], *top = choices;
  Search search = {.matcher = matcher, .place = matcher->cursor, .debt = BYTE_PRICE};
  PatternStep *step = matcher->steps;
  for (;;) {
    step = step_after(matcher, step, top);
    Outcome outcome = execute(&search, step, &top);
    if (outcome == MATCHED) break;
    if (outcome == PASSED || (step = backtrack(&search, choices, &top))) continue;
    if (matcher->is_anchored || matcher->cursor == matcher->end) {
      settle(&search);
      return false;
    }
    search = (Search){.matcher = matcher, .place = ++matcher->cursor, .debt = search.debt + BYTE_PRICE};
    step = matcher->steps;
  }
  matcher->capture_count = (int)step->groups.count;
  matcher->groups[0] = (MatchGroup){matcher->cursor, search.place - matcher->cursor};
  // After an empty match the cursor skips a byte, or the same match would be found again.
  matcher->cursor = matcher->is_anchored ? matcher->end + 1 : search.place + (search.place == matcher->cursor);
  settle(&search);
  return true;
}
