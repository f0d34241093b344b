#define XXH_INLINE_ALL
// Swift's importer defines __NO_INLINE__, which would turn the inlining of short keys off.
#define XXH_NO_INLINE_HINTS 0
#include <xxhash.h>
