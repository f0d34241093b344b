// The functions of `math`, and `^`, with the same bits on all machines.
//
// The C library chooses its code for doubles by the processor, and the results differ in the last bit. Its floats of
// 128 bits are computed with whole numbers alone, so these functions use them and round.
#include <math.h>

#include "engine.h"

#if defined(__x86_64__)
typedef __float128 Quad;
#else
typedef long double Quad;
_Static_assert(__LDBL_MANT_DIG__ == 113, "long double must have 128 bits");
#endif

// The C library's headers hide these from clang.
Quad acosf128(Quad), asinf128(Quad), atanf128(Quad), cosf128(Quad), coshf128(Quad), expf128(Quad), logf128(Quad);
Quad log10f128(Quad), sinf128(Quad), sinhf128(Quad), tanf128(Quad), tanhf128(Quad);
Quad atan2f128(Quad, Quad), powf128(Quad, Quad);

#define FUNCTION_UNITS 250
#define POWER_UNITS 450

static const struct {
  const char *name;
  Quad (*compute)(Quad);
} functions[] = {
    {"acos", acosf128}, {"asin", asinf128}, {"atan", atanf128}, {"cos", cosf128},
    {"cosh", coshf128}, {"exp", expf128},   {"log", logf128},   {"log10", log10f128},
    {"sin", sinf128},   {"sinh", sinhf128}, {"tan", tanf128},   {"tanh", tanhf128},
};

// Its upvalue is an index into `functions`.
static int compute(lua_State *L) {
  double number = luaL_checknumber(L, 1);
  martlet_lua_charge(L, FUNCTION_UNITS);
  lua_pushnumber(L, (double)functions[lua_tointeger(L, lua_upvalueindex(1))].compute(number));
  return 1;
}

static int compute_angle(lua_State *L) {
  double x = luaL_checknumber(L, 2), y = luaL_checknumber(L, 1);
  martlet_lua_charge(L, FUNCTION_UNITS);
  lua_pushnumber(L, (double)atan2f128(y, x));
  return 1;
}

double __real_pow(double base, double exponent);
double __wrap_pow(double base, double exponent) {
  martlet_lua *engine = martlet_lua_running;
  if (!engine) return __real_pow(base, exponent);
  spend(engine, 3);
  // One operation of IEEE 754 is rounded correctly everywhere.
  if (exponent == 2) return base * base;
  if (exponent == 0.5 && base > 0) return sqrt(base);
  if (fabs(exponent) <= 1000 && exponent == (int)exponent) {
    if (base == 2) return ldexp(1, (int)exponent);
    if (fabs(exponent) <= 53 && base == floor(base)) {
      int count = (int)fabs(exponent);
      spend(engine, count / 2);
      double power = 1;
      while (count-- > 0) power *= base;
      if (fabs(power) < 0x1p53) return exponent < 0 ? 1 / power : power;
    }
  }
  spend(engine, POWER_UNITS);
  return (double)powf128(base, exponent);
}

// The remainder is exact everywhere, but takes a step for each bit by which the dividend is longer.
static int guard_remainder(lua_State *L) {
  double dividend = lua_tonumber(L, 1), divisor = lua_tonumber(L, 2);
  int high = 0, low = 0;
  if (isfinite(dividend)) frexp(dividend, &high);
  if (isfinite(divisor)) frexp(divisor, &low);
  martlet_lua_charge(L, 6 + (high > low ? high - low : 0));
  return martlet_lua_call_stock(L);
}

// The generator is POSIX's lrand48, so a script that sets a seed gets the numbers that Redis gives.
static int draw(lua_State *L) {
  engine_of(L)->run.has_drawn = true;
  uint64_t *state = &engine_of(L)->run.random_state;
  *state = (*state * 0x5DEECE66D + 11) & (((uint64_t)1 << 48) - 1);
  double fraction = (double)((*state >> 17) % INT32_MAX) / INT32_MAX;
  int count = lua_gettop(L);
  if (count > 2) return luaL_error(L, "wrong number of arguments");
  if (count == 0) {
    lua_pushnumber(L, fraction);
    return 1;
  }
  double low = count == 2 ? (int)martlet_lua_integer(luaL_checknumber(L, 1)) : 1;
  double high = (int)martlet_lua_integer(luaL_checknumber(L, count));
  luaL_argcheck(L, low <= high, count, "interval is empty");
  lua_pushnumber(L, floor(fraction * (high - low + 1)) + low);
  return 1;
}

bool martlet_lua_has_drawn(const martlet_lua *engine) { return engine->run.has_drawn; }

static int set_seed(lua_State *L) {
  uint64_t seed = (uint32_t)martlet_lua_integer(luaL_checknumber(L, 1));
  engine_of(L)->run.random_state = seed << 16 | 0x330E;
  return 0;
}

void martlet_lua_adapt_mathematics(lua_State *L) {
  static const luaL_Reg others[] = {{"atan2", compute_angle}, {"random", draw}, {"randomseed", set_seed}, {NULL, NULL}};
  lua_getglobal(L, "math");
  luaL_register(L, NULL, others);
  for (size_t index = 0; index < sizeof functions / sizeof *functions; index++) {
    lua_pushinteger(L, (lua_Integer)index);
    lua_pushcclosure(L, compute, 1);
    lua_setfield(L, -2, functions[index].name);
  }
  martlet_lua_guard(L, "fmod", guard_remainder);
  lua_getfield(L, -1, "fmod");
  lua_setfield(L, -2, "mod");
  lua_pop(L, 1);
}
