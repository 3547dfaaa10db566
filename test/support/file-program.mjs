/** An application for `DriverProcess` that uses `node:sqlite` and `node:fs`. It runs with or without `quorlite/register`. */
import * as children from 'node:child_process';
import * as fs from 'node:fs';
import { createInterface } from 'node:readline';
import { DatabaseSync } from 'node:sqlite';
import { pipeline } from 'node:stream/promises';

function withFile(path, work, options = {}) {
  const db = new DatabaseSync(path, options);
  try {
    return work(db);
  } finally {
    db.close();
  }
}

function insert(db, value) {
  db.exec('CREATE TABLE IF NOT EXISTS t (value, padding)');
  db.prepare('INSERT INTO t VALUES (?, zeroblob(3000))').run(value);
}

function valuesOf(db) {
  if (db.prepare("SELECT 1 FROM sqlite_schema WHERE name = 't'").get() === undefined) return [];
  return db
    .prepare('SELECT value FROM t ORDER BY rowid')
    .all()
    .map(({ value }) => value);
}

const SCOPE = {
  self: {},
  fs,
  children,
  pipeline,
  DatabaseSync,
  withFile,
  insert,
  valuesOf,
  add: (path, value) => withFile(path, (db) => insert(db, value)),
  values: (path) => withFile(path, valuesOf, { readOnly: true }),
};

for await (const line of createInterface({ input: process.stdin })) {
  const body = `return (async () => {${JSON.parse(line)}})()`;
  const result = await new Function(...Object.keys(SCOPE), body)(...Object.values(SCOPE)).then(
    (value) => ({ value }),
    (error) => ({ error: { code: error.code, message: error.message } }),
  );
  fs.writeSync(1, `${JSON.stringify(result)}\n`);
}
