// Conversions of numbers that cjson, cmsgpack, struct and the patterns share. All are the same on every processor.
#ifndef CLUA_CONVERSIONS_H
#define CLUA_CONVERSIONS_H

#include "libraries.h"

// As luaL_optinteger on x86-64.
static inline int64_t martlet_lua_optional_integer(lua_State *L, int argument, int64_t fallback) {
  return lua_isnoneornil(L, argument) ? fallback : martlet_lua_integer(luaL_checknumber(L, argument));
}

// The lower 32 bits, with a sign: what is left of an argument that Redis keeps in an `int`.
static inline int32_t martlet_lua_lower_half(int64_t integer) {
  return (int32_t)(((integer & 0xFFFFFFFF) ^ 0x80000000) - 0x80000000);
}

// Processors make different NaNs, so every NaN is written as x86-64 writes 0/0.
static inline uint64_t martlet_lua_bits_of_double(double number) {
  uint64_t bits = 0xFFF8000000000000;
  if (number == number) memcpy(&bits, &number, sizeof bits);
  return bits;
}

// Rounds to a float first. NaN is treated as for doubles.
static inline uint32_t martlet_lua_bits_of_float(double number) {
  uint32_t bits = 0xFFC00000;
  float rounded = (float)number;
  if (number == number) memcpy(&bits, &rounded, sizeof bits);
  return bits;
}

static inline double martlet_lua_double_of_bits(uint64_t bits) {
  double number;
  memcpy(&number, &bits, sizeof number);
  return number;
}

static inline double martlet_lua_float_of_bits(uint32_t bits) {
  float number;
  memcpy(&number, &bits, sizeof number);
  return number;
}

#endif
