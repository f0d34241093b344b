#include <stdlib.h>

// The entry point of martlet-testkit. It is null unless tools/package has linked both programs into one file.
extern int martlet_testkit_main(int count, char **arguments) __attribute__((weak));

// Returns only if martlet-testkit is a separate file. A Swift program reads its arguments from the process.
static inline void martlet_run_linked_testkit(void) {
  if (martlet_testkit_main) exit(martlet_testkit_main(0, NULL));
}
