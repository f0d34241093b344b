// The free ranges below the top of the heap, in bins by size. A block is cut from a hole of the smallest bin that fits,
// which preserves large holes. Holes are merged only by a collection, which finds all of them anew.
#include "engine.h"

// Up to this size each multiple of 8 has a bin. Above it, each power of two has eight.
#define EXACT_BYTE_COUNT 512

// The first bytes of a hole.
typedef struct {
  // An offset in the arena, or 0.
  uint32_t next;
  uint32_t count;
} Hole;

static size_t bin_of(size_t count) {
  if (count < EXACT_BYTE_COUNT) return count / 8;
  size_t shift = (size_t)(60 - __builtin_clzll(count));
  return 8 + 8 * shift + (count >> shift);
}

_Static_assert(OUTPUT_OFFSET < (size_t)1 << 31 && 8 + 8 * 27 + 15 < HOLE_BIN_COUNT - 1, "every size has a bin");

static bool is_filled(const martlet_lua *engine, size_t bin) {
  return engine->run.filled_bins[bin / 64] >> bin % 64 & 1;
}

static Hole first_hole(const martlet_lua *engine, size_t bin) {
  Hole hole;
  memcpy(&hole, (const char *)engine + engine->holes[bin], sizeof hole);
  return hole;
}

// The first filled bin from `bin` on, or HOLE_BIN_COUNT.
static size_t next_filled_bin(const martlet_lua *engine, size_t bin) {
  for (; bin < HOLE_BIN_COUNT; bin = (bin | 63) + 1) {
    uint64_t bits = engine->run.filled_bins[bin / 64] >> bin % 64;
    if (bits) return bin + (size_t)__builtin_ctzll(bits);
  }
  return HOLE_BIN_COUNT;
}

void martlet_lua_add_hole(martlet_lua *engine, char *start, size_t count) {
  size_t bin = bin_of(count);
  memcpy(start, &(Hole){is_filled(engine, bin) ? engine->holes[bin] : 0, (uint32_t)count}, sizeof(Hole));
  engine->holes[bin] = (uint32_t)(start - (char *)engine);
  engine->run.filled_bins[bin / 64] |= (uint64_t)1 << bin % 64;
  engine->run.may_have_holes = true;
}

void *martlet_lua_take_from_hole(martlet_lua *engine, size_t count) {
  size_t bin = bin_of(count);
  // A hole of the block's own bin may be too small. Trying only the first keeps the time constant.
  if (!is_filled(engine, bin) || first_hole(engine, bin).count < count) bin = next_filled_bin(engine, bin + 1);
  if (bin == HOLE_BIN_COUNT) return NULL;
  char *block = (char *)engine + engine->holes[bin];
  Hole hole = first_hole(engine, bin);
  engine->holes[bin] = hole.next;
  if (hole.next == 0) engine->run.filled_bins[bin / 64] &= ~((uint64_t)1 << bin % 64);
  if (hole.count > count) martlet_lua_add_hole(engine, block + count, hole.count - count);
  return block;
}
