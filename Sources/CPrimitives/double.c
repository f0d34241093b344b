#include "CPrimitives.h"
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

martlet_double_read martlet_read_double(const uint8_t *text) {
  char *end;
  errno = 0;
  double value = strtod((const char *)text, &end);
  return (martlet_double_read){value, end - (const char *)text, errno == ERANGE};
}

int martlet_write_double(double value, uint8_t *text, size_t capacity) {
  return snprintf((char *)text, capacity, "%.17g", value);
}
