// Writes RESP: requests for the host, and what a script has returned.
//
// No code of the script runs here: tables are read without their metatables.
#include "engine.h"

#define VALUE_UNITS 4
// Redis converts a reply on Lua's stack, and gives up where that is full. This counts the slots that it would use.
#define FIRST_SLOT_COUNT 2
#define SLOT_LIMIT (LUAI_MAXCSTACK - 4)

static char *extend(martlet_lua *engine, size_t count) {
  if (count > engine->output_capacity - engine->output_count) martlet_lua_stop(engine, MARTLET_LUA_OUT_OF_MEMORY);
  spend(engine, (int64_t)(count / BYTES_PER_UNIT));
  char *start = (char *)engine + OUTPUT_OFFSET + engine->output_count;
  engine->output_count += count;
  if (engine->output_count > engine->output_peak) martlet_lua_raise_output_peak(engine);
  return start;
}

void martlet_lua_write(martlet_lua *engine, const char *bytes, size_t count) {
  memcpy(extend(engine, count), bytes, count);
}

static void write_text(martlet_lua *engine, const char *text) { martlet_lua_write(engine, text, strlen(text)); }

// Out of line, so that short heads don't pay for its stack frame.
__attribute__((noinline)) static void write_long_head(martlet_lua *engine, char type, int64_t number) {
  char line[24] = {type};
  size_t count = 1 + (size_t)martlet_lua_write_integer(number, line + 1);
  memcpy(line + count, "\r\n", 2);
  martlet_lua_write(engine, line, count + 2);
}

// The size of a head whose number is below 100.
static size_t short_head_count(size_t number) { return number < 10 ? 4 : 5; }

static void fill_short_head(char *head, char type, unsigned number) {
  size_t digit_count = short_head_count(number) - 3;
  head[0] = type;
  head[1] = (char)('0' + number / 10);
  head[digit_count] = (char)('0' + number % 10);
  memcpy(head + 1 + digit_count, "\r\n", 2);
}

__attribute__((always_inline)) void martlet_lua_write_head(martlet_lua *engine, char type, int64_t number) {
  if (number >= 0 && number < 100) {
    fill_short_head(extend(engine, short_head_count((size_t)number)), type, (unsigned)number);
  } else {
    write_long_head(engine, type, number);
  }
}

__attribute__((noinline)) static void write_bulk_in_steps(martlet_lua *engine, const char *bytes, size_t count) {
  martlet_lua_write_head(engine, '$', (int64_t)count);
  martlet_lua_write(engine, bytes, count);
  write_text(engine, "\r\n");
}

_Static_assert(BYTES_PER_UNIT > 5, "a short head and a line's end must cost no work");

// A short string that meets no limit is written in one step. It costs the same work.
void martlet_lua_write_bulk(martlet_lua *engine, const char *bytes, size_t count) {
  size_t head_count = short_head_count(count), end = engine->output_count + head_count + count + 2;
  if (count >= 100 || end > engine->output_peak || end > engine->output_capacity) {
    write_bulk_in_steps(engine, bytes, count);
    return;
  }
  spend(engine, (int64_t)(count / BYTES_PER_UNIT));
  char *head = (char *)engine + OUTPUT_OFFSET + engine->output_count;
  engine->output_count = end;
  fill_short_head(head, '$', (unsigned)count);
  memcpy(head + head_count + count, "\r\n", 2);
  memcpy(head + head_count, bytes, count);
}

void martlet_lua_write_in_line(martlet_lua *engine, const char *bytes, size_t count) {
  spend(engine, (int64_t)(count / 8));
  char *line = extend(engine, count);
  for (size_t index = 0; index < count; index++) {
    line[index] = bytes[index] == '\r' || bytes[index] == '\n' ? ' ' : bytes[index];
  }
}

static void write_line(martlet_lua *engine, char type, const char *bytes, size_t count) {
  martlet_lua_write(engine, &type, 1);
  martlet_lua_write_in_line(engine, bytes, count);
  write_text(engine, "\r\n");
}

// RESP3 has a type of its own for this text; RESP2 sends it as a bulk string.
static void write_number_text(martlet_lua *engine, char type, const char *bytes, size_t count, int version) {
  if (version == 3) {
    write_line(engine, type, bytes, count);
    return;
  }
  martlet_lua_write_head(engine, '$', (int64_t)count);
  martlet_lua_write_in_line(engine, bytes, count);
  write_text(engine, "\r\n");
}

// The field's value if it has this type, or else NULL.
static const Value *field_of(Table *table, Field field, int tag) {
  Value key = string_value(engine_of(table)->fields[field]);
  const Value *value = luaH_get(table, &key);
  return value->tag == tag ? value : NULL;
}

static bool write_verbatim(martlet_lua *engine, Table *table, int version) {
  const Value *format = field_of(table, FIELD_FORMAT, LUA_TSTRING), *text = field_of(table, FIELD_STRING, LUA_TSTRING);
  if (!format || !text) return false;
  if (version == 2) {
    martlet_lua_write_bulk(engine, bytes_of(text->string), text->string->count);
    return true;
  }
  char prefix[] = "   :";
  const char *letters = bytes_of(format->string);
  for (int index = 0; index < 3 && letters[index]; index++) prefix[index] = letters[index];
  martlet_lua_write_head(engine, '=', (int64_t)text->string->count + 4);
  write_text(engine, prefix);
  martlet_lua_write(engine, bytes_of(text->string), text->string->count);
  write_text(engine, "\r\n");
  return true;
}

// Writes a table that stands for one value, and returns whether it is one. It is not inlined, to keep its variables out
// of the recursion's frames.
__attribute__((noinline)) static bool write_single(martlet_lua *engine, Table *table, int version) {
  const Value *value;
  if ((value = field_of(table, FIELD_ERR, LUA_TSTRING))) {
    const char *text = bytes_of(value->string);
    size_t count = strlen(text);
    for (; count > 0 && (text[count - 1] == '\r' || text[count - 1] == '\n'); count--) spend(engine, 1);
    write_line(engine, '-', text, count);
  } else if ((value = field_of(table, FIELD_OK, LUA_TSTRING))) {
    write_line(engine, '+', bytes_of(value->string), strlen(bytes_of(value->string)));
  } else if ((value = field_of(table, FIELD_DOUBLE, LUA_TNUMBER))) {
    char text[32];
    write_number_text(engine, ',', text, (size_t)martlet_lua_write_number(engine->L, value->number, 17, text), version);
  } else if ((value = field_of(table, FIELD_BIG_NUMBER, LUA_TSTRING))) {
    write_number_text(engine, '(', bytes_of(value->string), value->string->count, version);
  } else {
    value = field_of(table, FIELD_VERBATIM_STRING, LUA_TTABLE);
    return value && write_verbatim(engine, value->table, version);
  }
  return true;
}

static void write_value(martlet_lua *engine, const Value *value, int version, int slot_count);

__attribute__((noinline)) static void write_pairs(Table *table, bool is_map, int version, int slot_count) {
  martlet_lua *engine = engine_of(table);
  Value pair[2];
  int64_t count = 0;
  for (size_t position = 0; martlet_lua_next_pair(table, &position, pair);) count++;
  if (version == 3) {
    martlet_lua_write_head(engine, is_map ? '%' : '~', count);
  } else {
    martlet_lua_write_head(engine, '*', is_map ? 2 * count : count);
  }
  for (size_t position = 0; martlet_lua_next_pair(table, &position, pair);) {
    write_value(engine, &pair[0], version, slot_count + (is_map ? 4 : 3));
    if (is_map) write_value(engine, &pair[1], version, slot_count + 3);
  }
}

static void write_table(martlet_lua *engine, Table *table, int version, int slot_count) {
  spend(engine, 2 * VALUE_UNITS);
  if (write_single(engine, table, version)) return;
  const Value *map = field_of(table, FIELD_MAP, LUA_TTABLE);
  const Value *pairs = map ? map : field_of(table, FIELD_SET, LUA_TTABLE);
  if (pairs) {
    write_pairs(pairs->table, map != NULL, version, slot_count);
    return;
  }
  int count = 0;
  while (luaH_getnum(table, count + 1)->tag != LUA_TNIL) count++;
  martlet_lua_write_head(engine, '*', count);
  for (int index = 1; index <= count; index++) write_value(engine, luaH_getnum(table, index), version, slot_count + 1);
}

static void write_value(martlet_lua *engine, const Value *value, int version, int slot_count) {
  spend(engine, VALUE_UNITS);
  if (slot_count > SLOT_LIMIT) {
    write_text(engine, "-ERR reached lua stack limit\r\n");
  } else if (value->tag == LUA_TSTRING) {
    martlet_lua_write_bulk(engine, bytes_of(value->string), value->string->count);
  } else if (value->tag == LUA_TNUMBER) {
    martlet_lua_write_head(engine, ':', martlet_lua_integer(value->number));
  } else if (value->tag == LUA_TTABLE) {
    write_table(engine, value->table, version, slot_count);
  } else if (value->tag == LUA_TBOOLEAN && engine->run.uses_resp3 && version == 3) {
    write_text(engine, value->boolean ? "#t\r\n" : "#f\r\n");
  } else if (value->tag == LUA_TBOOLEAN && (engine->run.uses_resp3 || value->boolean)) {
    write_text(engine, value->boolean ? ":1\r\n" : ":0\r\n");
  } else {
    write_text(engine, version == 3 ? "_\r\n" : "$-1\r\n");
  }
}

void martlet_lua_write_reply(martlet_lua *engine, const Value *value, int version) {
  write_value(engine, value, version, FIRST_SLOT_COUNT);
}
