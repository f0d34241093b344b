#include "CPrimitives.h"
#include <string.h>

// Table n, counted from 0, has the checksum of each byte followed by n zeros.
static uint16_t tables[8][256];

__attribute__((constructor)) static void makeTables(void) {
  for (int byte = 0; byte < 256; byte++) {
    uint16_t crc = (uint16_t)(byte << 8);
    for (int table = 0; table < 8; table++) {
      for (int bit = 0; bit < 8; bit++) crc = (uint16_t)(crc << 1 ^ (crc & 0x8000 ? 0x1021 : 0));
      tables[table][byte] = crc;
    }
  }
}

// One step, for 4 or 8 bytes: each by a table of its own (Kounavis and Berry, "A systematic approach to building high
// performance software-based CRC generators", 2005).
static inline unsigned step(unsigned crc, const uint8_t *bytes, int count) {
  unsigned next = tables[count - 1][bytes[0] ^ crc >> 8] ^ tables[count - 2][bytes[1] ^ (crc & 0xFF)];
  for (int place = 2; place < count; place++) next ^= tables[count - 1 - place][bytes[place]];
  return next;
}

__attribute__((always_inline)) static inline unsigned crc16(const uint8_t *bytes, size_t count) {
  unsigned crc = 0;
  for (; count >= 8; bytes += 8, count -= 8) crc = step(crc, bytes, 8);
  if (count >= 4) {
    crc = step(crc, bytes, 4);
    bytes += 4;
    count -= 4;
  }
  while (count--) crc = (crc << 8 & 0xFFFF) ^ tables[0][crc >> 8 ^ *bytes++];
  return crc;
}

_Static_assert(__BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__, "a word's lowest byte must come first");

// Where `byte` is first, from `index` on; `count` if nowhere. Passes eight bytes at a time (Warren, Hacker's Delight, 6-1).
static inline size_t find(uint8_t byte, const uint8_t *bytes, size_t index, size_t count) {
  for (; index + 8 <= count; index += 8) {
    uint64_t word;
    memcpy(&word, bytes + index, 8);
    word ^= 0x0101010101010101u * byte;
    uint64_t matches = (word - 0x0101010101010101u) & ~word & 0x8080808080808080u;
    // A borrow can mark bytes behind the first match, but none before it.
    if (matches) return index + (size_t)__builtin_ctzll(matches) / 8;
  }
  while (index < count && bytes[index] != byte) index++;
  return index;
}

static inline martlet_range hashTag(const uint8_t *key, size_t count) {
  // Most tags begin their key.
  size_t start = count > 0 && key[0] == '{' ? 1 : find('{', key, 0, count) + 1;
  size_t end = start < count ? find('}', key, start, count) : count;
  return end > start && end < count ? (martlet_range){start, end} : (martlet_range){0, count};
}

uint16_t martlet_crc16(const void *bytes, size_t byteCount) { return (uint16_t)crc16(bytes, byteCount); }

martlet_range martlet_hash_tag(const void *key, size_t byteCount) { return hashTag(key, byteCount); }

uint16_t martlet_slot(const void *key, size_t byteCount) {
  if (byteCount == 0) return 0;
  martlet_range tag = hashTag(key, byteCount);
  return crc16((const uint8_t *)key + tag.start, tag.end - tag.start) & 0x3FFF;
}
