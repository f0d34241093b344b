// Checks CPrimitives and CCrashMarker against known answers. Link with --wrap=getauxval.
// usage: primitives checksums|text|trap
#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <sys/auxv.h>
#include <unistd.h>

#include "CPrimitives.h"
#include "crash_marker.h"

// All of QEMU's processors have the CRC instructions, so WITHOUT_EXTENSIONS hides them.
unsigned long __real_getauxval(unsigned long type);
unsigned long __wrap_getauxval(unsigned long type) {
  return type == AT_HWCAP && getenv("WITHOUT_EXTENSIONS") ? 0 : __real_getauxval(type);
}

static void check_checksums(void) {
  assert(martlet_crc32c(0, "123456789", 9) == 0xE3069283);
  uint8_t bytes[300];
  for (size_t index = 0; index < sizeof bytes; index++) bytes[index] = (uint8_t)(index * 167 + 13);
  for (size_t start = 0; start < 16; start++) {
    uint32_t prefix = martlet_crc32c(0, bytes, start);
    for (size_t end = start; end <= sizeof bytes; end++) {
      assert(martlet_crc32c(prefix, bytes + start, end - start) == martlet_crc32c_portable(0, bytes, end));
    }
  }
}

static void check_text(void) {
  assert(martlet_crc16("123456789", 9) == 0x31C3);
  assert(martlet_slot("\xFB\xFF a long prefix {foo}", 22) == 12182);
  assert(martlet_find("\xFF", 1, "ab\xFF", 3) == 2);
  uint8_t text[32];
  martlet_write_double(0.1, text, sizeof text);
  assert(strcmp((char *)text, "0.10000000000000001") == 0);
  assert(martlet_read_double(text).value == 0.1);
}

// Traps as Swift does, with the crash record going to standard output.
static void trap(void) {
  static const struct martlet_apply_mark mark = {.isApplying = 1, .group = 2, .replica = 3, .index = 4};
  if (martlet_crash_marker_install() == 0 && martlet_crash_marker_watch(&mark, STDOUT_FILENO, 15) == 0) __builtin_trap();
}

int main(int count, char **arguments) {
  const char *check = count == 2 ? arguments[1] : "";
  if (strcmp(check, "checksums") == 0) {
    check_checksums();
  } else if (strcmp(check, "text") == 0) {
    check_text();
  } else if (strcmp(check, "trap") == 0) {
    trap();
  } else {
    return 64;
  }
  return 0;
}
