/** A damaged page fails statements equally on every replica, and stops none (rule C7, decision 0056). */
import { describe, expect, onTestFinished, test } from 'vitest';
import { seeds } from '../../../test/support/campaign.ts';
import {
  checkpointOf,
  DamageRounds,
  fileOf,
  Replicas,
  withFile,
} from '../../../test/support/damaged-pages.ts';
import { engineUnderTest } from '../../../test/support/engine.ts';
import {
  applyNext,
  execute,
  failure,
  operationBytes,
  raiseLevel,
  resultOf,
  rowsOf,
  TEST_WALL,
  testSeed,
} from '../../../test/support/entries.ts';
import { open } from '../../../test/support/trio.ts';
import { type Engine, wrapEngine } from '../../../wasm/engine.ts';
import { PAGE_SIZE } from '../../../wasm/page-store.ts';
import { WORD } from '../../../wasm/sqlite/control.ts';
import type { WriterConnection } from '../../../wasm/sqlite/writer.ts';
import type { CheckpointContent } from '../../storage/contract.ts';
import { QuorliteError } from '../../util/error.ts';
import { ADD } from '../../wire/modules/counters.ts';
import type { Operation } from '../../wire/operation.ts';
import { CannotApply } from './errors.ts';
import type { TrialEnd } from './trial.ts';

const engine = engineUnderTest();
const CORRUPT = failure('SQL_ERROR', { sqliteCode: 'SQLITE_CORRUPT' });
const NOT_A_DATABASE = failure('SQL_ERROR', { sqliteCode: 'SQLITE_NOTADB' });
const OK = { ok: true };
/** Their roots are the pages 2 and 3. */
const TABLES =
  'CREATE TABLE bad (x); CREATE TABLE good (x); INSERT INTO bad VALUES (zeroblob(100));';
const BAD = execute('INSERT INTO bad VALUES (1)');
const GOOD = execute('INSERT INTO good VALUES (1)');
const READ = { deadlineMs: 10_000, maxRows: Infinity, maxBytes: Infinity };

type Damage = (file: Buffer) => unknown;

const WIPE_BAD: Damage = (file) => file.fill(7, PAGE_SIZE, 2 * PAGE_SIZE);

function damaged(damage: Damage, sql: string = TABLES, level?: number): CheckpointContent {
  const machine = open(engine, null);
  raiseLevel(machine, level);
  resultOf(applyNext(machine, { op: 'batch', sql, atomic: true })[0]);
  const file = Buffer.from(fileOf(machine));
  const checkpoint = checkpointOf(machine);
  machine.close();
  damage(file);
  return withFile(checkpoint, file, engine);
}

function replicasOf(damage: Damage, sql?: string): Replicas {
  const replicas = new Replicas(engine, damaged(damage, sql));
  replicas.addFromSnapshot();
  onTestFinished(() => replicas.close());
  return replicas;
}

describe('a damaged table', () => {
  test('fails only the commands that touch it', () => {
    const replicas = replicasOf(WIPE_BAD);
    const both: Operation = {
      op: 'txn',
      statements: [{ sql: 'INSERT INTO good VALUES (2)' }, { sql: 'DELETE FROM bad' }],
    };
    expect(replicas.apply(GOOD, BAD, both, GOOD)).toMatchObject([OK, CORRUPT, CORRUPT, OK]);
    expect(replicas.apply(execute('VACUUM'))).toMatchObject([CORRUPT]);
    expect(rowsOf(replicas.warm, 'SELECT x FROM good')).toEqual([[1], [1]]);
  });

  test('fails one statement of a batch, and one file of a migration', () => {
    const replicas = replicasOf(WIPE_BAD);
    const scripts = [
      'INSERT INTO good VALUES (1)',
      'DELETE FROM bad',
      'INSERT INTO good VALUES (2)',
    ];
    const error = { code: 'SQL_ERROR', sqliteCode: 'SQLITE_CORRUPT' };
    const [batch, migration] = replicas.apply(
      { op: 'batch', sql: scripts.join(';'), atomic: false },
      { op: 'migrate', migrations: scripts.map((sql, i) => ({ id: i + 1, name: 'a', sql })) },
    );
    expect(resultOf(batch)).toMatchObject({
      results: [{ rowsAffected: 1 }, { error: { ...error, statement: 1 } }, { rowsAffected: 1 }],
    });
    expect(migration).toMatchObject({ error: { ...error, outcome: 'applied' } });
    expect(rowsOf(replicas.warm, 'SELECT x FROM good')).toEqual([[1], [2], [1]]);
  });

  test('fails a trial and a long command', () => {
    const replicas = replicasOf(WIPE_BAD);
    const resolution = { steps: 1000, wall: TEST_WALL, seed: testSeed(1) };
    let end: TrialEnd = null;
    const request = { ...resolution, body: operationBytes(BAD), scope: '', progress() {} };
    replicas.warm.trial(request, (it) => {
      end = it;
    });
    expect(end).toMatchObject({ error: { code: 'SQL_ERROR', sqliteCode: 'SQLITE_CORRUPT' } });
    expect(replicas.apply({ operation: BAD, extras: { resolution } })).toMatchObject([CORRUPT]);
    expect(replicas.apply(GOOD)).toMatchObject([OK]);
  });

  test('fails a read, but not the cursors beside it', () => {
    const { warm } = replicasOf(WIPE_BAD, `${TABLES} INSERT INTO good VALUES (1)`);
    const cursor = warm.openRead({ ...READ, sql: 'SELECT x FROM good' });
    expect(() => rowsOf(warm, 'SELECT * FROM bad')).toThrow(
      expect.objectContaining({ code: 'SQL_ERROR', sqliteCode: 'SQLITE_CORRUPT' }),
    );
    const rows: number[][] = [];
    cursor.next(rows, 10, 1000);
    expect(rows).toEqual([[1]]);
  });

  test('still stops a replica at feature level 4', () => {
    const machine = open(engine, damaged(WIPE_BAD, TABLES, 4));
    onTestFinished(() => machine.close());
    expect(() => applyNext(machine, BAD)).toThrow(CannotApply);
  });
});

test.each<[string, Damage, object]>([
  ['another format', (file) => file.write('Not SQLite'), NOT_A_DATABASE],
  ['another page size', (file) => file.writeUInt16BE(1024, 16), NOT_A_DATABASE],
  ['a WAL header', (file) => file.writeUInt16BE(0x0202, 18), NOT_A_DATABASE],
  ['a later write version', (file) => file.writeUInt8(3, 18), NOT_A_DATABASE],
  ['UTF-16', (file) => file.writeUInt32BE(2, 56), NOT_A_DATABASE],
  ['a later schema format', (file) => file.writeUInt32BE(5, 44), CORRUPT],
  ['missing pages', (file) => file.writeUInt32BE(99, 28), CORRUPT],
  ['a malformed schema', (file) => file.write('TABLF', file.indexOf('TABLE')), CORRUPT],
  // The serial type of the table's name.
  ['a blob as a name', (file) => file.writeUInt8(18, file.indexOf('tablebad') - 4), CORRUPT],
])('a database with %s fails all SQL, but no module operation', (_, damage, expected) => {
  const replicas = replicasOf(damage);
  const add: Operation = { op: 'call', code: ADD.code, params: ['hits', 1] };
  const both: Operation = {
    op: 'txn',
    statements: [{ sql: 'counters.add', params: ['hits', 10], call: true }, { sql: 'SELECT 1' }],
  };
  expect(replicas.apply(GOOD, add, both)).toMatchObject([expected, OK, expected]);
  expect(replicas.apply(add)).toMatchObject([{ result: { result: { rows: [[2]] } } }]);
  for (const sql of ['VACUUM', 'PRAGMA optimize'])
    expect(replicas.apply(execute(sql))).toMatchObject([expected]);
  replicas.inspect();
});

describe('a warm replica does not hide', () => {
  test('a free block inside a row', () => {
    const replicas = replicasOf((file) => {
      file.writeUInt16BE(PAGE_SIZE - 50, PAGE_SIZE + 1);
      file.writeUInt16BE(4, 2 * PAGE_SIZE - 48);
    });
    const overwrite = execute('UPDATE bad SET x = ? WHERE rowid = 1', [
      new Uint8Array(100).fill(255),
    ]);
    const outcomes = [BAD, overwrite, execute('DELETE FROM bad WHERE rowid = 2')].flatMap((one) =>
      replicas.apply(one),
    );
    expect(outcomes).toMatchObject([CORRUPT, CORRUPT, CORRUPT]);
  });

  test('a page of the schema that a write has reused', () => {
    // The definition continues on page 5, and the freelist gets the pages 6 and 7.
    const sql = `${TABLES} CREATE TABLE wide (x /* ${'x'.repeat(4600)} */);
      INSERT INTO good VALUES (zeroblob(9000)); DELETE FROM good`;
    const replicas = replicasOf(
      (file) => file.writeUInt32BE(5, (file.readUInt32BE(32) - 1) * PAGE_SIZE + 8),
      sql,
    );
    expect(replicas.apply(execute('INSERT INTO good VALUES (zeroblob(9000))'))).toMatchObject([OK]);
    expect(replicas.apply(GOOD)).toMatchObject([CORRUPT]);
  });
});

test('a schema whose pages have many parents is not scanned for ever', () => {
  const [levels, children] = [6, 200];
  const replicas = replicasOf((file) => {
    // Each page leads to the next one through all its cells, and the last one is the schema's own leaf.
    const leaf = levels * PAGE_SIZE;
    file.copy(file, leaf, 0, PAGE_SIZE);
    file.copy(file, leaf, 100, 200);
    for (let page = 1; page <= levels; page++) {
      const start = (page - 1) * PAGE_SIZE;
      const header = start || 100;
      file.fill(0, header, start + PAGE_SIZE).writeUInt8(5, header);
      file.writeUInt16BE(children, header + 3);
      file.writeUInt16BE(PAGE_SIZE - 5 * children, header + 5);
      file.writeUInt32BE(page + 1, header + 8);
      for (let i = 0; i < children; i++) {
        file.writeUInt16BE(PAGE_SIZE - 5 * (i + 1), header + 12 + 2 * i);
        file.writeUInt32BE(page + 1, start + PAGE_SIZE - 5 * (i + 1));
      }
    }
  }, 'CREATE TABLE good (x); INSERT INTO good VALUES (zeroblob(30000))');
  expect(replicas.apply(GOOD)).toMatchObject([CORRUPT]);
});

describe('an exception during a page read', () => {
  /** An engine whose writers cannot read the table `bad`. */
  function failing(error: Error): Engine {
    return wrapEngine(engine, {
      openWriter(store, ...rest) {
        const read: typeof store.read = (epoch, offset, out) => {
          if (offset === PAGE_SIZE) throw error;
          return store.read(epoch, offset, out);
        };
        const pages = new Proxy(store, {
          get(target, name) {
            const value = name === 'read' ? read : Reflect.get(target, name);
            return typeof value === 'function' ? value.bind(target) : value;
          },
        });
        return engine.openWriter(pages, ...rest);
      },
    });
  }

  test('is a result if it is a trap', () => {
    const trap = new WebAssembly.RuntimeError('worded by the runtime');
    const machine = open(
      failing(trap),
      damaged(() => {}),
    );
    onTestFinished(() => machine.close());
    const outcomes = applyNext(machine, BAD, GOOD);
    expect(outcomes).toMatchObject([CORRUPT, OK]);
    expect(outcomes[0]).not.toMatchObject({ error: { message: expect.stringMatching(/worded/) } });
  });

  test.each([
    new QuorliteError('CORRUPT', 'a page fails its checksum'),
    new QuorliteError('STORAGE_FAILED', 'a page fails its hash'),
    new RangeError('the stack of this runtime is full'),
  ])('stops the replica if $message', (error) => {
    const machine = open(
      failing(error),
      damaged(() => {}),
    );
    onTestFinished(() => machine.close());
    expect(() => applyNext(machine, BAD)).toThrow(CannotApply);
  });
});

test("reaching the end of SQLite's own stack is a result", () => {
  const shallow = wrapEngine(engine, {
    openWriter(...args) {
      const writer = engine.openWriter(...args) as WriterConnection;
      writer.instance.setWord(WORD.stackFloor, 2 ** 30);
      return writer;
    },
  });
  const machine = open(
    shallow,
    damaged(() => {}),
  );
  onTestFinished(() => machine.close());
  // The engine determines whether its first allocation is in a compilation, which is refused, or in a run.
  const sqliteCode = expect.toBeOneOf(['SQLITE_AUTH', 'SQLITE_CORRUPT']);
  const error = { sqliteCode, outcome: 'not-applied' };
  expect(applyNext(machine, GOOD)).toMatchObject([{ ok: false, error }]);
});

test('a migration with an id beyond 2^53 fails later migrations', () => {
  const replicas = replicasOf((file) => {
    while (file.includes('xuorlite')) file.write('q', file.indexOf('xuorlite'));
  }, 'CREATE TABLE xuorlite_migrations (id, hash); INSERT INTO xuorlite_migrations VALUES (1 << 60, 1)');
  const migrations = [{ id: 1, name: 'a', sql: 'SELECT 1' }];
  expect(replicas.apply({ op: 'migrate', migrations })).toMatchObject([CORRUPT]);
});

test('replicas agree on randomly damaged pages', () => {
  const rounds = new DamageRounds(engine);
  for (const seed of seeds(3)) rounds.run(seed, 5);
  expect(Object.keys(rounds.counts)).toEqual(expect.arrayContaining(['ok', 'SQLITE_CORRUPT']));
}, 900_000);
