/** Common PRAGMAs are emulated identically in reads and writes, or rejected with a hint. */
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { engineUnderTest } from '../../../test/support/engine.ts';
import {
  applyNext,
  execute,
  openTestMachine,
  raiseLevel,
  run,
} from '../../../test/support/entries.ts';
import type { SqlValue } from '../../wire/value.ts';
import type { StateMachine } from '../contract.ts';
import { pragmaAt } from './pragmas.ts';

let machine: StateMachine;
beforeEach(() => {
  machine = openTestMachine();
  run(machine, 'CREATE TABLE t (id INTEGER PRIMARY KEY, a)');
});
afterEach(() => machine.close());

const read = (sql: string) =>
  machine.readNow({ sql, deadlineMs: 1000, maxRows: 200, maxBytes: 10_000 })!;

/** The columns and rows that SQLite itself returns. */
const ANSWERED: readonly (readonly [sql: string, columns: string[], rows: unknown[][]])[] = [
  ['PRAGMA journal_mode = WAL', ['journal_mode'], [['wal']]],
  ['pragma main.journal_mode', ['journal_mode'], [['wal']]],
  ['PRAGMA busy_timeout = 5000', ['timeout'], [[5000]]],
  ['PRAGMA busy_timeout', ['timeout'], [[0]]],
  ['PRAGMA busy_timeout = -1', ['timeout'], [[0]]],
  ['PRAGMA journal_size_limit(64000)', ['journal_size_limit'], [[64000]]],
  ['PRAGMA stats', [], []],
  ['PRAGMA locking_mode', ['locking_mode'], [['normal']]],
  ['PRAGMA synchronous = NORMAL', [], []],
  ['PRAGMA synchronous', ['synchronous'], [[2]]],
  ['PRAGMA cache_size = -64000', [], []],
  ['PRAGMA temp_store(MEMORY)', [], []],
  ['PRAGMA foreign_keys', ['foreign_keys'], [[1]]],
  ['PRAGMA foreign_keys = ON;', [], []],
  ['PRAGMA FOREIGN_KEYS=ON', [], []],
  ['PRAGMA read_uncommitted = true', [], []],
  ['PRAGMA encoding = "UTF-8"', [], []],
  ['PRAGMA encoding', ['encoding'], [['UTF-8']]],
  ['PRAGMA recursive_triggers', ['recursive_triggers'], [[0]]],
  ['PRAGMA case_sensitive_like = off', [], []],
  ['PRAGMA legacy_alter_table = OFF', [], []],
  ['PRAGMA page_size', ['page_size'], [[4096]]],
  ['PRAGMA page_count', ['page_count'], [[2]]],
  ['PRAGMA freelist_count', ['freelist_count'], [[0]]],
  ['PRAGMA schema_version', ['schema_version'], [[1]]],
  ['PRAGMA auto_vacuum', ['auto_vacuum'], [[0]]],
  ['-- drivers ask\nPRAGMA database_list', ['seq', 'name', 'file'], [[0, 'main', '']]],
  [
    'PRAGMA collation_list',
    ['seq', 'name'],
    [
      [0, 'RTRIM'],
      [1, 'NOCASE'],
      [2, 'BINARY'],
    ],
  ],
  ['PRAGMA wal_checkpoint(TRUNCATE)', ['busy', 'log', 'checkpointed'], [[0, 0, 0]]],
  ['PRAGMA user_version', ['user_version'], [[0]]],
  ['PRAGMA max_page_count', ['max_page_count'], [[262_144]]],
];

const REFUSED: readonly (readonly [sql: string, hint: RegExp])[] = [
  ['PRAGMA recursive_triggers = ON', /ON CONFLICT DO UPDATE/],
  ['PRAGMA case_sensitive_like = ON', /GLOB/],
  ['PRAGMA legacy_alter_table = ON', /together with the statements that rename/],
  ['PRAGMA encoding = "UTF-16"', /UTF-8/],
  ['PRAGMA writable_schema = 1', /ALTER/],
  ['PRAGMA query_only(1)', /query/],
  ['PRAGMA main.locking_mode = "exclusive"', /distributed lock/],
  ['PRAGMA data_version', /index/],
  ['PRAGMA max_page_count = 5', /maxPageCount/],
];

describe('PRAGMAs', () => {
  it.each(ANSWERED)('%s is emulated', (sql, columns, rows) => {
    raiseLevel(machine);
    const names = (list: readonly { readonly name: string }[] = []) => list.map(({ name }) => name);
    const asked = read(sql);
    expect([names(asked.columns), asked.rows]).toEqual([columns, rows]);
    const sent = { sql };
    const [written, txn, batch] = applyNext(
      machine,
      execute(sql),
      { op: 'txn', statements: [sent] },
      { op: 'batch', atomic: false, sql },
    ) as unknown as { result: { result: object; results: object[] } }[];
    const result = written!.result.result as ReturnType<typeof run>;
    expect([names(result.columns), result.rows ?? []]).toEqual([columns, rows]);
    expect(result).toMatchObject({ rowsAffected: 0, lastInsertRowid: 0 });
    expect(txn!.result.results).toEqual([result]);
    expect(batch!.result.results).toEqual([result]);
  });

  it.each(REFUSED)('%s is rejected with a hint', (sql, hint) => {
    raiseLevel(machine);
    const refused = {
      code: 'SQL_NOT_ALLOWED',
      sqliteCode: 'SQLITE_AUTH',
      hint: expect.stringMatching(hint),
    };
    expect(applyNext(machine, execute(sql))).toMatchObject([{ ok: false, error: refused }]);
    expect(() => read(sql)).toThrow(expect.objectContaining(refused));
  });

  it('an emulated PRAGMA does not hide a following statement', () => {
    raiseLevel(machine);
    const sql = 'PRAGMA journal_mode = WAL; CREATE TABLE lost (x)';
    const refused = {
      code: 'SQL_ERROR',
      message: expect.stringContaining('more than one'),
      offset: 27,
    };
    const [one, txn, batch] = applyNext(
      machine,
      execute(sql),
      { op: 'txn', statements: [{ sql }] },
      { op: 'batch', atomic: true, sql },
    );
    expect([one, txn]).toMatchObject([{ error: refused }, { error: { ...refused, statement: 0 } }]);
    expect(batch).toMatchObject({
      result: { results: [{ rows: [['wal']] }, { rowsAffected: 0 }] },
    });
    expect(() => read(sql)).toThrow(expect.objectContaining(refused));
    expect(read('SELECT * FROM lost').rows).toEqual([]);
  });

  it('pragma_list works everywhere, and module_list only in reads', () => {
    raiseLevel(machine);
    const listed = read('PRAGMA pragma_list').rows;
    expect(listed).toContainEqual(['table_info']);
    expect(run(machine, 'PRAGMA pragma_list').rows).toEqual(listed);
    const { fts5 } = engineUnderTest().capabilities;
    expect(read('PRAGMA module_list').rows).toContainEqual([fts5 ? 'fts5' : 'fts4']);
    expect(applyNext(machine, execute('PRAGMA module_list'))).toMatchObject([{ ok: false }]);
  });

  it('are emulated in cursors too', () => {
    const cursor = machine.openRead({
      sql: 'PRAGMA page_count',
      deadlineMs: 1000,
      maxRows: 10,
      maxBytes: 1000,
    });
    const rows: SqlValue[][] = [];
    expect([cursor.next(rows, 10, 1000), rows]).toEqual([true, [[2]]]);
    cursor.close();
  });

  it('other PRAGMAs are passed to SQLite or rejected', () => {
    raiseLevel(machine);
    expect(read('PRAGMA table_info(t)').rows).toHaveLength(2);
    for (const sql of [
      'PRAGMA schema_version = 7',
      'PRAGMA no_such_thing',
      'PRAGMA hard_heap_limit = 1',
      'INSERT INTO t (a) SELECT page_count FROM pragma_page_count',
    ]) {
      expect(applyNext(machine, execute(sql)), sql).toMatchObject([
        { ok: false, error: { code: 'SQL_NOT_ALLOWED' } },
      ]);
    }
  });

  it('at feature level 1 writes refuse them, as every release did', () => {
    for (const sql of ['PRAGMA journal_mode', 'PRAGMA page_count', 'PRAGMA foreign_keys = ON']) {
      expect(applyNext(machine, execute(sql), { op: 'batch', atomic: true, sql })).toMatchObject([
        { ok: false, error: { code: 'SQL_NOT_ALLOWED' } },
        { ok: false, error: { code: 'SQL_NOT_ALLOWED' } },
      ]);
    }
    expect(read('PRAGMA journal_mode').rows).toEqual([['wal']]);
  });

  it.each([
    ['SELECT 1', null],
    [' /* x */ PRAGMA "Cache_Size" = -20;', { name: 'cache_size', value: '-20' }],
    ['PRAGMA main.x(y)', { name: 'x', value: 'Y' }],
    ['PRAGMA other.x', null],
    ['PRAGMA x = y z', null],
    ['PRAGMA x(y', null],
    ['PRAGMA', null],
  ])('%s is read as %j', (sql, pragma) => {
    expect(pragmaAt(sql)).toEqual(pragma);
  });
});
