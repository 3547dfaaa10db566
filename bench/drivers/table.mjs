/** The table that `drivers.mjs` writes. */
export const ROWS_PER_MB = 4300;
/** Changes every row, and keeps its length. */
export const UPDATE = 'UPDATE t SET b = char(97 + abs(random()) % 26) || substr(b, 1, 199)';

export function createTable(name) {
  return `CREATE TABLE ${name} (id INTEGER PRIMARY KEY, a, b); CREATE INDEX ${name}_a ON ${name} (a)`;
}

export function fillTable(rows) {
  return `DROP INDEX t_a;
    WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT ${rows})
      INSERT INTO t SELECT i, abs(random()) % 1000000, printf('%.200c', 'x') FROM n;
    CREATE INDEX t_a ON t (a)`;
}
