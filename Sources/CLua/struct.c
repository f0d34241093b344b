// The library `struct`: packs values into binary fields that a format describes.
//
// Sizes and the default byte order are those of x86-64, on every processor.
//
//   >  <      big or little endian from here on    !n        align fields to at most n bytes (8 if left out)
//   b B  h H  integers of 1 and 2 bytes            l L  T    integers of 8 bytes; capitals have no sign
//   in In     integers of n bytes (4)              f  d      float and double
//   cn        n bytes (1)                          c0        a whole string; unpacking takes the value before as length
//   s         a string that ends with a zero       x         a byte of padding
//
// The format language is the table `codecs`, and `run` is its only interpreter. `pack`, `unpack` and `size` are three
// columns of that table. The prices and the order of errors are part of the log format.
#include "conversions.h"
#include "engine.h"

_Static_assert(__BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__, "words are copied as little endian");

// Units of work for a letter of the format, with the value that it stands for.
enum { FIELD_UNITS = 4 };
enum { WORD_WIDTH = 8, WIDTH_LIMIT = 32 };

typedef enum { PACK, UNPACK, MEASURE, DIRECTION_COUNT } Direction;

typedef struct {
  lua_State *L;
  // The unread part of the format, which ends at a zero byte.
  const char *format;
  bool is_big_endian;
  size_t alignment;
  // The current field. A codec whose width depends on the value sets `width` itself.
  uint64_t offset, width;
  // The stack index of the last argument that has been consumed.
  int argument;
  // The output of `pack`, or the input of `unpack`.
  martlet_lua_buffer bytes;
} Record;

// Replaces `*number` if the format continues with digits.
INLINE void take_suffix(Record *record, uint64_t *number) {
  for (uint64_t value = 0, digit; (digit = (uint64_t)(*record->format - '0')) < 10; record->format++) {
    spend(engine_of(record->L), 1);
    *number = value = 10 * value + digit;
    if (value > INT32_MAX) luaL_error(record->L, "integral size overflow");
  }
}

INLINE void require_field(const Record *record) {
  uint64_t end;
  bool overflows = __builtin_add_overflow(record->offset, record->width, &end);
  luaL_argcheck(record->L, !overflows && end <= record->bytes.count, 2, "data string too short");
}

// ---- Numbers: a field is a window onto a word of 64 bits that has zeros on both sides

static void put_word(Record *record, uint64_t word) {
  char padded[2 * WIDTH_LIMIT - WORD_WIDTH] = {0}, *middle = padded + WIDTH_LIMIT - WORD_WIDTH;
  if (record->is_big_endian) word = __builtin_bswap64(word);
  memcpy(middle, &word, WORD_WIDTH);
  const char *window = record->is_big_endian ? middle + WORD_WIDTH - record->width : middle;
  martlet_lua_append(record->L, &record->bytes, window, record->width);
}

// Loads the eight bytes that end with the significant ones. They may begin in the header of the input string.
INLINE uint64_t get_word(const Record *record) {
  if (record->width == 0) return 0;
  uint64_t word, count = record->width < WORD_WIDTH ? record->width : WORD_WIDTH, excess = 8 * (WORD_WIDTH - count);
  const char *end = record->bytes.start + record->offset + (record->is_big_endian ? record->width : count);
  memcpy(&word, end - WORD_WIDTH, WORD_WIDTH);
  return (record->is_big_endian ? __builtin_bswap64(word) << excess : word) >> excess;
}

// As a cast to an unsigned integer does on x86-64.
static uint64_t word_of(double number) {
  if (number >= 0x1p63) return (uint64_t)martlet_lua_integer(number - 0x1p63) ^ (uint64_t)1 << 63;
  return (uint64_t)martlet_lua_integer(number);
}

static double take_number(Record *record) { return luaL_checknumber(record->L, ++record->argument); }
static void put_integer(Record *record) { put_word(record, word_of(take_number(record))); }
static void put_float(Record *record) { put_word(record, martlet_lua_bits_of_float(take_number(record))); }
static void put_double(Record *record) { put_word(record, martlet_lua_bits_of_double(take_number(record))); }
static void put_zero(Record *record) { martlet_lua_append(record->L, &record->bytes, "", 1); }

static void yield(Record *record, double number) { lua_pushnumber(record->L, number); }
static void get_unsigned(Record *record) { yield(record, (double)get_word(record)); }
static void get_float(Record *record) { yield(record, martlet_lua_float_of_bits((uint32_t)get_word(record))); }
static void get_double(Record *record) { yield(record, martlet_lua_double_of_bits(get_word(record))); }

// For more than 8 bytes the position of the sign wraps around, as in Redis on x86-64.
static void get_signed(Record *record) {
  uint64_t word = get_word(record), largest = INT64_MAX >> (-8 * record->width % 64);
  yield(record, (double)(int64_t)(word > largest ? word | ~largest : word));
}

// ---- Strings

static void put_bytes(Record *record) {
  size_t count;
  const char *bytes = luaL_checklstring(record->L, ++record->argument, &count);
  if (record->width == 0) record->width = count;
  // Redis names the argument after the one that is wrong.
  luaL_argcheck(record->L, record->width <= count, record->argument + 1, "string too short");
  spend(engine_of(record->L), (int64_t)(record->width / BYTES_PER_UNIT));
  martlet_lua_append(record->L, &record->bytes, bytes, record->width);
}

static void get_bytes(Record *record) {
  lua_State *L = record->L;
  if (record->width == 0) {
    if (lua_gettop(L) == record->argument || !lua_isnumber(L, -1)) luaL_error(L, "format 'c0' needs a previous size");
    record->width = word_of(lua_tonumber(L, -1));
    lua_pop(L, 1);
    require_field(record);
  }
  lua_pushlstring(L, record->bytes.start + record->offset, record->width);
}

static void measure_bytes(Record *record) {
  luaL_argcheck(record->L, record->width > 0, 1, "option 'c0' has no fixed size");
}

static void put_text(Record *record) {
  put_bytes(record);
  put_zero(record);
  record->width++;
}

// Lua ends the input with a zero of its own.
static void get_text(Record *record) {
  const char *text = record->bytes.start + record->offset;
  size_t count = strlen(text);
  spend(engine_of(record->L), (int64_t)(count / BYTES_PER_UNIT));
  if (record->offset + count == record->bytes.count) luaL_error(record->L, "unfinished string in data");
  lua_pushlstring(record->L, text, count);
  record->width = count + 1;
}

static void measure_text(Record *record) { luaL_argerror(record->L, 1, "option 's' has no fixed size"); }

// ---- The format language

static void skip(Record *record) { (void)record; }
static void set_order(Record *record) { record->is_big_endian = record->format[-1] == '>'; }

static void set_alignment(Record *record) {
  uint64_t alignment = WORD_WIDTH;
  take_suffix(record, &alignment);
  if (__builtin_popcountll(alignment) != 1) luaL_error(record->L, "alignment %d is not a power of 2", (int)alignment);
  record->alignment = alignment;
}

// What digits after a letter mean.
typedef enum { NO_SUFFIX, NUMBER_WIDTH, STRING_LENGTH } Suffix;

typedef struct {
  void (*actions[DIRECTION_COUNT])(Record *record);
  uint8_t width;
  Suffix suffix;
} Codec;

static const Codec codecs[128] = {
    ['b'] = {{put_integer, get_signed, skip}, 1, NO_SUFFIX},
    ['B'] = {{put_integer, get_unsigned, skip}, 1, NO_SUFFIX},
    ['h'] = {{put_integer, get_signed, skip}, 2, NO_SUFFIX},
    ['H'] = {{put_integer, get_unsigned, skip}, 2, NO_SUFFIX},
    ['i'] = {{put_integer, get_signed, skip}, 4, NUMBER_WIDTH},
    ['I'] = {{put_integer, get_unsigned, skip}, 4, NUMBER_WIDTH},
    ['l'] = {{put_integer, get_signed, skip}, 8, NO_SUFFIX},
    ['L'] = {{put_integer, get_unsigned, skip}, 8, NO_SUFFIX},
    ['T'] = {{put_integer, get_unsigned, skip}, 8, NO_SUFFIX},
    ['f'] = {{put_float, get_float, skip}, 4, NO_SUFFIX},
    ['d'] = {{put_double, get_double, skip}, 8, NO_SUFFIX},
    ['c'] = {{put_bytes, get_bytes, measure_bytes}, 1, STRING_LENGTH},
    ['s'] = {{put_text, get_text, measure_text}, 0, NO_SUFFIX},
    ['x'] = {{put_zero, skip, skip}, 1, NO_SUFFIX},
    [' '] = {{skip, skip, skip}, 0, NO_SUFFIX},
    ['<'] = {{set_order, set_order, skip}, 0, NO_SUFFIX},
    ['>'] = {{set_order, set_order, skip}, 0, NO_SUFFIX},
    ['!'] = {{set_alignment, set_alignment, set_alignment}, 0, NO_SUFFIX},
};

// As in Redis, `size` ignores unknown letters and digits.
static void reject(lua_State *L, uint8_t letter, Direction direction) {
  if (direction == MEASURE && ((uint8_t)((letter | 32) - 'a') < 26 || (uint8_t)(letter - '0') < 10)) return;
  luaL_argerror(L, 1, lua_pushfstring(L, "invalid format option '%c'", letter));
}

// Sets the width and the offset of the next field.
INLINE void lay_out(Record *record, const Codec *codec, Direction direction) {
  static const char zeros[WIDTH_LIMIT];
  record->width = codec->width;
  if (codec->suffix != NO_SUFFIX) take_suffix(record, &record->width);
  if (codec->suffix == NUMBER_WIDTH) {
    if (record->width > WIDTH_LIMIT) {
      luaL_error(record->L, "integral size %d is larger than limit of %d", (int)record->width, WIDTH_LIMIT);
    }
    spend(engine_of(record->L), (int64_t)(record->width / 4));
  }
  if (record->alignment == 1 || record->width == 0 || codec->suffix == STRING_LENGTH) return;
  // For a power of 2 this is `-offset & mask`. Other widths must get the same gaps as in Redis.
  uint64_t mask = (record->width < record->alignment ? record->width : record->alignment) - 1;
  uint64_t gap = ((~record->offset & mask) + 1) & mask;
  if (direction == PACK) martlet_lua_append(record->L, &record->bytes, zeros, gap);
  record->offset += gap;
}

INLINE void run(Record *record, Direction direction) {
  lua_State *L = record->L;
  for (uint8_t letter; (letter = (uint8_t)*record->format++); record->offset += record->width) {
    const Codec *codec = &codecs[letter < 128 ? letter : 0];
    spend(engine_of(L), FIELD_UNITS);
    lay_out(record, codec, direction);
    if (direction == UNPACK) {
      require_field(record);
      luaL_checkstack(L, 2, "too many results");
    }
    if (codec->actions[direction]) {
      codec->actions[direction](record);
    } else {
      reject(L, letter, direction);
    }
  }
}

INLINE Record new_record(lua_State *L) {
  return (Record){.L = L, .format = luaL_checkstring(L, 1), .alignment = 1, .argument = 1};
}

static int pack(lua_State *L) {
  Record record = new_record(L);
  // In Redis, the error about a missing argument says "got nil".
  lua_pushnil(L);
  run(&record, PACK);
  martlet_lua_push_buffer(L, &record.bytes);
  return 1;
}

// Returns the values, and then the position after them.
static int unpack(lua_State *L) {
  Record record = new_record(L);
  record.bytes.start = (char *)luaL_checklstring(L, 2, &record.bytes.count);
  // A negative position counts as a huge one, at which no field fits.
  record.offset = (uint64_t)martlet_lua_optional_integer(L, 3, 1) - 1;
  luaL_argcheck(L, record.offset != UINT64_MAX, 3, "offset must be 1 or greater");
  record.argument = lua_gettop(L);
  run(&record, UNPACK);
  yield(&record, (double)(int64_t)(record.offset + 1));
  return lua_gettop(L) - record.argument;
}

static int size(lua_State *L) {
  Record record = new_record(L);
  run(&record, MEASURE);
  yield(&record, (double)record.offset);
  return 1;
}

const luaL_Reg martlet_lua_struct[] = {{"pack", pack}, {"unpack", unpack}, {"size", size}, {NULL, NULL}};
