// The memory of an engine: blocks are cut from the top of the heap, and free ones are kept in lists by size.
#define _DEFAULT_SOURCE
#include <sys/mman.h>

#include "engine.h"

// So much of the heap, and of the output, keeps its pages between runs.
#define KEPT_BYTE_COUNT ((size_t)4 << 20)
#define ALLOCATION_UNITS 5

_Static_assert(sizeof(martlet_lua) <= HEAP_OFFSET, "the engine lies before its heap");

martlet_lua *martlet_lua_map_arena(void) {
  size_t count = ARENA_BYTE_COUNT + ARENA_ALIGNMENT;
  char *start = mmap(NULL, count, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
  if (start == MAP_FAILED) return NULL;
  char *arena = (char *)engine_of(start + ARENA_ALIGNMENT - 1);
  char *end = arena + ARENA_BYTE_COUNT;
  if (arena > start) munmap(start, (size_t)(arena - start));
  munmap(end, (size_t)(start + count - end));
  // Huge pages make fresh memory much cheaper. But where the pages are kept, an idle engine would hold several MiB.
  madvise(arena, ARENA_BYTE_COUNT, MADV_HUGEPAGE);
  madvise(arena, KEPT_BYTE_COUNT, MADV_NOHUGEPAGE);
  madvise(arena + OUTPUT_OFFSET, KEPT_BYTE_COUNT, MADV_NOHUGEPAGE);
  if (mprotect(arena, ARENA_BYTE_COUNT, PROT_READ | PROT_WRITE) != 0) {
    munmap(arena, ARENA_BYTE_COUNT);
    return NULL;
  }
  martlet_lua *engine = (martlet_lua *)arena;
  engine->frozen_end = engine->heap_top = engine->heap_peak = arena + HEAP_OFFSET;
  engine->heap_limit = engine->heap_top + MARTLET_LUA_MEMORY_LIMIT;
  return engine;
}

void martlet_lua_close(martlet_lua *engine) {
  if (engine) munmap(engine, ARENA_BYTE_COUNT);
}

void martlet_lua_trim_heap(martlet_lua *engine) {
  char *kept_end = (char *)engine + KEPT_BYTE_COUNT;
  if (engine->heap_peak <= kept_end) return;
  madvise(kept_end, OUTPUT_OFFSET - KEPT_BYTE_COUNT, MADV_DONTNEED);
  engine->heap_peak = kept_end;
  engine->resident_program = 0;
}

void martlet_lua_trim_output(martlet_lua *engine) {
  if (engine->output_peak <= KEPT_BYTE_COUNT || engine->output_count > KEPT_BYTE_COUNT) return;
  madvise((char *)engine + OUTPUT_OFFSET + KEPT_BYTE_COUNT, OUTPUT_OFFSET - KEPT_BYTE_COUNT, MADV_DONTNEED);
  engine->output_peak = 0;
}

void *martlet_lua_take(martlet_lua *engine, size_t count) {
  char *block = engine->heap_top;
  if (count > (size_t)(engine->heap_limit - block)) martlet_lua_stop(engine, MARTLET_LUA_OUT_OF_MEMORY);
  spend(engine, ALLOCATION_UNITS + (int64_t)(count / BYTES_PER_UNIT));
  // The limit is a multiple of 8 too.
  engine->heap_top += (count + 7) & ~(size_t)7;
  if (engine->heap_top > engine->heap_peak) engine->heap_peak = engine->heap_top;
  return block;
}

typedef struct {
  size_t index;
  size_t capacity;
} SizeClass;

// Sizes go up by 16 bytes to 512, then in four steps to each power of two.
static SizeClass class_of(size_t count) {
  if (count <= 512) return (SizeClass){(count + 15) / 16, (count + 15) & ~(size_t)15};
  size_t shift = (size_t)(61 - __builtin_clzll(count - 1));
  size_t steps = ((count - 1) >> shift) + 1;
  return (SizeClass){4 * shift + steps, steps << shift};
}

static void *allocate(martlet_lua *engine, SizeClass size) {
  uint32_t *first = &engine->run.free_blocks[size.index];
  if (*first == 0) return martlet_lua_take(engine, size.capacity);
  spend(engine, ALLOCATION_UNITS + (int64_t)(size.capacity / BYTES_PER_UNIT));
  char *block = (char *)engine + *first;
  memcpy(first, block, sizeof *first);
  return block;
}

static void deallocate(martlet_lua *engine, char *block, SizeClass size) {
  if (block + size.capacity == engine->heap_top) {
    engine->heap_top = block;
    return;
  }
  uint32_t *first = &engine->run.free_blocks[size.index];
  memcpy(block, first, sizeof *first);
  *first = (uint32_t)(block - (char *)engine);
}

void *martlet_lua_reallocate(void *context, void *old_block, size_t old_count, size_t count) {
  martlet_lua *engine = context;
  if (count > OUTPUT_OFFSET) martlet_lua_stop(engine, MARTLET_LUA_OUT_OF_MEMORY);
  SizeClass size = class_of(count);
  if (!old_block) return count ? allocate(engine, size) : NULL;

  SizeClass old_size = class_of(old_count);
  // The first stack and its frames are frozen: the next run needs them where they are.
  bool is_frozen = (char *)old_block < engine->frozen_end;
  if (size.index == old_size.index) return old_block;
  if (!is_frozen && count > old_count && (char *)old_block + old_size.capacity == engine->heap_top) {
    martlet_lua_take(engine, size.capacity - old_size.capacity);
    return old_block;
  }
  void *block = count ? allocate(engine, size) : NULL;
  if (block) memcpy(block, old_block, count < old_count ? count : old_count);
  if (!is_frozen) deallocate(engine, old_block, old_size);
  return block;
}

void martlet_lua_grow(lua_State *L, martlet_lua_buffer *buffer, size_t count) {
  martlet_lua *engine = engine_of(L);
  if (count <= buffer->capacity - buffer->count) return;
  if (count > OUTPUT_OFFSET) martlet_lua_stop(engine, MARTLET_LUA_OUT_OF_MEMORY);
  size_t capacity = buffer->capacity ? 2 * buffer->capacity : 128;
  if (capacity < buffer->count + count) capacity = class_of(buffer->count + count).capacity;
  buffer->start = martlet_lua_reallocate(engine, buffer->start, buffer->capacity, capacity);
  buffer->capacity = capacity;
}

void martlet_lua_release(lua_State *L, martlet_lua_buffer *buffer) {
  martlet_lua_reallocate(engine_of(L), buffer->start, buffer->capacity, 0);
  *buffer = (martlet_lua_buffer){0};
}

void *martlet_lua_settings(lua_State *L) { return engine_of(L)->run.settings; }
