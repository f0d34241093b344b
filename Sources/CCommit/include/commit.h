#pragma once

extern const char martlet_commit_id[];
