/* The options of SQLite's official WebAssembly build, so that SQL sees no difference, and no operating system. */
#define SQLITE_DEFAULT_CACHE_SIZE -16384
#define SQLITE_DEFAULT_PAGE_SIZE 8192
#define SQLITE_DQS 0
#define SQLITE_ENABLE_API_ARMOR 1
#define SQLITE_ENABLE_BYTECODE_VTAB 1
#define SQLITE_ENABLE_COLUMN_METADATA 1
#define SQLITE_ENABLE_DBPAGE_VTAB 1
#define SQLITE_ENABLE_DBSTAT_VTAB 1
#define SQLITE_ENABLE_FTS5 1
#define SQLITE_ENABLE_MATH_FUNCTIONS 1
#define SQLITE_ENABLE_OFFSET_SQL_FUNC 1
#define SQLITE_ENABLE_PERCENTILE 1
#define SQLITE_ENABLE_PREUPDATE_HOOK 1
#define SQLITE_ENABLE_RTREE 1
#define SQLITE_ENABLE_SESSION 1
#define SQLITE_ENABLE_STMTVTAB 1
#define SQLITE_ENABLE_UNKNOWN_SQL_FUNCTION 1
#define SQLITE_MAX_ALLOCATION_SIZE 0x1fffffff
#define SQLITE_OMIT_DEPRECATED 1
#define SQLITE_OMIT_LOAD_EXTENSION 1
#define SQLITE_OMIT_SHARED_CACHE 1
#define SQLITE_OMIT_UTF16 1
#define SQLITE_STRICT_SUBTYPE 1
#define SQLITE_TEMP_STORE 2
#define SQLITE_THREADSAFE 0
#define SQLITE_USE_URI 1

#define SQLITE_OS_OTHER 1

/* `PRAGMA compile_options` describes the cluster's engine, whichever build runs it, so it names the official compiler. */
#undef __clang_major__
#undef __clang_minor__
#undef __clang_patchlevel__
#define __clang_major__ 24
#define __clang_minor__ 0
#define __clang_patchlevel__ 0
