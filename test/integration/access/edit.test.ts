/** The `edit` right changes rows and nothing else, and all replicas agree on what it did. */
import { expect, test } from 'vitest';
import type { Caller } from '../../../src/api/access/contract.ts';
import { userOf } from '../../../src/api/stream/uploads.ts';
import type { Client } from '../../../src/client/contract.ts';
import { operationBytes } from '../../../src/node/writes/encode-command.ts';
import { ByteReader, type ByteWriter } from '../../../src/wire/bytes.ts';
import { Op, writeOperation } from '../../../src/wire/operation.ts';
import { type CommandOutcome, decodeOutcome } from '../../../src/wire/result.ts';
import {
  NO_POSITION,
  OUTCOMES,
  UPLOAD_HEAD,
  UPLOADED_WRITES,
  WRITE_SEED_BYTES,
} from '../../../src/wire/upload.ts';
import { resultBlob } from '../../../src/wire/upload-results.ts';
import { codeOf, inTransaction, secured } from '../../support/access.ts';
import { engineUnderTest } from '../../support/engine.ts';
import { VirtualObserver } from '../../support/virtual-observers.ts';

const SCHEMA = `
  CREATE TABLE notes (id INTEGER PRIMARY KEY AUTOINCREMENT, text); CREATE INDEX by_text ON notes (text);
  CREATE TABLE tags (note REFERENCES notes ON DELETE CASCADE); CREATE TABLE history (text);
  CREATE TRIGGER log AFTER UPDATE ON notes BEGIN INSERT INTO history VALUES (old.text); END;
  CREATE TABLE ledger (id PRIMARY KEY, cents); INSERT INTO ledger VALUES ('debt', 5000);
  CREATE TRIGGER no_delete BEFORE DELETE ON ledger BEGIN SELECT RAISE(ABORT, 'append only'); END;
  CREATE VIEW texts AS SELECT text FROM notes;`;
const SEARCH = 'CREATE VIRTUAL TABLE docs USING fts5 (text)';

const REWRITE = "INSERT OR REPLACE INTO ledger VALUES ('debt', 0)";

const APPEND = 'INSERT OR REPLACE INTO ledger VALUES (random(), 1)';

const ALLOWED = [
  APPEND,
  "INSERT OR IGNORE INTO ledger VALUES ('debt', 0)",
  "INSERT INTO notes (text) VALUES ('a') RETURNING id",
  'WITH n AS (SELECT max(id) FROM notes) INSERT INTO tags SELECT * FROM n',
  "UPDATE notes SET text = (SELECT value FROM json_each('[1]'))",
  'REPLACE INTO history SELECT * FROM texts',
  'DELETE FROM notes',
  'PRAGMA table_info(notes)',
  'PRAGMA foreign_keys = ON',
];
const REFUSED = [
  REWRITE,
  'CREATE TABLE more (a)',
  '/* rows */ ; create table more as select 1',
  'CREATE TEMP TABLE more (a)',
  'CREATE INDEX more ON tags (note)',
  'CREATE VIEW more AS SELECT 1',
  'CREATE TRIGGER more AFTER INSERT ON notes BEGIN DELETE FROM tags; END',
  'ALTER TABLE notes ADD more',
  'ALTER TABLE history RENAME TO more',
  'DROP TABLE history',
  'DROP INDEX by_text',
  'DROP TRIGGER log',
  'DROP VIEW texts',
  'PRAGMA user_version = 7',
  'PRAGMA application_id = 7',
  'PRAGMA optimize',
  'ANALYZE',
  'REINDEX',
  'VACUUM',
  'UPDATE sqlite_sequence SET seq = 1000',
  'DELETE FROM sqlite_schema',
  'DELETE FROM quorlite_migrations',
];

const WAYS: { readonly [name: string]: (db: Client, sql: string) => Promise<unknown> } = {
  execute: (db, sql) => db.execute(sql),
  slow: (db, sql) => db.execute(sql, [], { slow: true }),
  txn: (db, sql) => db.txn([{ sql: 'DELETE FROM tags WHERE 0' }, { sql }]),
  atomic: (db, sql) => db.batch(`SELECT 1; ${sql}`, { atomic: true }),
  async script(db, sql) {
    for (const result of (await db.batch(sql)).results) if ('error' in result) throw result.error;
  },
  interactive: inTransaction,
};

test('an edit token writes rows in every way, and changes nothing else; its observer agrees', async () => {
  const hasSearch = engineUnderTest().capabilities.fts5;
  const { admin, cluster, pass } = await secured('edit', SCHEMA + (hasSearch ? SEARCH : ''));
  await admin.migrate([{ id: 1, name: 'first', sql: 'SELECT 1' }]);
  const { token } = await admin.tokens.create('device', { rights: ['observe', 'edit'] });
  const db = cluster.connect([1, 2, 3], { token });
  const observer = new VirtualObserver(cluster, { token });
  // From here on, the observer replays entries.
  await pass(2_000);
  const { snapshots } = observer.service.observing().counters;
  const allowed = [...ALLOWED, ...(hasSearch ? ["INSERT INTO docs VALUES ('a')"] : [])];
  const refused = [...REFUSED, ...(hasSearch ? ['DELETE FROM docs_data'] : [])];
  for (const [way, run] of Object.entries(WAYS)) {
    for (const sql of allowed) expect.soft(await codeOf(run(db, sql)), `${way}: ${sql}`).toBe('OK');
    const before = cluster.converge().hash;
    for (const sql of refused) {
      // SQLite or the cluster refuses some of them to every token, before the right is checked.
      const isForNoToken = /TEMP|VACUUM|optimize|sqlite_schema|quorlite_|docs_data/.test(sql);
      const code = await codeOf(run(db, sql));
      if (!isForNoToken || !code.startsWith('SQL_'))
        expect.soft(code, `${way}: ${sql}`).toBe('FORBIDDEN');
    }
    expect(cluster.converge().hash, way).toBe(before);
  }
  expect(await codeOf(db.execute('VACUUM'))).toBe('FORBIDDEN');
  const withoutKeys = 'PRAGMA foreign_keys = OFF; DELETE FROM notes';
  expect(await codeOf(db.batch(withoutKeys, { atomic: true }))).toBe('FORBIDDEN');

  const forwarded = (sql: string) =>
    new Promise((resolve) => {
      const operation = (out: ByteWriter) => writeOperation(out, { op: 'execute', sql });
      observer.service.write({ code: Op.execute, operation, timeoutMs: 10_000 }, resolve);
    });
  expect(await forwarded("INSERT INTO history VALUES ('forwarded')")).toMatchObject({ ok: true });
  expect(await forwarded('DROP TABLE history')).toMatchObject({ error: { code: 'FORBIDDEN' } });
  // An upload of offline writes, from a device that skips its own checks.
  const writes = ['DROP TABLE history', REWRITE, APPEND, 'DELETE FROM tags'].map((sql, i) => ({
    sequence: i + 1,
    time: 0,
    seed: new Uint8Array(WRITE_SEED_BYTES),
    isRejected: false,
    body: operationBytes((out) => writeOperation(out, { op: 'execute', sql })),
  }));
  function operation(out: ByteWriter): void {
    out.u8(Op.upload);
    UPLOAD_HEAD.write(out, {
      cluster: observer.service.observing().history,
      user: userOf({ holder: { kind: 'token', name: 'device' } } as Caller),
      epoch: '',
      after: NO_POSITION,
    });
    UPLOADED_WRITES.write(out, writes);
  }
  const upload = await new Promise<CommandOutcome>((resolve) =>
    observer.service.write({ code: Op.upload, operation, timeoutMs: 10_000 }, resolve),
  );
  if (!upload.ok) throw upload.error;
  const outcomes = OUTCOMES.read(new ByteReader(resultBlob(upload.result))).map((bytes) =>
    decodeOutcome(bytes),
  );
  expect(outcomes).toMatchObject([
    { error: { code: 'FORBIDDEN' } },
    { error: { code: 'FORBIDDEN' } },
    { ok: true },
    { ok: true },
  ]);

  observer.converge();
  expect(observer.rows("SELECT 1 FROM history WHERE text = 'forwarded'")).toEqual([[1]]);
  expect(observer.service.observing().counters).toMatchObject({ repairs: 0, snapshots });
});

test('an edit token reads caches, counters, topics and locks, but changes none', async () => {
  const { holder } = await secured('edit modules');
  const db = await holder('device', { rights: ['edit'] });
  const writes = [
    db.cache('c').set('k', 1),
    db.cache('c', { volatile: true }).set('k', 1),
    db.lock('l'),
    db.notify('t', 1),
    db.txn([{ sql: 'DELETE FROM t' }, { counter: 'c', add: 1 }]),
    db.migrate([{ id: 1, name: 'rows', sql: 'DELETE FROM t' }]),
    db.tokens.create('more', { rights: ['write'] }),
  ];
  expect(await Promise.all(writes.map(codeOf))).toEqual(writes.map(() => 'FORBIDDEN'));
  expect([await db.locks(), await db.topics()]).toEqual([[], []]);
  expect(await db.queryValue('SELECT count(*) FROM sqlite_schema')).toBe(1);
});
