#include "commit.h"

// Written by the CommitStamp plugin.
#if __has_include("../../.build/commit_id.h")
#include "../../.build/commit_id.h"
#else
#define MARTLET_COMMIT "unknown"
#endif

const char martlet_commit_id[] = MARTLET_COMMIT;
