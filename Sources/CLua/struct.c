// The library `struct`: packs values into binary fields that a format describes.
//
// Sizes and the default byte order are those of x86-64, on every processor.
//
//   >  <      big or little endian from here on    !n        align fields to at most n bytes (8 if left out)
//   b B  h H  integers of 1 and 2 bytes            l L  T    integers of 8 bytes; capitals have no sign
//   in In     integers of n bytes (4)              f  d      float and double
//   cn        n bytes (1)                          c0        a whole string; unpacking takes the value before as length
//   s         a string that ends with a zero       x         a byte of padding
#include "conversions.h"

// Units of work for a letter of the format, with the value that it stands for.
enum { FIELD_UNITS = 4 };
enum { INTEGER_SIZE_LIMIT = 32 };

typedef struct {
  lua_State *L;
  // The rest of the format, which ends at a zero byte.
  const char *next;
  bool is_big_endian;
  size_t alignment;
} struct_format;

typedef struct {
  char letter;
  // 0 for settings, and for strings whose length the format doesn't give.
  size_t size;
  // Bytes before the field that align it.
  size_t padding;
} struct_field;

static bool is_digit(char byte) { return byte >= '0' && byte <= '9'; }

static struct_format begin_format(lua_State *L) {
  return (struct_format){.L = L, .next = luaL_checkstring(L, 1), .alignment = 1};
}

static size_t read_count(struct_format *format, size_t fallback) {
  if (!is_digit(*format->next)) return fallback;
  size_t count = 0;
  for (; is_digit(*format->next); format->next++) {
    martlet_lua_charge(format->L, 1);
    count = count * 10 + (size_t)(*format->next - '0');
    if (count > INT32_MAX) luaL_error(format->L, "integral size overflow");
  }
  return count;
}

static size_t read_size(struct_format *format, char letter) {
  switch (letter) {
  case 'b': case 'B': case 'x': return 1;
  case 'h': case 'H': return 2;
  case 'f': return 4;
  case 'l': case 'L': case 'T': case 'd': return 8;
  case 'c': return read_count(format, 1);
  case 'i': case 'I': {
    size_t size = read_count(format, 4);
    if (size > INTEGER_SIZE_LIMIT) {
      luaL_error(format->L, "integral size %d is larger than limit of %d", (int)size, INTEGER_SIZE_LIMIT);
    }
    martlet_lua_charge(format->L, (int64_t)size / 4);
    return size;
  }
  default: return 0;
  }
}

// Reads the next letter of the format. `offset` is where the field before it ends.
static struct_field read_field(struct_format *format, uint64_t offset) {
  martlet_lua_charge(format->L, FIELD_UNITS);
  struct_field field = {.letter = *format->next++};
  field.size = read_size(format, field.letter);
  if (field.size > 0 && field.letter != 'c') {
    size_t unit = field.size < format->alignment ? field.size : format->alignment;
    // With masks, since that is what Redis does also for sizes that are no power of 2.
    field.padding = (unit - (offset & (unit - 1))) & (unit - 1);
  }
  return field;
}

// For a letter that stands for no field.
static void apply_setting(struct_format *format, char letter) {
  if (letter == '>' || letter == '<') {
    format->is_big_endian = letter == '>';
  } else if (letter == '!') {
    size_t alignment = read_count(format, 8);
    if (alignment == 0 || (alignment & (alignment - 1))) {
      luaL_error(format->L, "alignment %d is not a power of 2", (int)alignment);
    }
    format->alignment = alignment;
  } else if (letter != ' ') {
    luaL_argerror(format->L, 1, lua_pushfstring(format->L, "invalid format option '%c'", letter));
  }
}

// As a cast to an unsigned integer does on x86-64.
static uint64_t bits_of_integer(double number) {
  if (number >= 0x1p63) return (uint64_t)martlet_lua_integer(number - 0x1p63) ^ (uint64_t)1 << 63;
  return (uint64_t)martlet_lua_integer(number);
}

// Bytes beyond the eighth are zeros, also for negative numbers.
static void write_bits(const struct_format *format, martlet_lua_buffer *output, uint64_t bits, size_t size) {
  unsigned char bytes[INTEGER_SIZE_LIMIT];
  for (size_t i = 0; i < size; i++, bits >>= 8) bytes[format->is_big_endian ? size - 1 - i : i] = (unsigned char)bits;
  martlet_lua_append(format->L, output, bytes, size);
}

static void pack_string(lua_State *L, martlet_lua_buffer *output, struct_field field, int argument) {
  size_t length;
  const char *bytes = luaL_checklstring(L, argument, &length);
  // Redis names the argument after the one that is wrong.
  luaL_argcheck(L, length >= field.size, argument + 1, "string too short");
  if (field.size > 0) length = field.size;
  martlet_lua_charge(L, (int64_t)length / 32);
  martlet_lua_append(L, output, bytes, length);
  if (field.letter == 's') martlet_lua_append(L, output, "", 1);
}

static int pack(lua_State *L) {
  struct_format format = begin_format(L);
  martlet_lua_buffer output = {0};
  int argument = 2;
  // In Redis, the error about a missing argument says "got nil".
  lua_pushnil(L);
  while (*format.next) {
    struct_field field = read_field(&format, output.count);
    write_bits(&format, &output, 0, field.padding);
    switch (field.letter) {
    case 'b': case 'B': case 'h': case 'H': case 'l': case 'L': case 'T': case 'i': case 'I':
      write_bits(&format, &output, bits_of_integer(luaL_checknumber(L, argument++)), field.size);
      break;
    case 'f': write_bits(&format, &output, martlet_lua_bits_of_float(luaL_checknumber(L, argument++)), 4); break;
    case 'd': write_bits(&format, &output, martlet_lua_bits_of_double(luaL_checknumber(L, argument++)), 8); break;
    case 'x': write_bits(&format, &output, 0, 1); break;
    case 'c': case 's': pack_string(L, &output, field, argument++); break;
    default: apply_setting(&format, field.letter);
    }
  }
  martlet_lua_push_buffer(L, &output);
  return 1;
}

// The lowest 8 bytes of a field.
static uint64_t read_bits(const struct_format *format, const char *bytes, size_t size) {
  uint64_t bits = 0;
  for (size_t i = 0; i < size; i++) bits = bits << 8 | (unsigned char)bytes[format->is_big_endian ? i : size - 1 - i];
  return bits;
}

static double read_number(const struct_format *format, const char *bytes, struct_field field) {
  uint64_t bits = read_bits(format, bytes, field.size);
  if (field.letter == 'f') return martlet_lua_float_of_bits((uint32_t)bits);
  if (field.letter == 'd') return martlet_lua_double_of_bits(bits);
  if (field.letter <= 'Z') return (double)bits;
  // For more than 8 bytes the place of the sign wraps around, as in Redis on x86-64.
  uint64_t sign_and_above = UINT64_MAX << ((field.size * 8 - 1) & 63);
  return (double)(int64_t)(bits & sign_and_above ? bits | sign_and_above : bits);
}

static void check_room(lua_State *L, size_t length, uint64_t offset, uint64_t size) {
  luaL_argcheck(L, size <= length && offset <= length - size, 2, "data string too short");
}

// Pops the length of a field "c0", which is the last value that was unpacked.
static uint64_t pop_length(lua_State *L, int argument_count) {
  if (lua_gettop(L) == argument_count || !lua_isnumber(L, -1)) luaL_error(L, "format 'c0' needs a previous size");
  uint64_t length = bits_of_integer(lua_tonumber(L, -1));
  lua_pop(L, 1);
  return length;
}

// Pushes the bytes before the first zero, and returns the size with that zero.
static size_t unpack_terminated(lua_State *L, const char *bytes, size_t length) {
  const char *zero = memchr(bytes, 0, length);
  size_t count = zero ? (size_t)(zero - bytes) : length;
  martlet_lua_charge(L, (int64_t)count / 32);
  if (!zero) luaL_error(L, "unfinished string in data");
  lua_pushlstring(L, bytes, count);
  return count + 1;
}

// Returns the values, and then the position after them.
static int unpack(lua_State *L) {
  struct_format format = begin_format(L);
  size_t length;
  const char *bytes = luaL_checklstring(L, 2, &length);
  // A negative position counts as a huge one, which no field has room at.
  uint64_t offset = (uint64_t)martlet_lua_optional_integer(L, 3, 1);
  luaL_argcheck(L, offset > 0, 3, "offset must be 1 or greater");
  offset--;
  int argument_count = lua_gettop(L);
  while (*format.next) {
    struct_field field = read_field(&format, offset);
    offset += field.padding;
    check_room(L, length, offset, field.size);
    luaL_checkstack(L, 2, "too many results");
    switch (field.letter) {
    case 'b': case 'B': case 'h': case 'H': case 'l': case 'L': case 'T': case 'i': case 'I': case 'f': case 'd':
      lua_pushnumber(L, read_number(&format, bytes + offset, field));
      break;
    case 'c':
      if (field.size == 0) field.size = pop_length(L, argument_count);
      check_room(L, length, offset, field.size);
      lua_pushlstring(L, bytes + offset, field.size);
      break;
    case 's': field.size = unpack_terminated(L, bytes + offset, length - offset); break;
    case 'x': break;
    default: apply_setting(&format, field.letter);
    }
    offset += field.size;
  }
  lua_pushnumber(L, (double)(int64_t)(offset + 1));
  return lua_gettop(L) - argument_count;
}

static int size(lua_State *L) {
  struct_format format = begin_format(L);
  uint64_t offset = 0;
  while (*format.next) {
    struct_field field = read_field(&format, offset);
    char letter = field.letter;
    luaL_argcheck(L, letter != 's', 1, "option 's' has no fixed size");
    luaL_argcheck(L, letter != 'c' || field.size > 0, 1, "option 'c0' has no fixed size");
    // As in Redis, unknown letters and digits are no error here.
    bool is_letter = (letter >= 'a' && letter <= 'z') || (letter >= 'A' && letter <= 'Z');
    if (!is_letter && !is_digit(letter)) apply_setting(&format, letter);
    offset += field.padding + field.size;
  }
  lua_pushnumber(L, (double)offset);
  return 1;
}

const luaL_Reg martlet_lua_struct[] = {{"pack", pack}, {"unpack", unpack}, {"size", size}, {NULL, NULL}};
