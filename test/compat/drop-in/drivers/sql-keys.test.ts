/** `PRAGMA key` and `ATTACH … KEY` in each driver. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { ensureBuilt } from '../../../support/build.ts';
import { scratchDirectory, type Variables } from '../../../support/driver-process.ts';
import { startApplication, startCluster } from '../../../support/file-application.ts';

ensureBuilt();

const STATEMENTS = [
  "PRAGMA KEY = 'hunter2'",
  "PRAGMA main.rekey('hunter2')",
  "PRAGMA hexkey = '00'",
  "ATTACH 'b.db' AS key KEY 'hunter2'",
];

/** Returns the distinct outcomes of the statements. An empty key, and one for a memory database, never fail. */
const PROGRAM = `
  const require = process.getBuiltinModule('node:module').createRequire(process.cwd() + '/');
  const { promisify } = require('node:util');
  const { Database: Callbacks } = require('sqlite3');
  const classes = [DatabaseSync, Callbacks, require('better-sqlite3'), require('bun:sqlite').Database, require('libsql')];
  const outcomes = new Set();
  new DatabaseSync(':memory:').exec("PRAGMA key = 'hunter2'");
  for (const Database of classes) {
    const db = new Database('a.db');
    const exec = async (sql) => (Database === Callbacks ? promisify(db.exec) : db.exec).call(db, sql);
    await exec("PRAGMA key = ''; ATTACH ':memory:' AS plain KEY ''");
    for (const sql of ${JSON.stringify(STATEMENTS)})
      outcomes.add(await exec(sql).then(() => 'accepted', ({ message }) =>
        (/does not encrypt.*QUORLITE_ENCRYPTION_KEY/.test(message) ? 'refused' : message)));
  }
  return [...outcomes]`;

const KEY = { QUORLITE_CONFIG: 'key.toml' };
const LOCAL = { QUORLITE_REPLICATED_FILES: 'c.db', QUORLITE_LOCAL_FILES: 'a.db,b.db' };

describe('a key in SQL', { timeout: 120_000 }, () => {
  test.for<[string, string, () => Promise<Variables>]>([
    ['refused', 'by default', async () => ({})],
    ['refused', 'for a local file', async () => ({ ...KEY, ...LOCAL })],
    ['refused', 'by a client', async () => ({ ...KEY, ...(await startCluster()).env })],
    ['accepted', 'by an encrypted node', async () => KEY],
  ])('is %s %s', async ([outcome, , variables]) => {
    const cwd = scratchDirectory();
    writeFileSync(join(cwd, 'key.toml'), `encryptionKey = "${'ab'.repeat(32)}"`);
    const app = startApplication(cwd, await variables());
    expect(await app.run(PROGRAM)).toEqual([outcome]);
    const { message } = await app.failure(`new DatabaseSync('file:a.db?key=hunter2')`);
    expect(message).toContain('does not encrypt');
    const attach = (uri: string) =>
      `new DatabaseSync('a.db').prepare('ATTACH ? AS other').run('${uri}')`;
    const attached = await app.failure(attach('file:b.db?key=hunter2'));
    expect(attached.message).toBe(message);
    await app.run(attach('file:b.db?mode=memory&key=hunter2'));
    await app.end();
    const warnings = app.stderr.match(/is ignored, because QUORLITE_ENCRYPTION_KEY/g) ?? [];
    expect(warnings).toHaveLength(outcome === 'accepted' ? 2 : 0);
    expect(app.stderr + message).not.toContain('hunter2');
  });
});
