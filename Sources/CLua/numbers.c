// Numbers to text and back: counted, alike on all machines, and quick for whole numbers.
#include <math.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "engine.h"

#define PRINT_UNITS 20
#define FRACTION_UNITS 50

int martlet_lua_write_integer(int64_t number, char *text) {
  char digits[20];
  int start = sizeof digits;
  uint64_t rest = number < 0 ? -(uint64_t)number : (uint64_t)number;
  do digits[--start] = (char)('0' + rest % 10);
  while (rest /= 10);
  if (number < 0) digits[--start] = '-';
  memcpy(text, digits + start, sizeof digits - (size_t)start);
  return (int)sizeof digits - start;
}

// The C library works with as many bits as the exponent says.
static int64_t fraction_units(double number) {
  int exponent = 0;
  if (isfinite(number)) frexp(number, &exponent);
  return FRACTION_UNITS + abs(exponent) / 6;
}

// Processors differ in the sign that they give to NaN. This is the one of 0/0 on x86-64.
static double printable(double number) { return isnan(number) ? copysign(NAN, -1) : number; }

int martlet_lua_write_number(lua_State *L, double number, int precision, char text[32]) {
  if (fabs(number) < 1e17 && number == (double)(int64_t)number && (number != 0 || !signbit(number))) {
    int count = martlet_lua_write_integer((int64_t)number, text);
    text[count] = 0;
    spend(engine_of(L), 2 + count / 3);
    if (count - (number < 0) <= precision) return count;
  }
  spend(engine_of(L), fraction_units(number));
  return snprintf(text, 32, "%.*g", precision, printable(number));
}

// Each format that Lua passes is one conversion, and `text` has room for its result.
static int print_for_script(martlet_lua *engine, char *text, size_t capacity, const char *format, va_list arguments) {
  if (strcmp(format, LUA_NUMBER_FMT) == 0) {
    return martlet_lua_write_number(engine->L, va_arg(arguments, double), 14, text);
  }
  spend(engine, PRINT_UNITS);
  char conversion = format[strlen(format) - 1];
  if (conversion == 'p') {
    // Only the lower 32 bits of an address are the same on every replica.
    uint32_t offset = (uint32_t)(uintptr_t)va_arg(arguments, void *);
    return offset ? snprintf(text, capacity, "0x%08x", offset) : snprintf(text, capacity, "(nil)");
  }
  if (!strchr("eEfgG", conversion)) return vsnprintf(text, capacity, format, arguments);
  double number = va_arg(arguments, double);
  int count = snprintf(text, capacity, format, printable(number));
  spend(engine, fraction_units(number) + 4 * count);
  return count;
}

// Debian's build of Lua calls this for `sprintf`: in `..`, `tostring` and `string.format`.
int __vsprintf_chk(char *text, int flag, size_t capacity, const char *format, va_list arguments);
int __wrap___sprintf_chk(char *text, int flag, size_t capacity, const char *format, ...) {
  martlet_lua *engine = martlet_lua_running;
  va_list arguments;
  va_start(arguments, format);
  int count = engine ? print_for_script(engine, text, capacity, format, arguments)
                     : __vsprintf_chk(text, flag, capacity, format, arguments);
  va_end(arguments);
  return count;
}

int __real_luaO_str2d(const char *text, double *number);
int __wrap_luaO_str2d(const char *text, double *number) {
  martlet_lua *engine = martlet_lua_running;
  // Up to 15 digits are exact.
  int64_t whole = 0;
  int count = 0;
  for (; count < 15 && text[count] >= '0' && text[count] <= '9'; count++) whole = 10 * whole + (text[count] - '0');
  if (count > 0 && text[count] == 0) {
    spend(engine, 2 + count / 4);
    *number = (double)whole;
    return 1;
  }
  spend(engine, PRINT_UNITS + (int64_t)strlen(text));
  if (strpbrk(text, "eE")) spend(engine, FRACTION_UNITS);
  return __real_luaO_str2d(text, number);
}
