// Compiles Lua's patterns (Lua 5.1 manual, section 5.4.1) into steps for matcher.c, the only file that includes this.
//
// A pattern has no alternatives and no repeated groups, so every match passes all its steps in order. The compiler can
// therefore number and pair the captures and check the back references. A mistake becomes a step that raises an error,
// because Lua reports it only if a match gets that far.
#ifndef CLUA_PATTERN_STEPS_H
#define CLUA_PATTERN_STEPS_H

#include "matcher.h"

// Prices, in quarters of a unit: testing a byte takes much less than a unit.
enum { STEP_PRICE = 4, BYTE_PRICE = 2 };
// Bounds what is compiled in vain, and so unpaid, when the first byte of a literal differs.
enum { LITERAL_LIMIT = 16 };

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

// The operation of a byte test that is followed by this byte.
static const uint8_t operation_of_suffix[256] = {['?'] = OPTIONAL, ['*'] = GREEDY, ['+'] = GREEDY_PLUS, ['-'] = LAZY};
static const bool ends_literal[256] = {
    [0] = true,   ['('] = true, [')'] = true, ['$'] = true, ['%'] = true, ['['] = true,
    ['.'] = true, ['?'] = true, ['*'] = true, ['+'] = true, ['-'] = true,
};

// Each function below completes `step`, and returns the rest of the pattern.

INLINE const uint8_t *emit(PatternStep *step, Operation operation, const uint8_t *rest) {
  step->operation = operation;
  return rest;
}

INLINE const uint8_t *emit_error(PatternStep *step, const char *message) {
  step->text = (const uint8_t *)message;
  return emit(step, RAISE, NULL);
}

INLINE const uint8_t *emit_test(PatternStep *step, const uint8_t *suffix) {
  Operation operation = operation_of_suffix[*suffix];
  return emit(step, operation, suffix + (operation != ONCE));
}

INLINE const uint8_t *emit_literal(PatternStep *step, const uint8_t *text) {
  uint32_t length = 1;
  while (!ends_literal[text[length]] && length < LITERAL_LIMIT) length++;
  // A quantifier takes the last byte for itself.
  if (operation_of_suffix[text[length]] != ONCE) length--;
  step->text = text;
  step->length = length;
  return length > 0 ? emit(step, LITERAL, text + length) : emit_test(step, text + 1);
}

INLINE const uint8_t *emit_set(PatternStep *step, const uint8_t *text, bool is_frontier) {
  step->is_negated = text[1] == '^';
  const uint8_t *members = text + 1 + step->is_negated;
  uint32_t length = 0, escape_count = 0;
  for (; members[length] && (members[length] != ']' || length == 0); length++) {
    if (members[length] == '%' && members[length + 1]) length++, escape_count++;
  }
  step->set_size = length - escape_count + !members[length];
  if (!members[length]) return emit_error(step, "malformed pattern (missing ']')");
  step->text = members;
  step->length = length;
  return is_frontier ? emit(step, FRONTIER, members + length + 1) : emit_test(step, members + length + 1);
}

// `text` follows the "%".
INLINE const uint8_t *emit_escape(PatternStep *step, const uint8_t *text) {
  step->kinds = kinds_of_class[*text];
  if (step->kinds) return emit_test(step, text + 1);
  if (*text == 0) return emit_error(step, "malformed pattern (ends with '%')");
  if (*text != 'b' && *text != 'f' && kind_of_byte[*text] != DIGIT) return emit_literal(step, text);
  step->surcharge = STEP_PRICE;
  if (*text == 'f') {
    return text[1] == '[' ? emit_set(step, text + 1, true) : emit_error(step, "missing '[' after '%f' in pattern");
  }
  if (*text == 'b') {
    step->text = text + 1;
    return text[1] && text[2] ? emit(step, BALANCED, text + 3) : emit_error(step, "unbalanced pattern");
  }
  step->group = *text - '0';
  bool is_complete =
      step->group > 0 && step->group <= step->groups.count && !(step->groups.open >> (step->group - 1) & 1);
  return is_complete ? emit(step, BACK_REFERENCE, text + 1) : emit_error(step, "invalid capture index");
}

INLINE const uint8_t *emit_step(PatternStep *step, const uint8_t *text) {
  PatternGroups *groups = &step->groups;
  switch (*text) {
  case 0: return emit(step, ACCEPT, NULL);
  case '$': return text[1] ? emit_literal(step, text) : emit(step, ACCEPT_AT_END, NULL);
  case '%': return emit_escape(step, text + 1);
  case '[': return emit_set(step, text, false);
  case '.': step->kinds = UINT16_MAX; return emit_test(step, text + 1);
  case '(':
    if (groups->count == LUA_MAXCAPTURES) return emit_error(step, "too many captures");
    step->group = (uint8_t)++groups->count;
    if (text[1] == ')') return emit(step, SAVE_POSITION, text + 2);
    groups->open |= 1u << (step->group - 1);
    return emit(step, SAVE_START, text + 1);
  case ')':
    step->group = groups->open ? (uint8_t)(32 - __builtin_clz(groups->open)) : 0;
    step->surcharge = (uint8_t)(groups->count + 1 - step->group);
    if (!groups->open) return emit_error(step, "invalid pattern capture");
    groups->open ^= 1u << (step->group - 1);
    return emit(step, SAVE_END, text + 1);
  default: return emit_literal(step, text);
  }
}

// Compiles the step that follows `previous`. The two may be the same memory.
INLINE void compile_step(const PatternStep *previous, PatternStep *step) {
  const uint8_t *text = previous->rest;
  *step = (PatternStep){.groups = previous->groups};
  step->rest = emit_step(step, text);
}

#endif
