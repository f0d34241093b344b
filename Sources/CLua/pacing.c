// Decides when garbage is collected, from the bytes that the run has allocated and from its logged memory limit alone.
// The rules are part of the log format.
#include "engine.h"

// At least so much is allocated between two automatic collections. Most scripts therefore never collect.
#define LEAST_ALLOWANCE (2 << 20)

static int64_t least(int64_t one, int64_t other) { return one < other ? one : other; }
static int64_t most(int64_t one, int64_t other) { return one > other ? one : other; }

// How many bytes may be allocated before the next collection: half of the live data by default, and less near the
// memory limit. The lower bound in proportion to the heap keeps the total work linear in the bytes allocated.
static int64_t allowance_of(const martlet_lua *engine) {
  const Pacing *pacing = &engine->run.pacing;
  if (pacing->mode == MARTLET_LUA_STRESS_COLLECTOR) return 0;
  const char *arena = (const char *)engine;
  int64_t room = least(pacing->memory_limit - engine->run.host_memory - (engine->heap_top - pacing->floor),
                       arena + OUTPUT_OFFSET - engine->heap_top);
  int64_t wanted = pacing->used_count * ((int64_t)pacing->pause - 100) / 200;
  return most(least(wanted, room / 2), most(LEAST_ALLOWANCE, (engine->heap_top - arena) / 16));
}

void martlet_lua_check_pacing(martlet_lua *engine) {
  if (!is_past_threshold(engine) || engine->run.pacing.is_stopped) return;
  engine->run.pacing.is_due = true;
  engine->L->shared->step_threshold = 0;
}

static void set_stopped(martlet_lua *engine, bool is_stopped) {
  engine->run.pacing.is_stopped = is_stopped;
  engine->run.pacing.is_due = false;
  engine->L->shared->step_threshold = NO_STEP_THRESHOLD;
  martlet_lua_check_pacing(engine);
}

void martlet_lua_start_pacing(martlet_lua *engine, martlet_lua_collection mode, int64_t memory_limit) {
  Pacing *pacing = &engine->run.pacing;
  pacing->mode = mode;
  pacing->threshold = mode == MARTLET_LUA_STRESS_COLLECTOR ? 0 : LEAST_ALLOWANCE;
  pacing->floor = engine->heap_top;
  pacing->memory_limit = memory_limit;
  pacing->pause = LUAI_GCPAUSE;
  pacing->step_multiplier = LUAI_GCMUL;
}

void martlet_lua_collect(lua_State *L) {
  martlet_lua *engine = engine_of(L);
  Pacing *pacing = &engine->run.pacing;
  pacing->used_count = martlet_lua_mark_and_sweep(L);
  pacing->step_credit = 0;
  pacing->threshold = pacing->used_count + allowance_of(engine);
  // As in Lua 5.1, an explicit collection restarts a stopped collector.
  set_stopped(engine, false);
}

// Lua calls this at its checks while a collection is due. Those in C functions, which include the compiler, are not
// safe points: there the collection waits for the next call or the next check in a Lua function.
void __wrap_luaC_step(lua_State *L) {
  const Value *function = L->frame->function;
  if (engine_of(L)->run.pacing.is_due && function->tag == LUA_TFUNCTION && !function->closure->is_c) {
    martlet_lua_collect(L);
  }
}

// ---- collectgarbage (Lua 5.1 manual, section 5.1)

static int64_t used_byte_count(const martlet_lua *engine) {
  const Pacing *pacing = &engine->run.pacing;
  if (pacing->mode == MARTLET_LUA_KEEP_GARBAGE) return engine->heap_top - (const char *)engine;
  return pacing->floor - (const char *)engine + pacing->used_count;
}

int martlet_lua_count_kibibytes(lua_State *L) {
  lua_pushinteger(L, used_byte_count(engine_of(L)) / 1024);
  return 1;
}

// Collections are not incremental, so steps save up for one. A step in each turn of a loop then stays cheap.
static bool step(lua_State *L, int64_t kibibytes) {
  Pacing *pacing = &engine_of(L)->run.pacing;
  // To Lua, a multiplier of 0 means no limit.
  int64_t multiplier = pacing->step_multiplier > 0 ? pacing->step_multiplier : INT32_MAX;
  pacing->step_credit += (1 + least(most(kibibytes, 0), OUTPUT_OFFSET / 1024)) * 1024 * multiplier / 100;
  if (pacing->step_credit < used_byte_count(engine_of(L))) return false;
  martlet_lua_collect(L);
  return true;
}

static int exchange(int *setting, int64_t value) {
  int previous = *setting;
  *setting = (int)least(most(value, INT32_MIN), INT32_MAX);
  return previous;
}

int martlet_lua_control_collector(lua_State *L) {
  enum { COUNT, STEP, SET_PAUSE, SET_STEP_MULTIPLIER, STOP, RESTART, COLLECT };
  static const char *const options[] = {"count", "step", "setpause", "setstepmul", "stop", "restart", "collect", NULL};
  martlet_lua *engine = engine_of(L);
  Pacing *pacing = &engine->run.pacing;
  spend(engine, 8);
  int option = luaL_checkoption(L, 1, "collect", options);
  int64_t argument = luaL_optinteger(L, 2, 0);
  bool collects = pacing->mode != MARTLET_LUA_KEEP_GARBAGE;
  if (option == COUNT) {
    lua_pushnumber(L, (double)used_byte_count(engine) / 1024);
  } else if (option == STEP) {
    // Without a collector every step completes a cycle, so that a loop that waits for one ends.
    lua_pushboolean(L, !collects || step(L, argument));
  } else if (option == SET_PAUSE) {
    lua_pushinteger(L, collects ? exchange(&pacing->pause, argument) : LUAI_GCPAUSE);
  } else if (option == SET_STEP_MULTIPLIER) {
    lua_pushinteger(L, collects ? exchange(&pacing->step_multiplier, argument) : LUAI_GCMUL);
  } else {
    if (collects && option == COLLECT) martlet_lua_collect(L);
    if (collects && option != COLLECT) set_stopped(engine, option == STOP);
    lua_pushinteger(L, 0);
  }
  return 1;
}
