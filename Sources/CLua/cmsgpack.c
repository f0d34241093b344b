// The library `cmsgpack`: MessagePack (msgpack.org), like Redis without the types `bin` and `ext`.
#include "conversions.h"

// Units of work for packing or unpacking a value, for finding a table's next key, and for storing a value in a table.
enum { VALUE_UNITS = 3, KEY_UNITS = 5, STORE_UNITS = 4 };
// Tables that are nested deeper are packed as nil, which also ends cycles.
enum { PACK_DEPTH_LIMIT = 16 };
// Keeps the recursion of unpacking within 512 KiB of C stack.
enum { UNPACK_DEPTH_LIMIT = 2000 };

// The first byte of a value. The FIX types hold a count or the value in their lower bits.
enum {
  FIX_MAP = 0x80, FIX_ARRAY = 0x90, FIX_STRING = 0xA0,
  NIL = 0xC0, BOOLEAN_FALSE = 0xC2, BOOLEAN_TRUE = 0xC3,
  FLOAT_32 = 0xCA, FLOAT_64,
  UNSIGNED_8, UNSIGNED_16, UNSIGNED_32, UNSIGNED_64,
  SIGNED_8, SIGNED_16, SIGNED_32, SIGNED_64,
  STRING_8 = 0xD9, STRING_16, STRING_32,
  ARRAY_16, ARRAY_32,
  MAP_16, MAP_32,
  FIX_NEGATIVE,
};

// Writes a type and then the lowest `width` bytes of `bits`, the highest of them first.
static void write_head(lua_State *L, martlet_lua_buffer *output, int type, uint64_t bits, int width) {
  unsigned char bytes[9] = {(unsigned char)type};
  for (int i = width; i > 0; i--, bits >>= 8) bytes[i] = (unsigned char)bits;
  martlet_lua_append(L, output, bytes, (size_t)width + 1);
}

static void pack_integer(lua_State *L, martlet_lua_buffer *output, int64_t integer) {
  if (integer >= -32 && integer <= 127) {
    write_head(L, output, (unsigned char)integer, 0, 0);
  } else if (integer > 0) {
    int step = (integer > UINT8_MAX) + (integer > UINT16_MAX) + (integer > UINT32_MAX);
    write_head(L, output, UNSIGNED_8 + step, (uint64_t)integer, 1 << step);
  } else {
    int step = (integer < INT8_MIN) + (integer < INT16_MIN) + (integer < INT32_MIN);
    write_head(L, output, SIGNED_8 + step, (uint64_t)integer, 1 << step);
  }
}

static void pack_number(lua_State *L, martlet_lua_buffer *output, double number) {
  int64_t integer = martlet_lua_integer(number);
  if ((double)integer == number) {
    pack_integer(L, output, integer);
  } else if ((float)number == number) {
    write_head(L, output, FLOAT_32, martlet_lua_bits_of_float(number), 4);
  } else {
    write_head(L, output, FLOAT_64, martlet_lua_bits_of_double(number), 8);
  }
}

static void pack_string(lua_State *L, martlet_lua_buffer *output) {
  size_t length;
  const char *bytes = lua_tolstring(L, -1, &length);
  martlet_lua_charge(L, 1 + (int64_t)length / 32);
  if (length < 32) {
    write_head(L, output, FIX_STRING + (int)length, 0, 0);
  } else {
    int step = (length > UINT8_MAX) + (length > UINT16_MAX);
    write_head(L, output, STRING_8 + step, length, 1 << step);
  }
  martlet_lua_append(L, output, bytes, length);
}

// Counts the keys of the table on top of the stack. It is an array if they are exactly 1 to that count.
static int count_keys(lua_State *L, bool *is_array) {
  int count = 0;
  int64_t highest = 0;
  *is_array = true;
  lua_pushnil(L);
  for (; lua_next(L, -2); count++) {
    martlet_lua_charge(L, KEY_UNITS);
    lua_pop(L, 1);
    double key = lua_type(L, -1) == LUA_TNUMBER ? lua_tonumber(L, -1) : 0;
    int64_t position = martlet_lua_integer(key);
    if (position < 1 || (double)position != key) *is_array = false;
    if (position > highest) highest = position;
  }
  if (highest != count) *is_array = false;
  return count;
}

static void pack_value(lua_State *L, martlet_lua_buffer *output, int depth);

static void pack_table(lua_State *L, martlet_lua_buffer *output, int depth) {
  martlet_lua_charge(L, KEY_UNITS);
  luaL_checkstack(L, 4, "in function table_is_an_array");
  bool is_array;
  int count = count_keys(L, &is_array);
  if (count < 16) {
    write_head(L, output, (is_array ? FIX_ARRAY : FIX_MAP) + count, 0, 0);
  } else {
    int step = count > UINT16_MAX;
    write_head(L, output, (is_array ? ARRAY_16 : MAP_16) + step, (uint64_t)count, 2 << step);
  }
  if (is_array) {
    for (int position = 1; position <= count; position++) {
      lua_rawgeti(L, -1, position);
      pack_value(L, output, depth + 1);
    }
    return;
  }
  lua_pushnil(L);
  while (lua_next(L, -2)) {
    martlet_lua_charge(L, KEY_UNITS);
    lua_pushvalue(L, -2);
    pack_value(L, output, depth + 1);
    pack_value(L, output, depth + 1);
  }
}

// Packs the value on top of the stack, and pops it. What MessagePack has no type for becomes nil.
static void pack_value(lua_State *L, martlet_lua_buffer *output, int depth) {
  martlet_lua_charge(L, VALUE_UNITS);
  int type = lua_type(L, -1);
  if (type == LUA_TSTRING) {
    pack_string(L, output);
  } else if (type == LUA_TNUMBER) {
    pack_number(L, output, lua_tonumber(L, -1));
  } else if (type == LUA_TBOOLEAN) {
    write_head(L, output, lua_toboolean(L, -1) ? BOOLEAN_TRUE : BOOLEAN_FALSE, 0, 0);
  } else if (type == LUA_TTABLE && depth < PACK_DEPTH_LIMIT) {
    pack_table(L, output, depth);
  } else {
    write_head(L, output, NIL, 0, 0);
  }
  lua_pop(L, 1);
}

static int pack(lua_State *L) {
  int count = lua_gettop(L);
  if (count == 0) luaL_argerror(L, 0, "MessagePack pack needs input.");
  // Redis needs room for as many values again, and so takes 4000 arguments at most.
  if (count > LUAI_MAXCSTACK / 2) luaL_argerror(L, 0, "Too many arguments for MessagePack pack.");
  martlet_lua_buffer output = {0};
  for (int argument = 1; argument <= count; argument++) {
    lua_pushvalue(L, argument);
    pack_value(L, &output, 0);
  }
  martlet_lua_push_buffer(L, &output);
  return 1;
}

typedef struct {
  lua_State *L;
  const unsigned char *next;
  size_t remaining;
  int depth;
} msgpack_reader;

static inline const unsigned char *take(msgpack_reader *reader, size_t count) {
  if (count > reader->remaining) luaL_error(reader->L, "Missing bytes in input.");
  reader->next += count;
  reader->remaining -= count;
  return reader->next - count;
}

static inline uint64_t read_unsigned(msgpack_reader *reader, int width) {
  const unsigned char *bytes = take(reader, (size_t)width);
  uint64_t bits = 0;
  for (int i = 0; i < width; i++) bits = bits << 8 | bytes[i];
  return bits;
}

static int64_t read_signed(msgpack_reader *reader, int width) {
  uint64_t sign = (uint64_t)1 << (8 * width - 1);
  return (int64_t)((read_unsigned(reader, width) ^ sign) - sign);
}

static void unpack_string(msgpack_reader *reader, size_t length) {
  lua_pushlstring(reader->L, (const char *)take(reader, length), length);
}

// Pushes a value that is no table. Not inlined, to keep its variables out of the frames of the recursion.
__attribute__((noinline)) static void unpack_scalar(msgpack_reader *reader, int type) {
  lua_State *L = reader->L;
  if (type < FIX_MAP || type >= FIX_NEGATIVE) {
    lua_pushnumber(L, type < FIX_MAP ? type : type - 256);
  } else if (type >= FIX_STRING && type < NIL) {
    unpack_string(reader, (size_t)(type - FIX_STRING));
  } else if (type >= STRING_8 && type <= STRING_32) {
    unpack_string(reader, read_unsigned(reader, 1 << (type - STRING_8)));
  } else if (type >= UNSIGNED_8 && type <= UNSIGNED_64) {
    // As in Redis, numbers from 2^63 on come out negative.
    lua_pushnumber(L, (double)(int64_t)read_unsigned(reader, 1 << (type - UNSIGNED_8)));
  } else if (type >= SIGNED_8 && type <= SIGNED_64) {
    lua_pushnumber(L, (double)read_signed(reader, 1 << (type - SIGNED_8)));
  } else if (type == FLOAT_32) {
    lua_pushnumber(L, martlet_lua_float_of_bits((uint32_t)read_unsigned(reader, 4)));
  } else if (type == FLOAT_64) {
    lua_pushnumber(L, martlet_lua_double_of_bits(read_unsigned(reader, 8)));
  } else if (type == BOOLEAN_FALSE || type == BOOLEAN_TRUE) {
    lua_pushboolean(L, type == BOOLEAN_TRUE);
  } else if (type == NIL) {
    lua_pushnil(L);
  } else {
    luaL_error(L, "Bad data format in input.");
  }
}

static void unpack_value(msgpack_reader *reader);

// The table grows as its elements are read, since `count` may be a lie.
static void unpack_table(msgpack_reader *reader, uint64_t count, bool is_array) {
  lua_State *L = reader->L;
  // The text is that of Redis for arrays that are nested too deeply.
  if (++reader->depth > UNPACK_DEPTH_LIMIT) luaL_error(L, "stack overflow (in function mp_decode_to_lua_array)");
  lua_newtable(L);
  for (uint64_t i = 0; i < count; i++) {
    martlet_lua_charge(L, STORE_UNITS);
    unpack_value(reader);
    if (is_array) {
      lua_rawseti(L, -2, (int)(i + 1));
    } else {
      unpack_value(reader);
      lua_rawset(L, -3);
    }
  }
  reader->depth--;
}

static void unpack_value(msgpack_reader *reader) {
  martlet_lua_charge(reader->L, VALUE_UNITS);
  int type = *take(reader, 1);
  luaL_checkstack(reader->L, 1, "too many return values at once; use unpack_one or unpack_limit instead.");
  if (type >= FIX_MAP && type < FIX_STRING) {
    unpack_table(reader, type & 15, type >= FIX_ARRAY);
  } else if (type >= ARRAY_16 && type <= MAP_32) {
    unpack_table(reader, read_unsigned(reader, type == ARRAY_16 || type == MAP_16 ? 2 : 4), type <= ARRAY_32);
  } else {
    unpack_scalar(reader, type);
  }
}

// Returns the offset after the last value, or -1 at the end of the input, and then up to `limit` values. With limit
// and offset 0 it returns all values and no offset.
static int unpack_values(lua_State *L, int64_t limit, int64_t offset) {
  size_t length;
  const unsigned char *bytes = (const unsigned char *)luaL_checklstring(L, 1, &length);
  int printed_offset = martlet_lua_lower_half(offset);
  if (limit < 0 || offset < 0) {
    // Redis prints the length in place of the limit.
    luaL_error(L, "Invalid request to unpack with offset of %d and limit of %d.", printed_offset, (int)length);
  }
  if ((size_t)offset > length) {
    luaL_error(L, "Start offset %d greater than input length %d.", printed_offset, (int)length);
  }
  lua_settop(L, 1);
  bool wants_all = limit == 0 && offset == 0;
  msgpack_reader reader = {.L = L, .next = bytes + offset, .remaining = length - (size_t)offset};
  int count = 0;
  for (; reader.remaining > 0 && (wants_all || count < limit); count++) unpack_value(&reader);
  if (wants_all) return count;
  luaL_checkstack(L, 1, "in function mp_unpack_full");
  lua_pushinteger(L, reader.remaining > 0 ? reader.next - bytes : -1);
  lua_replace(L, 1);
  return count + 1;
}

static int unpack(lua_State *L) { return unpack_values(L, 0, 0); }

static int unpack_one(lua_State *L) { return unpack_values(L, 1, martlet_lua_optional_integer(L, 2, 0)); }

static int unpack_limit(lua_State *L) {
  int64_t limit = martlet_lua_integer(luaL_checknumber(L, 2));
  return unpack_values(L, limit, martlet_lua_optional_integer(L, 3, 0));
}

const luaL_Reg martlet_lua_cmsgpack[] = {
    {"pack", pack}, {"unpack", unpack}, {"unpack_one", unpack_one}, {"unpack_limit", unpack_limit}, {NULL, NULL},
};
