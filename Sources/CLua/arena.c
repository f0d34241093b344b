// The memory of an engine: blocks are cut from the top of the heap, and free ones are kept in lists by size.
//
// With garbage collection, holes (holes.c) are used before the top. Every choice depends only on the run's own history,
// so addresses are the same on every replica.
#define _DEFAULT_SOURCE
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <unistd.h>

#include "engine.h"

// So much of the heap, and of the output, keeps its pages between runs.
#define KEPT_BYTE_COUNT ((size_t)4 << 20)
// So much of each is mapped at the start, and more in steps.
#define FIRST_BYTE_COUNT ((size_t)MARTLET_LUA_OPEN_BYTE_COUNT / 2)
#define STEP_BYTE_COUNT ((size_t)32 << 20)
#define MAPPING_FLAGS (MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE)
#define PLACEMENT_LIMIT 1024
#define ALLOCATION_UNITS 5
// The host is polled before a block of this size is used.
#define POLLED_BYTE_COUNT (64 << 10)
// With garbage collection, a freed block of this size becomes a hole, which blocks of any size can use.
#define HOLE_BYTE_COUNT (32 << 10)
// A free range of this size gives its pages back during the run.
#define RELEASED_BYTE_COUNT ((size_t)4 << 20)

_Static_assert(sizeof(martlet_lua) <= HEAP_OFFSET, "the engine lies before its heap");
_Static_assert((OUTPUT_OFFSET - FIRST_BYTE_COUNT) % STEP_BYTE_COUNT == 0, "the last step ends with the heap");

// Maps exactly at `start`, and never over another mapping.
static bool map_at(char *start, size_t count) {
  char *mapped = mmap(start, count, PROT_READ | PROT_WRITE, MAPPING_FLAGS, -1, 0);
  if (mapped != start && mapped != MAP_FAILED) munmap(mapped, count);
  return mapped == start;
}

// Reserves the addresses of a whole arena, unless address space is limited (ulimit -v): then the data needs it more.
static char *reserve_arena(void) {
  struct rlimit limit;
  if (getrlimit(RLIMIT_AS, &limit) != 0 || limit.rlim_cur != RLIM_INFINITY) return NULL;
  size_t count = ARENA_BYTE_COUNT + ARENA_ALIGNMENT;
  char *start = mmap(NULL, count, PROT_NONE, MAPPING_FLAGS, -1, 0);
  if (start == MAP_FAILED) return NULL;
  char *arena = (char *)engine_of(start + ARENA_ALIGNMENT - 1);
  char *end = arena + ARENA_BYTE_COUNT;
  if (arena > start) munmap(start, (size_t)(arena - start));
  munmap(end, (size_t)(start + count - end));
  if (mprotect(arena, FIRST_BYTE_COUNT, PROT_READ | PROT_WRITE) == 0 &&
      mprotect(arena + OUTPUT_OFFSET, FIRST_BYTE_COUNT, PROT_READ | PROT_WRITE) == 0) {
    return arena;
  }
  munmap(arena, ARENA_BYTE_COUNT);
  return NULL;
}

// Maps only the beginnings of heap and output, in the lowest quarter of the address space. The kernel places other
// mappings far above that, so the rest of the arena stays free.
static char *place_arena(void) {
  uintptr_t address = (uintptr_t)__builtin_frame_address(0) / 4 & ~(ARENA_ALIGNMENT - 1);
  for (int attempt = 0; attempt < PLACEMENT_LIMIT && address > 0; attempt++, address -= ARENA_ALIGNMENT) {
    char *arena = (char *)address;
    if (!map_at(arena, FIRST_BYTE_COUNT)) continue;
    if (map_at(arena + OUTPUT_OFFSET, FIRST_BYTE_COUNT)) return arena;
    munmap(arena, FIRST_BYTE_COUNT);
  }
  return NULL;
}

martlet_lua *martlet_lua_map_arena(void) {
  char *reserved = reserve_arena();
  char *arena = reserved ? reserved : place_arena();
  if (!arena) return NULL;
  // Huge pages make fresh memory much cheaper. But where the pages are kept, an idle engine would hold several MiB.
  for (size_t offset = 0; offset < ARENA_BYTE_COUNT; offset += OUTPUT_OFFSET) {
    madvise(arena + offset, FIRST_BYTE_COUNT, MADV_HUGEPAGE);
    madvise(arena + offset, KEPT_BYTE_COUNT, MADV_NOHUGEPAGE);
  }
  martlet_lua *engine = (martlet_lua *)arena;
  engine->is_reserved = reserved != NULL;
  engine->heap_mapped_count = engine->output_mapped_count = FIRST_BYTE_COUNT;
  engine->frozen_end = engine->heap_top = engine->heap_peak = arena + HEAP_OFFSET;
  engine->heap_limit = engine->heap_top + MARTLET_LUA_MEMORY_LIMIT;
  engine->run.pacing.threshold = INT64_MAX;
  return engine;
}

void martlet_lua_close(martlet_lua *engine) {
  if (!engine) return;
  munmap((char *)engine + OUTPUT_OFFSET, engine->is_reserved ? OUTPUT_OFFSET : engine->output_mapped_count);
  munmap(engine, engine->is_reserved ? OUTPUT_OFFSET : engine->heap_mapped_count);
}

// Makes the first `count` bytes of the heap or the output usable. Few scripts need more than is mapped at the start.
static void map_through(martlet_lua *engine, size_t offset, size_t *mapped_count, size_t count) {
  for (; *mapped_count < count; *mapped_count += STEP_BYTE_COUNT) {
    char *start = (char *)engine + offset + *mapped_count;
    if (engine->is_reserved ? mprotect(start, STEP_BYTE_COUNT, PROT_READ | PROT_WRITE) != 0
                            : !map_at(start, STEP_BYTE_COUNT)) {
      // As for any failed allocation: an error reply would make this replica differ from the others.
      fputs("martlet: out of memory or address space (ulimit -v) for a script\n", stderr);
      abort();
    }
    madvise(start, STEP_BYTE_COUNT, MADV_HUGEPAGE);
  }
}

void martlet_lua_poll(martlet_lua *engine) {
  const martlet_lua_host *host = &engine->run.host;
  martlet_lua_running = NULL;
  bool may_continue = host->poll(host->context, engine->heap_top - engine->frozen_end + engine->run.host_memory);
  martlet_lua_running = engine;
  if (!may_continue) martlet_lua_stop(engine, MARTLET_LUA_INTERRUPTED);
}

void martlet_lua_charge_memory(martlet_lua *engine, int64_t count) {
  engine->run.host_memory += count;
  // Garbage competes with the commands for the limit.
  engine->run.pacing.threshold -= count;
  if (is_past_threshold(engine)) martlet_lua_check_pacing(engine);
  engine->run.spare_memory -= (count + 7) & ~(int64_t)7;
  if (engine->run.spare_memory >= 0) return;
  if (-engine->run.spare_memory > engine->heap_limit - engine->heap_top) {
    martlet_lua_stop(engine, MARTLET_LUA_OUT_OF_MEMORY);
  }
  engine->heap_limit += engine->run.spare_memory;
  engine->run.spare_memory = 0;
}

__attribute__((cold, noinline)) static void raise_heap_peak(martlet_lua *engine) {
  if (engine->run.host.poll && engine->heap_top - engine->heap_peak >= POLLED_BYTE_COUNT) martlet_lua_poll(engine);
  engine->heap_peak = engine->heap_top;
  map_through(engine, 0, &engine->heap_mapped_count, (size_t)(engine->heap_peak - (char *)engine));
}

void martlet_lua_raise_output_peak(martlet_lua *engine) {
  engine->output_peak = engine->output_count;
  map_through(engine, OUTPUT_OFFSET, &engine->output_mapped_count, engine->output_peak);
}

void martlet_lua_trim_heap(martlet_lua *engine) {
  char *kept_end = (char *)engine + KEPT_BYTE_COUNT;
  if (engine->heap_peak <= kept_end) return;
  madvise(kept_end, engine->heap_mapped_count - KEPT_BYTE_COUNT, MADV_DONTNEED);
  engine->heap_peak = kept_end;
  engine->resident_program = 0;
}

void martlet_lua_trim_output(martlet_lua *engine) {
  if (engine->output_peak <= KEPT_BYTE_COUNT || engine->output_count > KEPT_BYTE_COUNT) return;
  madvise((char *)engine + OUTPUT_OFFSET + KEPT_BYTE_COUNT, engine->output_mapped_count - KEPT_BYTE_COUNT,
          MADV_DONTNEED);
  engine->output_peak = 0;
}

INLINE size_t aligned(size_t count) { return (count + 7) & ~(size_t)7; }

INLINE void count_allocation(martlet_lua *engine, size_t count) {
  spend(engine, ALLOCATION_UNITS + (int64_t)(count / BYTES_PER_UNIT));
  engine->run.pacing.used_count += (int64_t)aligned(count);
}

// Returns the block, so that the fast path ends in a tail call and saves no registers.
__attribute__((noinline)) static void *note_growth(martlet_lua *engine, void *block) {
  martlet_lua_check_pacing(engine);
  if (engine->heap_top > engine->heap_peak) raise_heap_peak(engine);
  return block;
}

INLINE void *take_from_top(martlet_lua *engine, size_t count) {
  char *block = engine->heap_top;
  if (count > (size_t)(engine->heap_limit - block)) martlet_lua_stop(engine, MARTLET_LUA_OUT_OF_MEMORY);
  count_allocation(engine, count);
  // The limit is a multiple of 8 too.
  engine->heap_top = block + aligned(count);
  if (engine->heap_top > engine->heap_peak || is_past_threshold(engine)) return note_growth(engine, block);
  return block;
}

__attribute__((noinline)) static void *take_from_hole_or_top(martlet_lua *engine, size_t count) {
  void *block = count <= OUTPUT_OFFSET ? martlet_lua_take_from_hole(engine, aligned(count)) : NULL;
  if (!block) return take_from_top(engine, count);
  count_allocation(engine, count);
  return is_past_threshold(engine) ? note_growth(engine, block) : block;
}

void *martlet_lua_take(martlet_lua *engine, size_t count) {
  if (engine->run.may_have_holes) return take_from_hole_or_top(engine, count);
  return take_from_top(engine, count);
}

void martlet_lua_reclaim(martlet_lua *engine, char *start, size_t count) {
  if (engine->run.pacing.mode == MARTLET_LUA_STRESS_COLLECTOR) {
    memset(start, 0xDB, count);
  } else if (count >= RELEASED_BYTE_COUNT) {
    uintptr_t page_mask = (uintptr_t)getpagesize() - 1;
    uintptr_t first = ((uintptr_t)start + page_mask) & ~page_mask, end = ((uintptr_t)start + count) & ~page_mask;
    madvise((void *)first, end - first, MADV_DONTNEED);
  }
  if (start + count == engine->heap_top) {
    engine->heap_top = start;
  } else {
    martlet_lua_add_hole(engine, start, count);
  }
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

size_t martlet_lua_capacity_for(size_t count) { return class_of(count).capacity; }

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
    engine->run.pacing.used_count -= (int64_t)size.capacity;
    return;
  }
  if (size.capacity >= HOLE_BYTE_COUNT && engine->run.pacing.mode != MARTLET_LUA_KEEP_GARBAGE) {
    martlet_lua_reclaim(engine, block, size.capacity);
    // Only a collection merges holes, so this must not postpone it.
    engine->run.pacing.used_count -= (int64_t)size.capacity;
    engine->run.pacing.threshold -= (int64_t)size.capacity;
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
    take_from_top(engine, size.capacity - old_size.capacity);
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
