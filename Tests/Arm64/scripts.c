// Runs the zero-terminated Lua scripts of standard input, and prints a line for each: ending, work and escaped reply.
// usage: scripts keep|collect
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "CLua.h"

static martlet_lua_bytes bytes_of(const char *text) { return (martlet_lua_bytes){(const uint8_t *)text, strlen(text)}; }

static martlet_lua_answer call(void *context, martlet_lua_bytes request, int version) {
  (void)context, (void)request, (void)version;
  return (martlet_lua_answer){.reply = bytes_of("+OK\r\n"), .work = 30};
}

static bool has_command(void *context, martlet_lua_bytes name) {
  (void)context, (void)name;
  return true;
}

static void ignore_log(void *context, int level, martlet_lua_bytes text) { (void)context, (void)level, (void)text; }

static void print(int ending, long work, martlet_lua_bytes reply) {
  printf("%d %ld ", ending, work);
  for (size_t index = 0; index < reply.count; index++) {
    uint8_t byte = reply.start[index];
    if (byte >= ' ' && byte <= '~') {
      putchar(byte);
    } else {
      printf("\\x%02x", byte);
    }
  }
  putchar('\n');
}

int main(int count, char **arguments) {
  martlet_lua *engine = martlet_lua_open();
  if (count != 2 || !engine) return 1;
  martlet_lua_request request = {
      .seed = 7,
      .work_limit = 4000000,
      .version = 2,
      .host = {.call = call, .has_command = has_command, .log = ignore_log},
      .collection = strcmp(arguments[1], "keep") == 0 ? MARTLET_LUA_KEEP_GARBAGE : MARTLET_LUA_COLLECT_GARBAGE};
  char *script = NULL;
  size_t capacity = 0;
  while (getdelim(&script, &capacity, 0, stdin) > 0) {
    martlet_lua_compiled compiled = martlet_lua_compile(engine, bytes_of(script), bytes_of("script"), false);
    if (!compiled.program) {
      print(-1, compiled.work, compiled.error);
      continue;
    }
    request.program = compiled.program;
    martlet_lua_result result = martlet_lua_run(engine, &request);
    print(result.ending, result.work, result.reply);
    martlet_lua_free(compiled.program);
  }
  free(script);
  martlet_lua_close(engine);
  return 0;
}
