/** The workload for all systems. `hiqlite/src/main.rs` mirrors it in Rust. */
export const CREATE =
  'CREATE TABLE _bench (id INTEGER PRIMARY KEY, ts INTEGER NOT NULL, name TEXT NOT NULL)';
export const INSERT = 'INSERT INTO _bench (id, ts, name) VALUES ($1, $2, $3)';
export const SCAN = 'SELECT sum(length(name)) FROM _bench WHERE id < ?';
export const TRANSACTION_ROWS = 25_000;
/** Puts cycle through a fixed key set, so that a faster cache does not end up with a larger map. */
export const CACHE_KEYS = 100_000;

/** All HTTP requests of a load are identical. */
export const HTTP_INSERT = {
  sql: 'INSERT INTO _bench (ts, name) VALUES (?, ?)',
  params: [1_700_000_000, 'Name 1'],
};
export const HTTP_SELECT = { sql: 'SELECT id, ts, name FROM _bench WHERE id = ?', params: [1] };

let id = 0;

export function nextRow() {
  return [id, 1_700_000_000, `Name ${id++}`];
}

export function nextTransaction() {
  return Array.from({ length: TRANSACTION_ROWS }, nextRow);
}
