/**
 * Shared helpers for the import tests. `sqlite3` creates the input files and checks the results.
 */
import { readFileSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { expect } from 'vitest';
import type { Client, ImportOptions, QuorliteError } from '../../src/exports/index.ts';
import { contentOf, scratch, sqlite3 } from './exports.ts';

export function bytes(text: string): Uint8Array {
  return new TextEncoder().encode(text);
}

/** Creates a SQLite file from `sql` and returns its path. */
export function fileWith(sql: string): string {
  const path = scratch()('app.db');
  sqlite3(path, sql);
  return path;
}

/** Creates a SQLite file from `sql` and returns its bytes. */
export function bytesWith(sql: string): Uint8Array {
  return readFileSync(fileWith(sql));
}

/** Exports the database to a file and returns its path. */
export async function exported(db: Client): Promise<string> {
  const path = scratch()('out.db');
  await writeFile(path, db.export());
  return path;
}

/** Expects the database to have exactly the content of the file. */
export async function expectEqual(db: Client, file: string): Promise<void> {
  expect(contentOf(await exported(db))).toEqual(contentOf(file));
}

/** All values of a query. */
export async function values(db: Client, sql: string): Promise<unknown[]> {
  return (await db.queryRaw(sql)).rows.flat();
}

/** Names in the schema, except SQLite's internal ones. */
export function names(db: Client): Promise<unknown[]> {
  return values(db, "SELECT name FROM sqlite_schema WHERE name NOT GLOB 'sqlite_*' ORDER BY 1");
}

/** Code, message and hint of a failure. */
export function refusal(call: Promise<unknown>): Promise<string> {
  return call.then(
    () => 'no failure',
    ({ code, message, hint }: QuorliteError) => `${code} ${message} | ${hint}`,
  );
}

/** A dump of the table `big`, with its index. */
export function bigDump(rows: number, width: number = 8): Uint8Array {
  const inserts = Array.from(
    { length: rows },
    (_, i) => `INSERT INTO big VALUES(${i + 1},'${String(i).padStart(width, '-')}');\n`,
  );
  return bytes(
    `PRAGMA foreign_keys=OFF;\nBEGIN TRANSACTION;\nCREATE TABLE big (id INTEGER PRIMARY KEY AUTOINCREMENT, v UNIQUE);\n${inserts.join('')}COMMIT;\n`,
  );
}

/** Options that call `act` once, when the given fraction of the rows is loaded. */
export function atShare(share: number, act: () => void): ImportOptions {
  let isDone = false;
  return {
    onProgress({ phase, rows, totalRows }) {
      if (isDone || phase !== 'loading' || rows < share * totalRows!) return;
      isDone = true;
      act();
    },
  };
}

/** Leaves an import unfinished. */
export async function breakOff(
  db: Client,
  input: Uint8Array,
  share: number,
  options?: ImportOptions,
): Promise<void> {
  const stop = new AbortController();
  const call = db.import(input, {
    ...options,
    ...atShare(share, () => stop.abort()),
    signal: stop.signal,
  });
  expect(await refusal(call)).toMatch(/^ABORTED .* again to resume$/);
}
