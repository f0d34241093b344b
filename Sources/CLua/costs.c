// Counts the work of Lua's machine and compiler, where one instruction or one token can take more than constant time.
//
// The linker's --wrap=NAME sends Lua's calls of NAME to __wrap_NAME, and __real_NAME to the original.
#include "engine.h"

#define CALL_UNITS 4
#define CALL_FROM_C_UNITS 8
#define RESUME_UNITS 16
#define ERROR_UNITS 30
#define TOKEN_UNITS 8
// Ends a list of jumps.
#define NO_JUMP (-1)

_Thread_local martlet_lua *martlet_lua_running;

void martlet_lua_stop(martlet_lua *engine, martlet_lua_ending ending) {
  engine->ending = ending;
  longjmp(engine->stop_point, 1);
}

void martlet_lua_charge(lua_State *L, int64_t units) { spend(engine_of(L), units); }

// ---- The machine

// NULL unless the value is a function written in Lua.
static const Prototype *prototype_of(const Value *value) {
  return value->tag == LUA_TFUNCTION && !value->closure->is_c ? value->closure->prototype : NULL;
}

// One instruction can clear or join all registers, so those of a function with many registers count more.
void martlet_lua_count_instructions(lua_State *L, lua_Debug *event) {
  (void)event;
  spend(engine_of(L), HOOK_INTERVAL * (1 + prototype_of(L->frame->function)->register_count / 32));
  if (engine_of(L)->run.host.poll) martlet_lua_poll(engine_of(L));
}

static void count_call(lua_State *L, const Value *function, int64_t units) {
  const Prototype *prototype = prototype_of(function);
  int64_t argument_count = L->top - function - 1;
  spend(engine_of(L), units + (prototype ? argument_count / 2 + prototype->register_count / 8 : argument_count));
}

int __real_luaD_precall(lua_State *L, Value *function, int result_count);

// Every call is a safe point. The collector never moves the stack, so `function` stays valid. This is out of line to
// keep a stack frame out of ordinary calls.
__attribute__((cold, noinline)) static int collect_and_precall(lua_State *L, Value *function, int result_count) {
  martlet_lua_collect(L);
  return __real_luaD_precall(L, function, result_count);
}

int __wrap_luaD_precall(lua_State *L, Value *function, int result_count) {
  count_call(L, function, CALL_UNITS);
  if (engine_of(L)->run.pacing.is_due) return collect_and_precall(L, function, result_count);
  return __real_luaD_precall(L, function, result_count);
}

int __real_luaD_poscall(lua_State *L, Value *first_result);
int __wrap_luaD_poscall(lua_State *L, Value *first_result) {
  int64_t count = L->top - first_result;
  if (count < L->frame->result_count) count = L->frame->result_count;
  if (count > 1) spend(engine_of(L), count / 2);
  return __real_luaD_poscall(L, first_result);
}

void __real_luaD_call(lua_State *L, Value *function, int result_count);
void __wrap_luaD_call(lua_State *L, Value *function, int result_count) {
  count_call(L, function, CALL_FROM_C_UNITS);
  if (engine_of(L)->run.pacing.is_due) martlet_lua_collect(L);
  ptrdiff_t index = function - L->stack;
  __real_luaD_call(L, function, result_count);
  spend(engine_of(L), (L->top - L->stack - index) / 2);
}

int __real_lua_resume(lua_State *L, int argument_count);
int __wrap_lua_resume(lua_State *L, int argument_count) {
  spend(engine_of(L), RESUME_UNITS + argument_count);
  return __real_lua_resume(L, argument_count);
}

// To word an error, Lua walks the frames, and reads the code of the failing function or of its caller from the start.
void __real_luaD_throw(lua_State *L, int status);
void __wrap_luaD_throw(lua_State *L, int status) {
  const Prototype *prototype = prototype_of(L->frame->function);
  if (!prototype && L->frame > L->frames) prototype = prototype_of(L->frame[-1].function);
  spend(engine_of(L), ERROR_UNITS + (L->frame - L->frames) / 2 + (prototype ? prototype->code_count : 0));
  __real_luaD_throw(L, status);
}

Upvalue *__real_luaF_findupval(lua_State *L, Value *slot);
Upvalue *__wrap_luaF_findupval(lua_State *L, Value *slot) {
  int64_t step_count = 1;
  for (const Upvalue *upvalue = L->open_upvalues; upvalue && upvalue->slot > slot; upvalue = upvalue->next) {
    step_count++;
  }
  spend(engine_of(L), step_count);
  return __real_luaF_findupval(L, slot);
}

// Scripts compare strings by their bytes, whatever the locale is.
int __real_strcoll(const char *one, const char *other);
int __wrap_strcoll(const char *one, const char *other) {
  martlet_lua *engine = martlet_lua_running;
  if (!engine) return __real_strcoll(one, other);
  size_t count = 0;
  while (one[count] && one[count] == other[count]) count++;
  spend(engine, 2 + (int64_t)(count / 6));
  return (uint8_t)one[count] - (uint8_t)other[count];
}

// ---- The compiler

// Bytecode could reach any memory. Read as text, it is a syntax error, as in Redis.
Prototype *__wrap_luaU_undump(lua_State *L, void *input, void *buffer, const char *name) {
  return luaY_parser(L, input, buffer, name);
}

// A name is looked for among the variables of all enclosing functions.
void __real_luaX_next(Lexer *lexer);
void __wrap_luaX_next(Lexer *lexer) {
  int64_t step_count = 0;
  for (const Compilation *function = lexer->compilation; function; function = function->outer) {
    step_count += 8 + function->active_variable_count;
  }
  spend(engine_of(lexer->L), TOKEN_UNITS + step_count / 8);
  __real_luaX_next(lexer);
}

// To add to a list of jumps, the compiler walks to its end. Each jump holds the distance to the next one.
static void count_jumps(const Compilation *function, int jump) {
  int64_t count = 0;
  for (; jump != NO_JUMP; count++) {
    int distance = (int)(function->prototype->code[jump] >> 14) - ((1 << 17) - 1);
    jump = distance == NO_JUMP ? NO_JUMP : jump + 1 + distance;
  }
  spend(engine_of(function->L), 2 * count);
}

void __real_luaK_concat(Compilation *function, int *list, int more);
void __wrap_luaK_concat(Compilation *function, int *list, int more) {
  count_jumps(function, *list);
  __real_luaK_concat(function, list, more);
}

void __real_luaK_patchtohere(Compilation *function, int list);
void __wrap_luaK_patchtohere(Compilation *function, int list) {
  count_jumps(function, function->pending_jumps);
  __real_luaK_patchtohere(function, list);
}

void __real_luaK_infix(Compilation *function, int operation, Expression *left);
void __wrap_luaK_infix(Compilation *function, int operation, Expression *left) {
  count_jumps(function, left->jumps_if_true);
  count_jumps(function, left->jumps_if_false);
  __real_luaK_infix(function, operation, left);
}
