/**
 * Shared helpers for the export tests: a node, a temporary directory, and the local `sqlite3` as
 * the reference.
 */
import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished } from 'vitest';
import { type Client, startNode } from '../../src/exports/index.ts';
import { type CommandResult, runHere } from './cli.ts';

/** Whether `sqlite3` is missing, so that tests that need it are skipped. */
export const NO_SQLITE: boolean = spawnSync('sqlite3', ['--version']).status !== 0;

/** Runs a script in `sqlite3` and returns its output. */
export function sqlite3(file: string, input: string | Uint8Array): string {
  const options = { input, encoding: 'utf8', stdio: 'pipe', maxBuffer: 2 ** 28 } as const;
  const ended = spawnSync('sqlite3', ['-bail', '-cmd', 'PRAGMA synchronous=OFF', file], options);
  // Prefer its stderr: if it exits before reading its input, the pipe breaks too.
  if (ended.status !== 0 || ended.error) throw new Error(ended.stderr || String(ended.error));
  return ended.stdout.trim();
}

/** From SQLite 3.55, an FTS5 rebuild raises a counter in these four bytes. The change is never committed. */
const WITHOUT_COOKIE = `
.dbconfig defensive off
BEGIN; UPDATE search_data SET block = substr(block, 5) WHERE id = 10;`;

/**
 * Returns the schema, the counters, and a hash of each table's values and types. Fails for a
 * corrupt file.
 */
export function contentOf(file: string): string[] {
  expect(sqlite3(file, 'PRAGMA integrity_check')).toBe('ok');
  const counts = sqlite3(file, "SELECT 1 FROM sqlite_schema WHERE name = 'sqlite_sequence'");
  const search = sqlite3(file, "SELECT 1 FROM sqlite_schema WHERE name = 'search_data'");
  const script = `SELECT type, name, sql FROM sqlite_schema WHERE tbl_name NOT GLOB 'sqlite_*' ORDER BY 2, 1;
    ${counts && 'SELECT * FROM sqlite_sequence ORDER BY name;'} PRAGMA user_version;
    ${search && WITHOUT_COOKIE}\n.sha3sum %`;
  return sqlite3(file, script).split(/\r?\n/);
}

/** Returns a function that builds paths in a directory that is removed after the test. */
export function scratch(): (name?: string) => string {
  const folder = mkdtempSync(join(tmpdir(), 'quorlite-export-'));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  return (name = '') => join(folder, name);
}

/** A node that is shut down after the test. */
export interface TestNode {
  readonly db: Client;
  readonly url: string;
  /** Runs a command against it. */
  cli(...args: string[]): Promise<CommandResult>;
  /** Runs a command that must succeed, and returns all its output. */
  ok(...args: string[]): Promise<string>;
}

/** Starts a node with `sql` applied. */
export async function nodeWith(sql: string = ''): Promise<TestNode> {
  const node = await startNode({
    dataDir: scratch()(),
    log: 'silent',
    sync: 'os',
    listen: '127.0.0.1:0',
    // A node from the sources has no threads, so a quarter of this limits a check of a whole table.
    electionMs: 20_000,
  });
  onTestFinished(() => node.shutdown());
  if (sql !== '') await node.client.migrate([{ id: 1, name: 'first', sql }]);
  const cli: TestNode['cli'] = (...args) => runHere([...args, node.url!]);
  async function ok(...args: string[]): Promise<string> {
    const { code, stdout, stderr } = await cli(...args);
    expect(code, stderr).toBe(0);
    return stdout + stderr;
  }
  return { db: node.client, url: node.url!, cli, ok };
}

/** The numbers from 1 as the table `n (i)`. */
export function numbers(count: number): string {
  return `WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < ${count})`;
}

/** Schema and data that are hard to export and import. */
export const AWKWARD: string = `
CREATE TABLE child (id INTEGER PRIMARY KEY AUTOINCREMENT, parent REFERENCES parent, twice AS (id * 2), seen TEXT);
CREATE TABLE parent (name TEXT PRIMARY KEY, favourite REFERENCES child) WITHOUT ROWID;
INSERT INTO parent VALUES ('a', NULL);
INSERT INTO child (id, parent) VALUES (1, 'a'), (70, 'a');
DELETE FROM child WHERE id = 70;
UPDATE parent SET favourite = 1;
CREATE TRIGGER stamp AFTER INSERT ON CHILD BEGIN UPDATE child SET seen = 'again'; END;
CREATE TABLE "../odd ""name"", 1" ("a,b", "2" TEXT, "=c" REAL, d NUMERIC);
INSERT INTO "../odd ""name"", 1" SELECT column1, column1, column1, column1 FROM (VALUES (NULL), (''), (' '), (1), (1.0), ('1'),
  ('007'), (-0.0), (0.1), (1e300), (9e999), (-9e999), (9223372036854775807), (-9223372036854775808), (9007199254740992.0), (x''),
  (x'00ff'), ('X''00'''), ('NULL'), ('=1+1'), ('it''s "so"; 😀'), ('a' || char(13, 10) || 'b'), ('\\r' || char(13)), ('a' || char(0) || 'b'));
CREATE TABLE single (only);
INSERT INTO single VALUES (NULL), ('a;b'), (''), (NULL);
CREATE TABLE empty (a UNIQUE, b);
CREATE TABLE notes (text);
INSERT INTO notes (rowid, text) VALUES (5, 'five apples'), (9, 'nine pears');
CREATE INDEX by_text ON notes (text DESC);
CREATE VIRTUAL TABLE search USING fts5(text, content='notes');
INSERT INTO search (search) VALUES ('rebuild');
CREATE VIRTUAL TABLE boxes USING rtree(id, low, high);
INSERT INTO boxes VALUES (1, 0.5, 2);
CREATE VIEW names AS SELECT name FROM parent -- of all
;
PRAGMA user_version = 7;`;
