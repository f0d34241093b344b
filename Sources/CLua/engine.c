// Opens an engine, compiles programs, and runs each from the same memory every time.
#include <stdlib.h>

#include "engine.h"

// For compiling a text; and as much again for running a library's text.
#define COMPILE_WORK_LIMIT 30000000
// For the engine's own steps, which the memory limit bounds.
#define NO_WORK_LIMIT (INT64_MAX / 2)
// Most scripts never outgrow a stack of so many values.
#define FIRST_STACK_COUNT 160
// What a word takes in memory beside its bytes: a string's head, a bucket, and a slot in KEYS or ARGV.
#define WORD_OVERHEAD_BYTE_COUNT 128

struct martlet_lua_program {
  uint64_t number;
  // Where the image lies in the arena. Runs never change its first part, the code.
  char *start;
  size_t code_count;
  size_t count;
  StringSet code_strings;
  StringSet new_strings;
  bool is_library;
  // These point into the arena too.
  Value main;
  martlet_lua_bytes name;
  const Registration *functions;
  size_t function_count;
  _Alignas(16) char image[];
};

typedef void Step(martlet_lua *engine, void *context);

// Does a step within a limit of work. A step that fails sets the engine's `ending` itself.
static martlet_lua_ending attempt(martlet_lua *engine, Step *step, void *context, int64_t work_limit) {
  engine->work_left = work_limit;
  engine->ending = MARTLET_LUA_RETURNED;
  martlet_lua_running = engine;
  if (setjmp(engine->stop_point) == 0) step(engine, context);
  martlet_lua_running = NULL;
  return engine->ending;
}

static int64_t work_done(const martlet_lua *engine, int64_t work_limit) {
  return engine->work_left < 0 ? work_limit : work_limit - engine->work_left;
}

// ---- Open

// Whether the linked Lua has the layouts of layouts.h, and prints numbers through numbers.c.
static bool is_expected_lua(lua_State *L) {
  martlet_lua *engine = engine_of(L);
  if (L->shared->allocate != martlet_lua_reallocate || L->shared->context != engine) return false;
  if (L->hook != martlet_lua_count_instructions || L->hook_countdown != HOOK_INTERVAL) return false;
  if (L->frame != L->frames || L->frame->base != L->top || L->top != L->stack + 1) return false;
  if (L->globals.table != lua_topointer(L, LUA_GLOBALSINDEX) || engine->head_count > HEAD_CAPACITY) return false;
  const Shared *shared = L->shared;
  if ((const void *)shared != L + 1 || shared->step_threshold != NO_STEP_THRESHOLD) return false;
  if (shared->main_coroutine != L || shared->upvalue_ring.after != &shared->upvalue_ring) return false;
  if (luaL_loadstring(L, "local a, b, c") != 0) return false;
  const Prototype *prototype = L->top[-1].closure->prototype;
  if (prototype->register_count != 3 || prototype->code_count != 1) return false;
  if (prototype->variable_count != 3 || strcmp(bytes_of(prototype->variables[2].name), "c") != 0) return false;
  Table *table = luaH_new(L, 0, 0);
  push_value(L, table_value(table));
  lua_pushvalue(L, -1);
  lua_setmetatable(L, -2);
  const char *text = lua_pushfstring(L, "%p", (void *)L);
  return table->metatable == table && L->shared->newest_object == table && text == bytes_of(L->top[-1].string) &&
         strcmp(text, "0x00001000") == 0 && lua_objlen(L, -1) == 10;
}

// Lua notes in a table which metamethods it has looked for in vain, and then saves the work. Noting it in advance keeps
// one run from changing the work of the next. `__index` is the only metamethod in the base.
static void note_missing_methods(lua_State *L) {
  String *name = luaS_newlstr(L, "__index", 7);
  for (Table *object = L->shared->newest_object; object; object = object->next) {
    if (object->tag != LUA_TTABLE) continue;
    object->missing_methods = luaH_getstr(object, name)->tag == LUA_TNIL ? UINT8_MAX : UINT8_MAX - 1;
  }
}

// The first block that Lua asks for is the head.
static void *allocate_noting_head(void *context, void *block, size_t old_count, size_t count) {
  martlet_lua *engine = context;
  if (engine->head_count == 0) engine->head_count = count;
  return martlet_lua_reallocate(engine, block, old_count, count);
}

static void build_base(martlet_lua *engine, void *context) {
  (void)context;
  lua_State *L = engine->L = lua_newstate(allocate_noting_head, engine);
  lua_setallocf(L, martlet_lua_reallocate, engine);
  lua_gc(L, LUA_GCSTOP, 0);
  lua_sethook(L, martlet_lua_count_instructions, LUA_MASKCOUNT, HOOK_INTERVAL);
  if (!is_expected_lua(L)) martlet_lua_stop(engine, MARTLET_LUA_FAILED);
  lua_settop(L, 0);
  lua_checkstack(L, FIRST_STACK_COUNT);
  martlet_lua_build_globals(L);
  note_missing_methods(L);
  memcpy(engine->head, L, engine->head_count);
  engine->first_frame = *L->frame;
  engine->strings[BASE_STRINGS] = engine->strings[NEW_STRINGS];
  engine->base_end = engine->heap_top;
}

martlet_lua *martlet_lua_open(void) {
  martlet_lua *engine = martlet_lua_map_arena();
  if (!engine || attempt(engine, build_base, NULL, NO_WORK_LIMIT) == MARTLET_LUA_RETURNED) return engine;
  martlet_lua_close(engine);
  return NULL;
}

// ---- Begin and end

// Forgets the last run, and takes the heap as the program describes it. The stack needs nothing: Lua writes each of its
// slots before it reads it.
static void begin(martlet_lua *engine, const martlet_lua_program *program, size_t memory_limit) {
  lua_State *L = memcpy(engine->L, engine->head, engine->head_count);
  *L->frame = engine->first_frame;
  memset(&engine->run, 0, sizeof engine->run);
  engine->run.pacing.threshold = INT64_MAX;
  engine->strings[CODE_STRINGS] = program->code_strings;
  engine->strings[NEW_STRINGS] = program->new_strings;
  engine->frozen_end = program->start + program->code_count;
  engine->heap_top = program->start + program->count;
  if (engine->heap_top > engine->heap_peak) engine->heap_peak = engine->heap_top;
  size_t room = (size_t)((char *)engine + OUTPUT_OFFSET - engine->heap_top);
  engine->output_capacity = (memory_limit < room ? memory_limit : room) & ~(size_t)7;
  engine->heap_limit = engine->heap_top + engine->output_capacity;
  engine->output_count = 0;
  if (program->is_library) L->globals.table = engine->library_globals;
}

// Raises the memory limit of a run that has begun.
static void grant_memory(martlet_lua *engine, size_t count) {
  count &= ~(size_t)7;
  size_t room = (size_t)((char *)engine + OUTPUT_OFFSET - engine->heap_limit) & ~(size_t)7;
  size_t for_heap = count < room ? count : room;
  engine->heap_limit += for_heap;
  engine->run.spare_memory = (int64_t)(count - for_heap);
  // The host copies the output, and neither counts against the limit.
  engine->output_capacity += count / 4 < room ? count / 4 : room;
}

static void end(martlet_lua *engine) {
  martlet_lua_trim_heap(engine);
  martlet_lua_trim_output(engine);
}

// A field of what the error handler has made, which is on top, as text; or NULL.
static const char *part_of_error(lua_State *L, const char *name) {
  if (!lua_istable(L, -1)) return NULL;
  lua_getfield(L, -1, name);
  const char *text = lua_tostring(L, -1);
  lua_pop(L, 1);
  return text;
}

static void write_in_line(martlet_lua *engine, const char *text) {
  martlet_lua_write_in_line(engine, text, strlen(text));
}

// Lua gives a string instead of the handler's table if the handler itself has failed, for lack of stack.
static void write_message(martlet_lua *engine) {
  const char *message = part_of_error(engine->L, "err");
  write_in_line(engine, message ? message : "ERR error in error handling");
}

// ---- Compile

typedef struct {
  martlet_lua_bytes text;
  martlet_lua_bytes name;
  martlet_lua_program *program;
} Source;

static void fail_with(martlet_lua *engine, const char *text) {
  engine->ending = MARTLET_LUA_FAILED;
  engine->output_count = 0;
  write_in_line(engine, text);
}

static void fail_with_text(martlet_lua *engine, void *text) { fail_with(engine, text); }

static void compile_text(martlet_lua *engine, void *context) {
  const Source *source = context;
  martlet_lua_program *program = source->program;
  lua_State *L = engine->L;
  const char *chunk_name = program->is_library ? "@user_function" : "@user_script";
  if (martlet_lua_load(L, (const char *)source->text.start, source->text.count, chunk_name) != 0) {
    fail_with(engine,
              program->is_library ? "ERR Error compiling function: " : "ERR Error compiling script (new function): ");
    write_in_line(engine, lua_tostring(L, -1));
    return;
  }
  program->main = L->top[-1];
  const String *name = luaS_newlstr(L, (const char *)source->name.start, source->name.count);
  program->name = (martlet_lua_bytes){(const uint8_t *)bytes_of(name), name->count};
  program->code_strings = engine->strings[NEW_STRINGS];
  program->code_count = program->count = (size_t)(engine->heap_top - program->start);
}

static void load_library(martlet_lua *engine, void *context) {
  martlet_lua_program *program = context;
  lua_State *L = engine->L;
  begin(engine, program, MARTLET_LUA_MEMORY_LIMIT);
  *engine->library_globals = *engine->load_globals;
  engine->run.function_names = luaH_new(L, 0, 0);
  push_value(L, engine->error_handler);
  push_value(L, program->main);
  if (lua_pcall(L, 0, 0, 1) != 0) {
    fail_with(engine, "ERR Error registering functions: ");
    write_message(engine);
    return;
  }
  program->functions = (const Registration *)engine->run.registrations.start;
  program->function_count = engine->run.registrations.count / sizeof(Registration);
  program->new_strings = engine->strings[NEW_STRINGS];
  program->count = (size_t)(engine->heap_top - program->start);
  if (program->function_count == 0) fail_with(engine, "ERR No functions registered");
}

// Does one step of compiling, and adds its work. If it fails, the error is in the output.
static bool attempt_to_compile(martlet_lua *engine, Step *step, void *context, const char *work_error, int64_t *work) {
  martlet_lua_ending ending = attempt(engine, step, context, COMPILE_WORK_LIMIT);
  *work += work_done(engine, COMPILE_WORK_LIMIT);
  if (ending == MARTLET_LUA_OUT_OF_WORK || ending == MARTLET_LUA_OUT_OF_MEMORY) {
    const char *error = ending == MARTLET_LUA_OUT_OF_WORK ? work_error : "ERR Loading the script takes too much memory";
    attempt(engine, fail_with_text, (void *)error, NO_WORK_LIMIT);
  }
  return ending == MARTLET_LUA_RETURNED;
}

martlet_lua_compiled martlet_lua_compile(martlet_lua *engine, martlet_lua_bytes text, martlet_lua_bytes name,
                                         bool is_library) {
  static const char compile_error[] = "ERR Compiling the script takes too much work";
  static const char load_error[] = "ERR Error registering functions: ERR FUNCTION LOAD timeout";
  martlet_lua_program draft = {.number = ++engine->program_count, .start = engine->base_end, .is_library = is_library};
  martlet_lua_compiled result = {0};
  engine->resident_program = 0;
  begin(engine, &draft, MARTLET_LUA_MEMORY_LIMIT);
  if (attempt_to_compile(engine, compile_text, &(Source){text, name, &draft}, compile_error, &result.work) &&
      (!is_library || attempt_to_compile(engine, load_library, &draft, load_error, &result.work))) {
    result.program = malloc(sizeof draft + draft.count);
    // An error would make this replica differ from the others.
    if (!result.program) abort();
    *result.program = draft;
    memcpy(result.program->image, draft.start, draft.count);
    engine->output_count = 0;
  }
  result.error = output_of(engine);
  end(engine);
  return result;
}

void martlet_lua_free(martlet_lua_program *program) { free(program); }
size_t martlet_lua_byte_count(const martlet_lua_program *program) { return sizeof *program + program->count; }
size_t martlet_lua_function_count(const martlet_lua_program *program) { return program->function_count; }

// The arena may hold another program, so this finds the same place in the image.
static const void *in_image(const martlet_lua_program *program, const void *place) {
  return place ? program->image + ((const char *)place - program->start) : NULL;
}

martlet_lua_function martlet_lua_function_at(const martlet_lua_program *program, size_t index) {
  const Registration *registration = in_image(program, &program->functions[index]);
  martlet_lua_function function = registration->description;
  function.name.start = in_image(program, function.name.start);
  function.description.start = in_image(program, function.description.start);
  return function;
}

// ---- Run

static Value list_of(lua_State *L, const martlet_lua_bytes *words, size_t first, size_t end) {
  Table *list = martlet_lua_new_list(L, end - first);
  for (size_t index = first; index < end; index++) {
    list->array[index - first] = string_value(luaS_newlstr(L, (const char *)words[index].start, words[index].count));
  }
  return table_value(list);
}

// Spreads the bits, so that seeds that are close give unrelated numbers (the last step of SplitMix64).
static uint64_t scramble(uint64_t seed) {
  seed = (seed ^ seed >> 30) * 0xBF58476D1CE4E5B9;
  seed = (seed ^ seed >> 27) * 0x94D049BB133111EB;
  return seed ^ seed >> 31;
}

// Leaves the result, or the handler's description of the error, on top.
static void run_program(martlet_lua *engine, void *context) {
  const martlet_lua_request *request = context;
  const martlet_lua_program *program = request->program;
  lua_State *L = engine->L;
  engine->run.host = request->host;
  engine->run.random_state = scramble(request->seed + 0x9E3779B97F4A7C15);
  engine->run.has_drawn = false;
  Value keys = list_of(L, request->words, 0, request->key_count);
  Value arguments = list_of(L, request->words, request->key_count, request->word_count);
  push_value(L, engine->error_handler);
  if (program->is_library) {
    *engine->library_globals = *engine->function_globals;
    push_value(L, program->functions[request->function].callback);
    push_value(L, keys);
    push_value(L, arguments);
  } else {
    *engine->keys_slot = keys;
    *engine->arguments_slot = arguments;
    push_value(L, program->main);
  }
  engine->work_left = request->work_limit;
  // For copying the image: also if it was resident, since that differs between replicas.
  spend(engine, (int64_t)(program->count / (2 * BYTES_PER_UNIT)));
  int status = lua_pcall(L, program->is_library ? 2 : 0, 1, 1);
  spend(engine, HOOK_INTERVAL - L->hook_countdown);
  if (status != 0) engine->ending = MARTLET_LUA_FAILED;
}

static void write_result(martlet_lua *engine, void *context) {
  const martlet_lua_request *request = context;
  martlet_lua_write_reply(engine, &engine->L->top[-1], request->version);
}

static void write_failure(martlet_lua *engine, void *context) {
  const martlet_lua_request *request = context;
  const martlet_lua_program *program = request->program;
  martlet_lua_write(engine, "-", 1);
  write_message(engine);
  const char *source = part_of_error(engine->L, "source");
  if (source) {
    martlet_lua_bytes name =
        program->is_library ? program->functions[request->function].description.name : program->name;
    write_in_line(engine, " script: ");
    martlet_lua_write_in_line(engine, (const char *)name.start, name.count);
    write_in_line(engine, ", on ");
    write_in_line(engine, source);
    write_in_line(engine, ":");
    write_in_line(engine, part_of_error(engine->L, "line"));
    write_in_line(engine, ".");
  }
  martlet_lua_write(engine, "\r\n", 2);
}

static martlet_lua_bytes make_reply(martlet_lua *engine, const martlet_lua_request *request, int64_t work_limit) {
  static const char too_large[] = "-ERR The script has run, but its reply is too large\r\n";
  Step *step = engine->ending == MARTLET_LUA_RETURNED ? write_result : write_failure;
  if (attempt(engine, step, (void *)request, work_limit) == MARTLET_LUA_RETURNED) return output_of(engine);
  engine->output_count = 0;
  return (martlet_lua_bytes){(const uint8_t *)too_large, sizeof too_large - 1};
}

martlet_lua_result martlet_lua_run(martlet_lua *engine, const martlet_lua_request *request) {
  const martlet_lua_program *program = request->program;
  size_t kept_count = engine->resident_program == program->number ? program->code_count : 0;
  memcpy(program->start + kept_count, program->image + kept_count, program->count - kept_count);
  engine->resident_program = program->number;

  size_t word_byte_count = request->word_count * (WORD_OVERHEAD_BYTE_COUNT / 2);
  for (size_t index = 0; index < request->word_count; index++) word_byte_count += request->words[index].count;
  size_t memory_limit = MARTLET_LUA_MEMORY_LIMIT + 2 * word_byte_count;
  begin(engine, program, memory_limit);
  if (request->extra_memory > 0 && !request->withholds_extra_memory) {
    grant_memory(engine, (size_t)request->extra_memory);
  }
  if (request->collection != MARTLET_LUA_KEEP_GARBAGE) {
    martlet_lua_start_pacing(engine, request->collection, (int64_t)memory_limit + request->extra_memory);
  }

  // Making KEYS and ARGV has a budget of its own. Only words that are chosen to collide can use it up.
  martlet_lua_result result = {0};
  result.ending = attempt(engine, run_program, (void *)request, request->work_limit + 100 + (int64_t)word_byte_count);
  engine->run.host.poll = NULL;
  result.work = engine->work_left > request->work_limit ? 0 : work_done(engine, request->work_limit);
  engine->output_count = 0;
  if (request->version != 0 && result.ending == MARTLET_LUA_RETURNED) {
    result.reply = make_reply(engine, request, request->work_limit);
  } else if (request->version != 0 && result.ending == MARTLET_LUA_FAILED) {
    result.reply = make_reply(engine, request, NO_WORK_LIMIT);
  }
  result.is_reply_cut = result.reply.count > 0 && engine->output_count == 0;
  end(engine);
  return result;
}

void martlet_lua_release_reply(martlet_lua *engine) {
  engine->output_count = 0;
  martlet_lua_trim_output(engine);
}
