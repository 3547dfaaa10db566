/* SQLite's source after the `EDITS` of `build.mjs`, and the functions that `../builds.ts` calls. */
#include <time.h>

#include "options.h"
#include "../../fast/build/bytes.h"

#define EXPORTED __attribute__((visibility("default")))
#define SQLITE_API EXPORTED

/* Returns the seconds by which local time is ahead of UTC. SQLite asks only for the years 1970 to 2037. */
static int (*offsetAt)(int seconds);

static struct tm *toLocalTime(const time_t *utc, struct tm *out) {
  time_t local = *utc + offsetAt(*utc);
  return gmtime_r(&local, out);
}
#define localtime_r toLocalTime

/* Set from the connection before each query of FTS3 or FTS4 is parsed. */
static int parsesStandardFtsSyntax;

/* Returns 0 for a shared memory database of another instance, which would be attached as an empty one. */
static int (*mayAttach)(const char *name);
#define ATTACH_REFUSAL \
  "cannot attach %s: a connection with another main database has it open; use a separate connection for it"

struct Vdbe;
static int isTableInUse(struct Vdbe *caller, int root, int schema);

#include "sqlite3.c"

/* Whether another running statement reads the table, or writes anything. It was compiled for the old columns. */
static int isTableInUse(Vdbe *caller, int root, int schema) {
  for (Vdbe *other = caller->db->pVdbe; other; other = other->pVNext) {
    if (other == caller || other->eVdbeState != VDBE_RUN_STATE) continue;
    if (!other->readOnly) return 1;
    for (Op *op = other->aOp; op < other->aOp + other->nOp; op++) {
      int opens = op->opcode == OP_OpenRead || op->opcode == OP_ReopenIdx;
      if (opens && op->p2 == root && op->p3 == schema) return 1;
    }
  }
  return 0;
}

int sqlite3_vec_init(sqlite3 *db, char **error, const sqlite3_api_routines *api);

int sqlite3_os_end(void) {
  return SQLITE_OK;
}

/* Called once the host's VFS is the default. A connection on `memdb` takes the time and random numbers from it. */
EXPORTED void useHost(int (*timeZone)(int), int (*attachCheck)(const char *)) {
  offsetAt = timeZone;
  mayAttach = attachCheck;
  memdb_vfs.pAppData = sqlite3_vfs_find(0);
}

/* In the order of `COUNTERS` in ../builds.ts. The host reads them after each write, and restores them before a replay. */
EXPORTED i64 *counterAddress(sqlite3 *db, int counter) {
  i64 *counters[] = {&db->lastRowid, &db->nChange, &db->nTotalChange, &db->nDeferredCons, &db->nDeferredImmCons};
  return counters[counter];
}

EXPORTED void setDialect(sqlite3 *db, int likeSkipsBlobs, int hasStandardFtsSyntax) {
  db->likeSkipsBlobs = likeSkipsBlobs;
  db->hasStandardFtsSyntax = hasStandardFtsSyntax;
}

/* The connection has the message of a failure. */
EXPORTED int loadSqliteVec(sqlite3 *db) {
  char *error = 0;
  int rc = sqlite3_vec_init(db, &error, 0);
  sqlite3_free(error);
  return rc;
}
