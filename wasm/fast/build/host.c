/* The functions that the host needs beyond SQLite's C interface, named as in the official build. */
#include <stdint.h>
#include <time.h>

#undef hidden /* Defined for the header of musl. */
#include "sqlite3.h"

#define WASM_PAGE 65536
/* See `blockAt` in bytes.h. */
#define OVERREAD_BYTES 16

__attribute__((import_name("emscripten_resize_heap"))) int growTo(uintptr_t bytes);

/* `malloc` gets memory from the host, which grows it in large steps and up to its bound. */
void *sbrk(intptr_t more) {
  static uintptr_t end;
  if (end == 0) end = __builtin_wasm_memory_size(0) * WASM_PAGE;
  uintptr_t start = end;
  if (more < 0 || !growTo(start + more + OVERREAD_BYTES)) return (void *)-1;
  end += more;
  return (void *)start;
}

__attribute__((import_name("_localtime_js"))) int toLocalTime(time_t utc, struct tm *out);

/* The time zone is the host's, as in the official build. */
struct tm *localtime(const time_t *utc) {
  static struct tm local;
  toLocalTime(*utc, &local);
  return &local;
}

static int noRandomness(sqlite3_vfs *vfs, int bytes, char *out) {
  return 0;
}

/* The host registers its VFS later, but SQLite needs one to initialize. */
int sqlite3_os_init(void) {
  static sqlite3_vfs none = {.iVersion = 1, .mxPathname = 64, .zName = "none", .xRandomness = noRandomness};
  return sqlite3_vfs_register(&none, 1);
}

int sqlite3__wasm_config_i(int option, int value) {
  return sqlite3_config(option, value);
}

int sqlite3__wasm_db_config_ip(sqlite3 *db, int option, int value, int *out) {
  return sqlite3_db_config(db, option, value, out);
}

int sqlite3__wasm_vtab_config(sqlite3 *db, int option, int value) {
  return sqlite3_vtab_config(db, option, value);
}

void *emscripten_stack_get_current(void) {
  return __builtin_frame_address(0);
}
