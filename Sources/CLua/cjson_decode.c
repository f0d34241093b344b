// `cjson.decode`: reads JSON (RFC 8259), and like Redis also the numbers that C's strtod accepts.
//
// The text ends with a zero byte. Nothing here looks at a byte before it has seen that the one before isn't zero.
#include <stdlib.h>

#include "cjson.h"

// Units of work for a token, for storing a value in a table, for an escape in a string, and for a call of strtod.
enum { TOKEN_UNITS = 2, STORE_UNITS = 4, ESCAPE_UNITS = 2, STRTOD_UNITS = 50 };
// Long runs of bytes are read and charged in pieces, so that the work limit can interrupt them.
enum { PIECE_BYTE_COUNT = 4096 };

typedef enum {
  OBJECT_BEGIN, OBJECT_END, ARRAY_BEGIN, ARRAY_END, COLON, COMMA, END,
  // These have a value, which is on the stack once the token is read.
  STRING, NUMBER, BOOLEAN, NULL_VALUE,
  // Bytes that are no token.
  BAD_TOKEN, BAD_NUMBER, BAD_ESCAPE, BAD_UNICODE_ESCAPE, UNFINISHED_STRING,
} json_token;

// As error messages name them.
static const char *const token_names[] = {
    "T_OBJ_BEGIN", "T_OBJ_END", "T_ARR_BEGIN", "T_ARR_END", "T_COLON", "T_COMMA", "T_END",
    "T_STRING", "T_NUMBER", "T_BOOLEAN", "T_NULL",
    "invalid token", "invalid number", "invalid escape code", "invalid unicode escape code", "unexpected end of string",
};

typedef struct {
  lua_State *L;
  const martlet_lua_json_settings *settings;
  const char *text;
  // The first byte that is not read yet.
  const char *next;
  // The token that was read last, and the place that an error about it names.
  json_token token;
  const char *place;
  // A string without its escapes, or a number for strtod.
  martlet_lua_buffer scratch;
  int depth;
} json_decoder;

static inline bool is_digit(char byte) { return byte >= '0' && byte <= '9'; }
static inline bool is_space(char byte) { return byte == ' ' || byte == '\n' || byte == '\t' || byte == '\r'; }
static inline char lowercase(char byte) { return byte >= 'A' && byte <= 'Z' ? (char)(byte + 32) : byte; }
static inline bool is_letter(char byte) { return lowercase(byte) >= 'a' && lowercase(byte) <= 'z'; }
static inline bool is_plain_in_string(char byte) { return byte != '"' && byte != '\\' && byte != 0; }

// All bytes that strtod may take, as in "-0x1.8p+3" and "nan(a_1)".
static inline bool is_in_number(char byte) {
  return is_digit(byte) || is_letter(byte) || byte == '.' || byte == '-' || byte == '+' || byte == '(' ||
         byte == ')' || byte == '_';
}

// The first byte from `start` on that fails the test.
static inline const char *skip(lua_State *L, const char *start, bool (*test)(char)) {
  for (;;) {
    int count = 0;
    while (count < PIECE_BYTE_COUNT && test(start[count])) count++;
    if (count >= 4) martlet_lua_charge(L, count / 4);
    start += count;
    if (count < PIECE_BYTE_COUNT) return start;
  }
}

// The value of four hexadecimal digits, or -1.
static int32_t read_hexadecimal(const char *digits) {
  int32_t value = 0;
  for (int i = 0; i < 4; i++) {
    char digit = lowercase(digits[i]);
    if (!is_digit(digit) && (digit < 'a' || digit > 'f')) return -1;
    value = value * 16 + (is_digit(digit) ? digit - '0' : digit - 'a' + 10);
  }
  return value;
}

// Reads "\uXXXX", or two of them that are a surrogate pair, and adds the character as UTF-8.
static bool read_unicode_escape(json_decoder *decoder) {
  martlet_lua_charge(decoder->L, 2 * ESCAPE_UNITS);
  int32_t code = read_hexadecimal(decoder->next + 2);
  if (code < 0 || (code >= 0xDC00 && code <= 0xDFFF)) return false;
  const char *end = decoder->next + 6;
  if (code >= 0xD800 && code <= 0xDBFF) {
    int32_t low = end[0] == '\\' && end[1] == 'u' ? read_hexadecimal(end + 2) : -1;
    if (low < 0xDC00 || low > 0xDFFF) return false;
    code = 0x10000 + (code - 0xD800) * 0x400 + (low - 0xDC00);
    end += 6;
  }
  static const unsigned char first_byte_marks[] = {0, 0xC0, 0xE0, 0xF0};
  unsigned char bytes[4];
  size_t last = (size_t)(code >= 0x80) + (code >= 0x800) + (code >= 0x10000);
  for (size_t i = last; i > 0; i--, code >>= 6) bytes[i] = (unsigned char)(0x80 | (code & 0x3F));
  bytes[0] = (unsigned char)(first_byte_marks[last] | code);
  martlet_lua_append(decoder->L, &decoder->scratch, bytes, last + 1);
  decoder->next = end;
  return true;
}

// Reads a backslash and one letter, and adds the byte that they stand for.
static bool read_short_escape(json_decoder *decoder) {
  static const char meanings[256] = {
      ['"'] = '"', ['\\'] = '\\', ['/'] = '/', ['b'] = '\b', ['f'] = '\f', ['n'] = '\n', ['r'] = '\r', ['t'] = '\t',
  };
  martlet_lua_charge(decoder->L, ESCAPE_UNITS);
  char byte = meanings[(unsigned char)decoder->next[1]];
  if (!byte) return false;
  martlet_lua_append(decoder->L, &decoder->scratch, &byte, 1);
  decoder->next += 2;
  return true;
}

static json_token read_string(json_decoder *decoder) {
  lua_State *L = decoder->L;
  const char *start = decoder->next + 1;
  decoder->scratch.count = 0;
  for (;;) {
    decoder->next = skip(L, start, is_plain_in_string);
    if (*decoder->next == 0) return UNFINISHED_STRING;
    if (*decoder->next == '"') break;
    martlet_lua_append(L, &decoder->scratch, start, (size_t)(decoder->next - start));
    if (decoder->next[1] == 'u') {
      if (!read_unicode_escape(decoder)) return BAD_UNICODE_ESCAPE;
    } else if (!read_short_escape(decoder)) {
      return BAD_ESCAPE;
    }
    start = decoder->next;
  }
  if (decoder->scratch.count == 0) {
    lua_pushlstring(L, start, (size_t)(decoder->next - start));
  } else {
    martlet_lua_append(L, &decoder->scratch, start, (size_t)(decoder->next - start));
    lua_pushlstring(L, decoder->scratch.start, decoder->scratch.count);
  }
  decoder->next++;
  return STRING;
}

// Reads a number of up to 15 digits without an exponent; false for others. The digits and the power of ten are both
// exact as doubles, so one division rounds as strtod does.
static bool read_short_number(json_decoder *decoder) {
  bool is_negative = *decoder->next == '-', has_point = false;
  const char *end = decoder->next + is_negative;
  int64_t digits = 0, divisor = 1;
  int count = 0;
  for (; count < 15; end++) {
    if (is_digit(*end)) {
      digits = digits * 10 + (*end - '0');
      if (has_point) divisor *= 10;
      count++;
    } else if (*end == '.' && !has_point) {
      has_point = true;
    } else {
      break;
    }
  }
  martlet_lua_charge(decoder->L, 1 + count / 3);
  if (count == 0 || is_in_number(*end)) return false;
  double number = (double)digits / (double)divisor;
  lua_pushnumber(decoder->L, is_negative ? -number : number);
  decoder->next = end;
  return true;
}

static json_token read_number(json_decoder *decoder) {
  if (read_short_number(decoder)) return NUMBER;
  lua_State *L = decoder->L;
  // strtod gets a copy, so that its work can't depend on the text after the number.
  size_t length = (size_t)(skip(L, decoder->next, is_in_number) - decoder->next);
  martlet_lua_charge(L, STRTOD_UNITS + 2 * (int64_t)length);
  decoder->scratch.count = 0;
  martlet_lua_append(L, &decoder->scratch, decoder->next, length);
  martlet_lua_append(L, &decoder->scratch, "", 1);
  char *end;
  double number = strtod(decoder->scratch.start, &end);
  if (end == decoder->scratch.start) return BAD_NUMBER;
  decoder->next += end - decoder->scratch.start;
  lua_pushnumber(L, number);
  return NUMBER;
}

static bool begins_in_any_case(const char *text, const char word[3]) {
  return lowercase(text[0]) == word[0] && lowercase(text[1]) == word[1] && lowercase(text[2]) == word[2];
}

// Whether a number begins here that only `decode_invalid_numbers` allows: "+1", "01", "0x1", "inf" or "nan".
static bool is_outside_standard(const char *text) {
  if (*text == '+') return true;
  if (*text == '-') text++;
  if (*text == '0') return is_digit(text[1]) || lowercase(text[1]) == 'x';
  return begins_in_any_case(text, "inf") || begins_in_any_case(text, "nan");
}

static inline bool read_word(json_decoder *decoder, const char *word) {
  size_t length = 0;
  for (; word[length]; length++) {
    if (decoder->next[length] != word[length]) return false;
  }
  decoder->next += length;
  return true;
}

static json_token read_number_or_word(json_decoder *decoder) {
  char first = *decoder->next;
  if (is_outside_standard(decoder->next)) {
    if (decoder->settings->decode_invalid_numbers) return read_number(decoder);
    return first == '-' || first == '0' ? BAD_NUMBER : BAD_TOKEN;
  }
  if (first == '-' || is_digit(first)) return read_number(decoder);
  if (read_word(decoder, "true") || read_word(decoder, "false")) {
    lua_pushboolean(decoder->L, first == 't');
    return BOOLEAN;
  }
  if (!read_word(decoder, "null")) return BAD_TOKEN;
  lua_pushlightuserdata(decoder->L, NULL);
  return NULL_VALUE;
}

// Not inlined, to keep its variables out of the frames of the recursion.
__attribute__((noinline)) static json_token read_token(json_decoder *decoder) {
  martlet_lua_charge(decoder->L, TOKEN_UNITS);
  decoder->place = decoder->next = skip(decoder->L, decoder->next, is_space);
  switch (*decoder->next) {
  case '{': decoder->token = OBJECT_BEGIN; break;
  case '}': decoder->token = OBJECT_END; break;
  case '[': decoder->token = ARRAY_BEGIN; break;
  case ']': decoder->token = ARRAY_END; break;
  case ':': decoder->token = COLON; break;
  case ',': decoder->token = COMMA; break;
  case 0: return decoder->token = END;
  case '"': return decoder->token = read_string(decoder);
  default: return decoder->token = read_number_or_word(decoder);
  }
  decoder->next++;
  return decoder->token;
}

// Raises the error for a token that is not what has to come here.
static void refuse(json_decoder *decoder, const char *expected) {
  const char *place = decoder->token >= BAD_TOKEN ? decoder->next : decoder->place;
  martlet_lua_release(decoder->L, &decoder->scratch);
  luaL_error(decoder->L, "Expected %s but found %s at character %d", expected, token_names[decoder->token],
             (int)(place - decoder->text) + 1);
}

static void begin_table(json_decoder *decoder) {
  decoder->depth++;
  if (decoder->depth > decoder->settings->decode_max_depth || decoder->depth > MARTLET_LUA_JSON_DEPTH_LIMIT ||
      !lua_checkstack(decoder->L, 6)) {
    martlet_lua_release(decoder->L, &decoder->scratch);
    luaL_error(decoder->L, "Found too many nested data structures (%d) at character %d", decoder->depth,
               (int)(decoder->next - decoder->text));
  }
  lua_newtable(decoder->L);
}

static void finish_value(json_decoder *decoder);

static void finish_object(json_decoder *decoder) {
  if (read_token(decoder) == OBJECT_END) return;
  for (;;) {
    if (decoder->token != STRING) refuse(decoder, "object key string");
    if (read_token(decoder) != COLON) refuse(decoder, "colon");
    read_token(decoder);
    finish_value(decoder);
    martlet_lua_charge(decoder->L, STORE_UNITS);
    lua_rawset(decoder->L, -3);
    if (read_token(decoder) == OBJECT_END) return;
    if (decoder->token != COMMA) refuse(decoder, "comma or object end");
    read_token(decoder);
  }
}

static void finish_array(json_decoder *decoder) {
  if (read_token(decoder) == ARRAY_END) return;
  for (int position = 1;; position++) {
    finish_value(decoder);
    martlet_lua_charge(decoder->L, STORE_UNITS);
    lua_rawseti(decoder->L, -2, position);
    if (read_token(decoder) == ARRAY_END) return;
    if (decoder->token != COMMA) refuse(decoder, "comma or array end");
    read_token(decoder);
  }
}

// Reads the rest of the value whose first token was just read. The value is then on top of the stack.
static void finish_value(json_decoder *decoder) {
  if (decoder->token >= STRING && decoder->token <= NULL_VALUE) return;
  if (decoder->token != OBJECT_BEGIN && decoder->token != ARRAY_BEGIN) refuse(decoder, "value");
  begin_table(decoder);
  if (decoder->token == OBJECT_BEGIN) {
    finish_object(decoder);
  } else {
    finish_array(decoder);
  }
  decoder->depth--;
}

void martlet_lua_json_decode(lua_State *L, const martlet_lua_json_settings *settings, const char *text) {
  json_decoder decoder = {.L = L, .settings = settings, .text = text, .next = text};
  read_token(&decoder);
  finish_value(&decoder);
  if (read_token(&decoder) != END) refuse(&decoder, "the end");
  martlet_lua_release(L, &decoder.scratch);
}
