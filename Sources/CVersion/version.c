#include "version.h"

#include "commit.h"

const char *martlet_commit(void) { return martlet_commit_id; }
