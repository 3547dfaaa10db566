/** The open flags and result codes that the `sqlite3` package exports. */

/** Opens the database read-only: writes fail with `SQLITE_READONLY`. */
export const OPEN_READONLY = 0x1;
/** Opens the database for reads and writes. */
export const OPEN_READWRITE = 0x2;
/** With a file name, creates the database if it does not exist. */
export const OPEN_CREATE = 0x4;
/** Interprets the file name as a URI. */
export const OPEN_URI = 0x40;
/** Accepted, but has no effect. */
export const OPEN_FULLMUTEX = 0x10000;
/** With a file name, uses SQLite's shared cache. */
export const OPEN_SHAREDCACHE = 0x20000;
/** Accepted, but has no effect. */
export const OPEN_PRIVATECACHE = 0x40000;

/** The `errno` of `SQLITE_OK`. */
export const OK = 0;
/** The `errno` of `SQLITE_ERROR`. */
export const ERROR = 1;
/** The `errno` of `SQLITE_INTERNAL`. */
export const INTERNAL = 2;
/** The `errno` of `SQLITE_PERM`. */
export const PERM = 3;
/** The `errno` of `SQLITE_ABORT`. */
export const ABORT = 4;
/** The `errno` of `SQLITE_BUSY`. */
export const BUSY = 5;
/** The `errno` of `SQLITE_LOCKED`. */
export const LOCKED = 6;
/** The `errno` of `SQLITE_NOMEM`. */
export const NOMEM = 7;
/** The `errno` of `SQLITE_READONLY`. */
export const READONLY = 8;
/** The `errno` of `SQLITE_INTERRUPT`. */
export const INTERRUPT = 9;
/** The `errno` of `SQLITE_IOERR`. */
export const IOERR = 10;
/** The `errno` of `SQLITE_CORRUPT`. */
export const CORRUPT = 11;
/** The `errno` of `SQLITE_NOTFOUND`. */
export const NOTFOUND = 12;
/** The `errno` of `SQLITE_FULL`. */
export const FULL = 13;
/** The `errno` of `SQLITE_CANTOPEN`. */
export const CANTOPEN = 14;
/** The `errno` of `SQLITE_PROTOCOL`. */
export const PROTOCOL = 15;
/** The `errno` of `SQLITE_EMPTY`. */
export const EMPTY = 16;
/** The `errno` of `SQLITE_SCHEMA`. */
export const SCHEMA = 17;
/** The `errno` of `SQLITE_TOOBIG`. */
export const TOOBIG = 18;
/** The `errno` of `SQLITE_CONSTRAINT`. */
export const CONSTRAINT = 19;
/** The `errno` of `SQLITE_MISMATCH`. */
export const MISMATCH = 20;
/** The `errno` of `SQLITE_MISUSE`. */
export const MISUSE = 21;
/** The `errno` of `SQLITE_NOLFS`. */
export const NOLFS = 22;
/** The `errno` of `SQLITE_AUTH`. */
export const AUTH = 23;
/** The `errno` of `SQLITE_FORMAT`. */
export const FORMAT = 24;
/** The `errno` of `SQLITE_RANGE`. */
export const RANGE = 25;
/** The `errno` of `SQLITE_NOTADB`. */
export const NOTADB = 26;
