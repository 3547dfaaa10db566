/* What the builds in better-sqlite3, node:sqlite, bun:sqlite and sqlite3 have between them. The limits are SQLite's defaults. */
#define SQLITE_DEFAULT_CACHE_SIZE -16000
#define SQLITE_ENABLE_COLUMN_METADATA 1
#define SQLITE_ENABLE_DBSTAT_VTAB 1
#define SQLITE_ENABLE_FTS3 1
#define SQLITE_ENABLE_FTS3_PARENTHESIS 1
#define SQLITE_ENABLE_FTS4 1
#define SQLITE_ENABLE_FTS5 1
#define SQLITE_ENABLE_GEOPOLY 1
#define SQLITE_ENABLE_MATH_FUNCTIONS 1
#define SQLITE_ENABLE_PERCENTILE 1
#define SQLITE_ENABLE_PREUPDATE_HOOK 1
#define SQLITE_ENABLE_RTREE 1
#define SQLITE_ENABLE_SESSION 1
#define SQLITE_ENABLE_STAT4 1
#define SQLITE_ENABLE_UPDATE_DELETE_LIMIT 1
#define SQLITE_SOUNDEX 1

/* As in the official WebAssembly build, so that a connection loses nothing on this one. */
#define SQLITE_DQS 0
#define SQLITE_ENABLE_API_ARMOR 1
#define SQLITE_ENABLE_BYTECODE_VTAB 1
#define SQLITE_ENABLE_DBPAGE_VTAB 1
#define SQLITE_ENABLE_OFFSET_SQL_FUNC 1
#define SQLITE_ENABLE_STMTVTAB 1
#define SQLITE_TEMP_STORE 2
#define SQLITE_USE_URI 1

/* There is no operating system. */
#define SQLITE_OMIT_LOAD_EXTENSION 1
#define SQLITE_OS_OTHER 1
#define SQLITE_THREADSAFE 0
#define HAVE_LOCALTIME_R 1
