/*
 * SQLite's source after the `EDITS` of `build.mjs`, with the functions that scan large values charged as
 * `../../sqlite/trampolines.wat` charges them in the official build.
 * Here that needs no call into another module and no probed addresses.
 */
#include "options.h"
#include "bytes.h"
#include "text.h"
#include "sqlite3.c"

#include "page-cache.h"
#include "rowid-search.h"
#include "rows.h"
#include "sorter.h"

#define UNIT_BITS 16

/* The host's progress handler: returns whether the read is past its deadline, or may be after the given units of pattern matching. */
static int (*isOver)(void *);
/* Bytes left over from the last whole unit. */
static u32 rest;

/* Asking for the size of other types would convert them to text. */
INLINE u64 sizeOf(sqlite3_value *value) {
  int type = sqlite3_value_type(value);
  return type == SQLITE_TEXT || type == SQLITE_BLOB ? sqlite3_value_bytes(value) : 0;
}

INLINE int mayLookAt(u64 bytes, int isPattern) {
  bytes += rest;
  rest = bytes & ((1 << UNIT_BITS) - 1);
  uptr units = bytes >> UNIT_BITS;
  return units == 0 || !isOver((void *)(isPattern ? units : 0));
}

#define FIRST (argc > 0 ? sizeOf(argv[0]) : 0)
#define CHARGED(each)                               \
  each(likeFunc, sizeOf(argv[0]) * sizeOf(argv[1])) \
  each(lengthFunc, FIRST)                           \
  each(substrFunc, FIRST)                           \
  each(jsonExtractFunc, FIRST)                      \
  each(jsonTypeFunc, FIRST)                         \
  each(jsonArrayLengthFunc, FIRST)                  \
  each(jsonValidFunc, FIRST)

#define DEFINE(original, bytes)                                                             \
  static void original##Charged(sqlite3_context *context, int argc, sqlite3_value **argv) { \
    if (mayLookAt(bytes, original == likeFunc)) original(context, argc, argv);              \
    else sqlite3_result_error_code(context, SQLITE_INTERRUPT);                              \
  }
CHARGED(DEFINE)

#define REPLACE(original, bytes) \
  if (function->xSFunc == original) function->xSFunc = original##Charged;

/* Called once SQLite has started, by instances that read. */
void chargeFunctions(int (*progress)(void *)) {
  isOver = progress;
  for (int i = 0; i < SQLITE_FUNC_HASH_SZ; i++) {
    for (FuncDef *named = sqlite3BuiltinFunctions.a[i]; named; named = named->u.pHash) {
      /* It shares its code with json_extract, and is not charged in the official build. */
      if (strcmp(named->zName, "jsonb_extract") == 0) continue;
      for (FuncDef *function = named; function; function = function->pNext) {
        CHARGED(REPLACE)
      }
    }
  }
}
