#pragma once

/// The abbreviated commit that the program was built from, or "unknown".
const char *_Nonnull martlet_commit(void);
