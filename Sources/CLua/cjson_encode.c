// `cjson.encode`: writes Lua values as JSON (RFC 8259). Metatables are ignored.
#include <math.h>

#include "cjson.h"
#include "conversions.h"

// Units of work for writing a value, for finding a table's next key, and for an escape in a string.
enum { VALUE_UNITS = 4, KEY_UNITS = 5, ESCAPE_UNITS = 1 };
// A long string is written and charged in pieces, so that the work limit can interrupt it.
enum { PIECE_BYTE_COUNT = 4096 };

typedef struct {
  lua_State *L;
  const martlet_lua_json_settings *settings;
  martlet_lua_buffer output;
  int depth;
} json_encoder;

static inline void write_byte(json_encoder *encoder, char byte) {
  martlet_lua_append(encoder->L, &encoder->output, &byte, 1);
}

static inline void write_text(json_encoder *encoder, const char *text) {
  martlet_lua_append(encoder->L, &encoder->output, text, strlen(text));
}

static void refuse(json_encoder *encoder, int index, const char *reason) {
  martlet_lua_release(encoder->L, &encoder->output);
  luaL_error(encoder->L, "Cannot serialise %s: %s", luaL_typename(encoder->L, index), reason);
}

// For each byte, the letter after the backslash; 0 if the byte is written as it is.
static const char escapes[256] = {
    'u', 'u', 'u', 'u', 'u', 'u', 'u', 'u', 'b', 't', 'n', 'u', 'f', 'r', 'u', 'u',
    'u', 'u', 'u', 'u', 'u', 'u', 'u', 'u', 'u', 'u', 'u', 'u', 'u', 'u', 'u', 'u',
    ['"'] = '"', ['/'] = '/', ['\\'] = '\\', [0x7F] = 'u',
};

static void write_escape(json_encoder *encoder, unsigned char byte) {
  static const char digits[] = "0123456789abcdef";
  char escape[] = {'\\', escapes[byte], '0', '0', digits[byte >> 4], digits[byte & 15]};
  if (escapes[byte] == 'u') {
    martlet_lua_append(encoder->L, &encoder->output, escape, 6);
  } else {
    martlet_lua_append(encoder->L, &encoder->output, escape, 2);
  }
}

static void write_piece(json_encoder *encoder, const unsigned char *bytes, size_t count) {
  int64_t units = (int64_t)count / 4 + 1;
  size_t written = 0;
  for (size_t i = 0; i < count; i++) {
    if (!escapes[bytes[i]]) continue;
    martlet_lua_append(encoder->L, &encoder->output, bytes + written, i - written);
    write_escape(encoder, bytes[i]);
    written = i + 1;
    units += ESCAPE_UNITS;
  }
  martlet_lua_append(encoder->L, &encoder->output, bytes + written, count - written);
  martlet_lua_charge(encoder->L, units);
}

static void write_string(json_encoder *encoder, int index) {
  size_t length;
  const unsigned char *bytes = (const unsigned char *)lua_tolstring(encoder->L, index, &length);
  write_byte(encoder, '"');
  for (size_t done = 0; done < length; done += PIECE_BYTE_COUNT) {
    write_piece(encoder, bytes + done, length - done < PIECE_BYTE_COUNT ? length - done : PIECE_BYTE_COUNT);
  }
  write_byte(encoder, '"');
}

// Not inlined, to keep its text out of the frames of the recursion.
__attribute__((noinline)) static void write_number(json_encoder *encoder, int index) {
  double number = lua_tonumber(encoder->L, index);
  int choice = encoder->settings->encode_invalid_numbers;
  if (isfinite(number)) {
    char text[32];
    int length = martlet_lua_write_number(encoder->L, number, encoder->settings->encode_number_precision, text);
    martlet_lua_append(encoder->L, &encoder->output, text, (size_t)length);
  } else if (choice == MARTLET_LUA_JSON_WRITE_NAME) {
    write_text(encoder, isnan(number) ? "nan" : number < 0 ? "-inf" : "inf");
  } else if (choice == MARTLET_LUA_JSON_WRITE_NULL) {
    write_text(encoder, "null");
  } else {
    refuse(encoder, index, "must not be NaN or Inf");
  }
}

// The length of the table on top of the stack if it is written as an array; 0 or less if it is written as an object.
static int array_length(json_encoder *encoder) {
  lua_State *L = encoder->L;
  int64_t count = 0;
  int highest = 0;
  lua_pushnil(L);
  while (lua_next(L, -2)) {
    martlet_lua_charge(L, KEY_UNITS);
    double key = lua_type(L, -2) == LUA_TNUMBER ? lua_tonumber(L, -2) : 0;
    bool is_position = key >= 0x1p53 || (key >= 1 && (double)martlet_lua_integer(key) == key);
    lua_pop(L, is_position ? 1 : 2);
    if (!is_position) return 0;
    // In Redis a key beyond 32 bits overflows, which makes the table an object unless a smaller key follows.
    if (key > highest) highest = key <= INT32_MAX ? (int)key : INT32_MIN;
    count++;
  }
  const martlet_lua_json_settings *settings = encoder->settings;
  if (settings->sparse_ratio == 0 || highest <= settings->sparse_safe) return highest;
  if (highest <= martlet_lua_lower_half(count * settings->sparse_ratio)) return highest;
  if (!settings->sparse_convert) refuse(encoder, -1, "excessively sparse array");
  return 0;
}

static void write_key(json_encoder *encoder) {
  int type = lua_type(encoder->L, -2);
  martlet_lua_charge(encoder->L, KEY_UNITS + VALUE_UNITS);
  if (type == LUA_TSTRING) {
    write_string(encoder, -2);
  } else if (type == LUA_TNUMBER) {
    write_byte(encoder, '"');
    write_number(encoder, -2);
    write_byte(encoder, '"');
  } else {
    refuse(encoder, -2, "table key must be a number or string");
  }
  write_byte(encoder, ':');
}

static void write_value(json_encoder *encoder);

static void write_table(json_encoder *encoder) {
  lua_State *L = encoder->L;
  martlet_lua_charge(L, KEY_UNITS);
  encoder->depth++;
  if (encoder->depth > encoder->settings->encode_max_depth || encoder->depth > MARTLET_LUA_JSON_DEPTH_LIMIT ||
      !lua_checkstack(L, 6)) {
    martlet_lua_release(L, &encoder->output);
    luaL_error(L, "Cannot serialise, excessive nesting (%d)", encoder->depth);
  }
  int length = array_length(encoder);
  write_byte(encoder, length > 0 ? '[' : '{');
  if (length > 0) {
    for (int i = 0; i < length; i++) {
      if (i > 0) write_byte(encoder, ',');
      lua_rawgeti(L, -1, i + 1);
      write_value(encoder);
      lua_pop(L, 1);
    }
  } else {
    lua_pushnil(L);
    for (bool is_first = true; lua_next(L, -2); is_first = false) {
      if (!is_first) write_byte(encoder, ',');
      write_key(encoder);
      write_value(encoder);
      lua_pop(L, 1);
    }
  }
  write_byte(encoder, length > 0 ? ']' : '}');
  encoder->depth--;
}

// Writes the value on top of the stack, and leaves it there.
static void write_value(json_encoder *encoder) {
  lua_State *L = encoder->L;
  martlet_lua_charge(L, VALUE_UNITS);
  int type = lua_type(L, -1);
  if (type == LUA_TSTRING) {
    write_string(encoder, -1);
  } else if (type == LUA_TNUMBER) {
    write_number(encoder, -1);
  } else if (type == LUA_TTABLE) {
    write_table(encoder);
  } else if (type == LUA_TBOOLEAN) {
    write_text(encoder, lua_toboolean(L, -1) ? "true" : "false");
  } else if (type == LUA_TNIL || (type == LUA_TLIGHTUSERDATA && !lua_touserdata(L, -1))) {
    write_text(encoder, "null");
  } else {
    refuse(encoder, -1, "type not supported");
  }
}

void martlet_lua_json_encode(lua_State *L, const martlet_lua_json_settings *settings) {
  json_encoder encoder = {.L = L, .settings = settings};
  write_value(&encoder);
  martlet_lua_push_buffer(L, &encoder.output);
}
