// What the files of the library `cjson` share.
#ifndef CLUA_CJSON_H
#define CLUA_CJSON_H

#include "libraries.h"

// No setting allows deeper nesting than this, so that the recursion stays within 512 KiB of C stack.
#define MARTLET_LUA_JSON_DEPTH_LIMIT 2000

// The values of `encode_invalid_numbers`, which says what is written for NaN and infinity.
enum { MARTLET_LUA_JSON_REFUSE, MARTLET_LUA_JSON_WRITE_NAME, MARTLET_LUA_JSON_WRITE_NULL };

// Each field has the name of the function that sets it.
typedef struct {
  // False until the defaults are filled in.
  bool is_filled;
  // The three arguments of `encode_sparse_array`.
  int sparse_convert, sparse_ratio, sparse_safe;
  int encode_max_depth;
  int decode_max_depth;
  int encode_number_precision;
  // Only reported: no buffer is kept.
  int encode_keep_buffer;
  int encode_invalid_numbers;
  int decode_invalid_numbers;
} martlet_lua_json_settings;

// Pushes the JSON text of the value on top of the stack.
void martlet_lua_json_encode(lua_State *L, const martlet_lua_json_settings *settings);
// Pushes the value that `text` describes. The text must end with a zero byte, and is read up to the first one.
void martlet_lua_json_decode(lua_State *L, const martlet_lua_json_settings *settings, const char *text);

#endif
