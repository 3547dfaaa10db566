/** Constants of SQLite's C interface. */

/** The result codes that the host inspects. */
export const SQLITE = {
  OK: 0,
  ERROR: 1,
  INTERNAL: 2,
  BUSY: 5,
  NOMEM: 7,
  READONLY: 8,
  INTERRUPT: 9,
  IOERR: 10,
  CORRUPT: 11,
  NOTFOUND: 12,
  FULL: 13,
  CANTOPEN: 14,
  TOOBIG: 18,
  MISMATCH: 20,
  MISUSE: 21,
  AUTH: 23,
  RANGE: 25,
  NOTADB: 26,
  ROW: 100,
  DONE: 101,
  CORRUPT_VTAB: 267,
  IOERR_SHORT_READ: 522,
  CORRUPT_SEQUENCE: 523,
  IOERR_NOMEM: 3082,
} as const;

/** Results of `sqlite3_value_type`. */
export const VALUE_TYPE = { INTEGER: 1, REAL: 2, TEXT: 3, BLOB: 4, NULL: 5 } as const;

/** The destructor that makes SQLite copy a value. */
export const TRANSIENT = -1;

// Flags of `sqlite3_create_function_v2`.
export const UTF8 = 1;
export const DETERMINISTIC = 0x800;
export const DIRECT_ONLY = 0x80000;
export const INNOCUOUS = 0x200000;
