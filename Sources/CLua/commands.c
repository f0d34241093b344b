// `redis.call`: arguments become a request of RESP, and the host's reply becomes Lua values.
#include <stdlib.h>

#include "engine.h"

#define COMMAND_UNITS 60
#define ARGUMENT_UNITS 3
#define ELEMENT_UNITS 3
#define DOUBLE_UNITS 40
#define DEPTH_LIMIT 128

typedef struct {
  const char *next;
  const char *end;
} Reader;

typedef struct {
  const char *start;
  size_t count;
} Text;

// ---- Read the reply

static void require(lua_State *L, bool is_valid) {
  if (!is_valid) martlet_lua_raise(L, "ERR The command's reply can't be read");
}

static Text read_bytes(lua_State *L, Reader *reader, int64_t count) {
  require(L, count >= 0 && count <= reader->end - reader->next - 2);
  Text text = {reader->next, (size_t)count};
  reader->next += count + 2;
  return text;
}

static Text read_line(lua_State *L, Reader *reader) {
  const char *end = reader->next;
  while (end < reader->end && *end != '\r') end++;
  return read_bytes(L, reader, end - reader->next);
}

static int64_t integer_of(Text text) {
  bool is_negative = text.count > 0 && text.start[0] == '-';
  uint64_t number = 0;
  for (size_t index = is_negative; index < text.count; index++) number = 10 * number + (text.start[index] & 15);
  return (int64_t)(is_negative ? -number : number);
}

static void push_in_field(lua_State *L, Field field, Text text) {
  lua_pushlstring(L, text.start, text.count);
  martlet_lua_wrap_in_field(L, field);
}

// Pops a value into a field of the table below it.
static void set_field(lua_State *L, Field field) {
  *luaH_setstr(L, L->top[-2].table, engine_of(L)->fields[field]) = L->top[-1];
  lua_pop(L, 1);
}

static void push_reply(lua_State *L, Reader *reader, int depth);

static void push_array(lua_State *L, Reader *reader, int64_t count, int depth) {
  require(L, count <= reader->end - reader->next);
  // RESP3 has nils, and then the table's size depends on where they are. It shows in `#`.
  Table *table = martlet_lua_new_list(L, engine_of(L)->run.uses_resp3 ? 0 : (size_t)count);
  for (int index = 1; index <= count; index++) {
    push_reply(L, reader, depth + 1);
    *luaH_setnum(L, table, index) = L->top[-1];
    L->top--;
  }
  push_value(L, table_value(table));
}

// Pushes a map, or a set as a map whose values are true.
static void push_pairs(lua_State *L, Reader *reader, int64_t count, Field field, int depth) {
  lua_newtable(L);
  for (int64_t index = 0; index < count; index++) {
    push_reply(L, reader, depth + 1);
    if (field == FIELD_MAP) {
      push_reply(L, reader, depth + 1);
    } else {
      lua_pushboolean(L, true);
    }
    lua_rawset(L, -3);
  }
  martlet_lua_wrap_in_field(L, field);
}

// The text begins with its format: three letters and a colon.
static void push_verbatim(lua_State *L, Text text) {
  require(L, text.count >= 4);
  push_in_field(L, FIELD_STRING, (Text){text.start + 4, text.count - 4});
  lua_pushlstring(L, text.start, 3);
  set_field(L, FIELD_FORMAT);
  martlet_lua_wrap_in_field(L, FIELD_VERBATIM_STRING);
}

static void push_reply(lua_State *L, Reader *reader, int depth) {
  martlet_lua_charge(L, ELEMENT_UNITS);
  require(L, reader->next < reader->end && depth < DEPTH_LIMIT && lua_checkstack(L, 4));
  char type = *reader->next++;
  Text line = read_line(L, reader);
  if ((type == '$' || type == '*') && integer_of(line) < 0) {
    lua_pushboolean(L, false);
    return;
  }
  switch (type) {
    case '$':
      line = read_bytes(L, reader, integer_of(line));
      lua_pushlstring(L, line.start, line.count);
      break;
    case ':': lua_pushnumber(L, (double)integer_of(line)); break;
    case '+': push_in_field(L, FIELD_OK, line); break;
    case '-':
      martlet_lua_push_error(L, line.start, line.count);
      lua_pushboolean(L, true);
      set_field(L, FIELD_IGNORE_ERROR_STATS);
      break;
    case '*':
    case '>': push_array(L, reader, integer_of(line), depth); break;
    case '_': lua_pushnil(L); break;
    case '#': lua_pushboolean(L, *line.start == 't'); break;
    case ',':
      martlet_lua_charge(L, DOUBLE_UNITS);
      // The line's end stops the parser.
      lua_pushnumber(L, line.count ? strtod(line.start, NULL) : 0);
      martlet_lua_wrap_in_field(L, FIELD_DOUBLE);
      break;
    case '(': push_in_field(L, FIELD_BIG_NUMBER, line); break;
    case '=': push_verbatim(L, read_bytes(L, reader, integer_of(line))); break;
    case '%': push_pairs(L, reader, integer_of(line), FIELD_MAP, depth); break;
    case '~': push_pairs(L, reader, integer_of(line), FIELD_SET, depth); break;
    case '|':
      // Scripts don't see attributes, only the reply that follows them.
      push_pairs(L, reader, integer_of(line), FIELD_MAP, depth);
      lua_pop(L, 1);
      push_reply(L, reader, depth + 1);
      break;
    default: require(L, false);
  }
}

// ---- Make the request

// The error for arguments that can't be a command, or NULL.
static const char *fault_in_arguments(lua_State *L) {
  if (L->top == L->base) return "ERR Please specify at least one argument for this redis lib call";
  for (const Value *argument = L->base; argument < L->top; argument++) {
    if (argument->tag != LUA_TSTRING && argument->tag != LUA_TNUMBER) {
      return "ERR Lua redis lib command arguments must be strings or integers";
    }
  }
  return NULL;
}

static void write_request(lua_State *L) {
  martlet_lua *engine = engine_of(L);
  spend(engine, COMMAND_UNITS + ARGUMENT_UNITS * (L->top - L->base));
  engine->output_count = 0;
  martlet_lua_write_head(engine, '*', L->top - L->base);
  for (const Value *argument = L->base; argument < L->top; argument++) {
    if (argument->tag == LUA_TSTRING) {
      martlet_lua_write_bulk(engine, bytes_of(argument->string), argument->string->count);
    } else {
      char text[32];
      martlet_lua_write_bulk(engine, text, (size_t)martlet_lua_write_number(L, argument->number, 17, text));
    }
  }
}

// Pushes the reply, and returns whether it is an error.
static bool push_outcome(lua_State *L) {
  martlet_lua *engine = engine_of(L);
  const char *fault = fault_in_arguments(L);
  if (fault) {
    martlet_lua_push_error(L, fault, strlen(fault));
    return true;
  }
  write_request(L);
  const martlet_lua_host *host = &engine->run.host;
  martlet_lua_running = NULL;
  martlet_lua_answer answer = host->call(host->context, output_of(engine), engine->run.uses_resp3 ? 3 : 2);
  martlet_lua_running = engine;
  if (answer.work < 0) martlet_lua_stop(engine, MARTLET_LUA_OUT_OF_WORK);
  spend(engine, answer.work);
  if (answer.memory > 0) martlet_lua_charge_memory(engine, answer.memory);
  lua_settop(L, 0);
  require(L, answer.reply.count > 0);
  const char *reply = (const char *)answer.reply.start;
  push_reply(L, &(Reader){reply, reply + answer.reply.count}, 0);
  return *reply == '-';
}

int martlet_lua_call(lua_State *L) { return push_outcome(L) ? lua_error(L) : 1; }

int martlet_lua_protected_call(lua_State *L) {
  push_outcome(L);
  return 1;
}

int martlet_lua_check_command(lua_State *L) {
  martlet_lua *engine = engine_of(L);
  const char *fault = fault_in_arguments(L);
  if (fault) return martlet_lua_raise(L, fault);
  martlet_lua_bytes name;
  name.start = (const uint8_t *)lua_tolstring(L, 1, &name.count);
  spend(engine, COMMAND_UNITS + (int64_t)name.count / 4);
  martlet_lua_running = NULL;
  bool is_known = engine->run.host.has_command(engine->run.host.context, name);
  martlet_lua_running = engine;
  if (!is_known) return martlet_lua_raise(L, "ERR Invalid command passed to redis.acl_check_cmd()");
  martlet_lua_verdict verdict = {.is_allowed = true};
  if (engine->run.host.check) {
    write_request(L);
    martlet_lua_running = NULL;
    verdict = engine->run.host.check(engine->run.host.context, output_of(engine));
    martlet_lua_running = engine;
    spend(engine, verdict.work);
  }
  lua_pushboolean(L, verdict.is_allowed);
  return 1;
}
