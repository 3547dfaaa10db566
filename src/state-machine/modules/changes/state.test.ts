/**
 * The change feed: row and schema events, resuming, and retention. `rebuild.test.ts` tests it with
 * random SQL.
 */
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import {
  applyEntry,
  applyNext,
  applyOne,
  entryOf,
  execute,
  failure,
  openTestMachine,
  raiseLevel,
  resultOf,
  rowsOf,
  run,
  TEST_WALL,
} from '../../../../test/support/entries.ts';
import { eventsBehind } from '../../../../test/support/feed-reader.ts';
import { loadPreviousEngine } from '../../../../wasm/load/previous-node.ts';
import type { Change } from '../../../client/modules/changes/client.ts';
import { decodePage } from '../../../client/modules/changes/decode.ts';
import { CHANGES } from '../../../wire/modules/changes/operations.ts';
import type { StateMachine } from '../../contract.ts';

let machine: StateMachine;
beforeEach(() => {
  machine = openTestMachine();
  raiseLevel(machine);
  run(machine, 'CREATE TABLE t (id INTEGER PRIMARY KEY, v UNIQUE)');
  run(machine, 'CREATE TABLE u (v)');
  // Compiled while the feed is off.
  run(machine, 'DELETE FROM t');
  set({ changeMs: 60_000 });
});
afterEach(() => machine.close());

function set(patch: { [name: string]: number }): void {
  resultOf(applyOne(machine, { op: 'settings', patch }));
}

function changesOf(sql: string, tables?: string[]): Change[] {
  const outcome = applyOne(
    machine,
    sql.includes(';') ? { op: 'batch', sql, atomic: true } : execute(sql),
  );
  resultOf(outcome);
  return eventsBehind(machine, outcome.index - 1, tables).flatMap(({ changes }) => changes);
}

function opsOf(sql: string, tables?: string[]): string[] {
  return changesOf(sql, tables).map(({ op, table }) => `${op} ${table}`);
}

function fill(rows: number, bytes: number): string {
  return `WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < ${rows})
    INSERT INTO u SELECT zeroblob(${bytes}) FROM n`;
}

describe('rows', () => {
  it('have key, before and after; REPLACE and DELETE without WHERE report the removed rows', () => {
    const at = (id: number) => ({ table: 't', key: { id }, rowid: id });
    expect(
      changesOf(
        "INSERT INTO t VALUES (1, 'a'); UPDATE t SET id = 2; REPLACE INTO t VALUES (3, 'a')",
      ),
    ).toEqual([
      { op: 'insert', ...at(1), after: { id: 1, v: 'a' } },
      {
        op: 'update',
        ...at(2),
        oldKey: { id: 1 },
        before: { id: 1, v: 'a' },
        after: { id: 2, v: 'a' },
      },
      { op: 'delete', ...at(2), before: { id: 2, v: 'a' } },
      { op: 'insert', ...at(3), after: { id: 3, v: 'a' } },
    ]);
    expect(changesOf('DELETE FROM t')).toEqual([
      { op: 'delete', ...at(3), before: { id: 3, v: 'a' } },
    ]);
  });

  it('use the integer mode of the client, and allow any column name', () => {
    run(machine, 'CREATE TABLE n (k PRIMARY KEY, __proto__, r REAL) WITHOUT ROWID');
    run(machine, 'INSERT INTO n VALUES (1, 1 << 62, 2)');
    const { rows } = machine.readModule(CHANGES.name, [String(machine.applied.index - 1)]);
    const values = (['auto', 'number', 'bigint'] as const).map((mode) => {
      const change = decodePage(rows, null, mode).events[0]!.changes[0]!;
      return 'after' in change && Object.values(change.after);
    });
    expect(values).toEqual([
      [1, 2n ** 62n, 2],
      [1, 2 ** 62, 2],
      [1n, 2n ** 62n, 2],
    ]);
  });

  it.each(['', 'WITHOUT ROWID'])('that are inserted have values of every width %s', (option) => {
    run(machine, `CREATE TABLE w (v, k INTEGER PRIMARY KEY, g AS (1), r REAL, z) ${option}`);
    const integers = [0, 1, 7, 15, 23, 31, 47, 53, 62].flatMap((bits) =>
      ['', '-'].flatMap((sign) => [-1, 0, 1].map((by) => `${sign}(1 << ${bits}) + ${by}`)),
    );
    const texts = [0, 32, 33, 57, 58, 8200].map((length) => `printf('%.*c', ${length}, 'é')`);
    const values = [...integers, ...texts, 'NULL', '-1.5', '1e300', "x'00ff'", 'zeroblob(40)'];
    values.forEach((value, i) => {
      run(machine, 'DELETE FROM w');
      const key = integers[i] ?? i;
      const [reported] = changesOf(`INSERT INTO w VALUES (${value}, ${key}, ${value}, ${value})`);
      const [v, k, r, z] = rowsOf(machine, 'SELECT v, k, r, z FROM w')[0]!;
      expect(reported, value).toMatchObject({ key: { k }, after: { v, k, r, z } });
    });
  });

  it('that are inserted have all of many columns', () => {
    const names = Array.from({ length: 200 }, (_, i) => `c${i}`);
    run(machine, `CREATE TABLE wide (${names})`);
    expect(
      changesOf(`INSERT INTO wide VALUES (${names.map((name) => `'${name}'`)})`),
    ).toMatchObject([{ after: Object.fromEntries(names.map((name) => [name, name])) }]);
  });

  it('whose default the previous engine does not report cause a reset', () => {
    machine.close();
    machine = openTestMachine({ engine: loadPreviousEngine() });
    raiseLevel(machine);
    set({ changeMs: 60_000 });
    changesOf(`CREATE TABLE a (k); INSERT INTO a VALUES (1); ALTER TABLE a ADD d DEFAULT 7;
      CREATE TABLE c (k, d DEFAULT 7)`);
    expect(opsOf('INSERT INTO c SELECT * FROM a')).toEqual(['reset c']);
  });

  it.each(['', 'WITHOUT ROWID'])(
    'that are copied without a column that was added do not hide its default %s',
    (option) => {
      changesOf(`CREATE TABLE a (k INT PRIMARY KEY) ${option}; INSERT INTO a VALUES (1); ALTER TABLE a ADD n;
      CREATE TABLE b (k INT PRIMARY KEY, n) ${option}; CREATE TABLE c (k INT PRIMARY KEY, n, d DEFAULT 7) ${option}`);
      expect(changesOf('INSERT INTO b SELECT * FROM a')).toMatchObject([
        { after: { k: 1, n: null } },
      ]);
      run(machine, 'ALTER TABLE a ADD d DEFAULT 7');
      expect(changesOf('INSERT INTO c SELECT * FROM a')).toMatchObject([{ after: { d: 7 } }]);
      expect(changesOf('REPLACE INTO c SELECT k, n, d FROM a')).toMatchObject([
        { before: { d: 7 } },
        { after: { d: 7 } },
      ]);
      expect(changesOf('UPDATE c SET d = NULL; INSERT INTO c VALUES (2, 2, NULL)')).toMatchObject([
        { before: { d: 7 }, after: { d: null } },
        { after: { d: null } },
      ]);
    },
  );

  it('of failed statements are not reported; other statements rerun only if SQLite may have left rows', () => {
    applyOne(machine, execute('INSERT INTO t VALUES (1, 1), (1, 1)'));
    expect(machine.stats()['redos']).toBe(0);
    run(
      machine,
      'CREATE TRIGGER x BEFORE INSERT ON u BEGIN INSERT INTO t VALUES (1, 1), (1, 1); END',
    );
    applyOne(machine, execute('INSERT OR FAIL INTO u VALUES (1)'));
    run(
      machine,
      'CREATE TRIGGER y BEFORE INSERT ON u BEGIN INSERT OR FAIL INTO t VALUES (1, 1), (1, 1); END',
    );
    applyOne(machine, execute('INSERT INTO u VALUES (1)'));
    expect([eventsBehind(machine, 0), rowsOf(machine, 'SELECT * FROM t')]).toEqual([[], []]);
  });

  it('of virtual tables are left out, those of tables with similar names are not', () => {
    const sql = `CREATE VIRTUAL TABLE f USING/*x*/fts5(v); CREATE VIRTUAL TABLE r USING rtree(id, a, b); CREATE TABLE f_node (v);
      INSERT INTO f VALUES ('a'); INSERT INTO r VALUES (1, 2, 3), (2, 3, 4); INSERT INTO f_node VALUES (1); ALTER TABLE f RENAME TO g; DROP TABLE r`;
    expect(opsOf(sql)).toEqual(['create f_node', 'insert f_node']);
  });
});

describe('tables', () => {
  it.each([
    ['"a ""b"";\'c"', 'a "b";\'c'],
    ['main /* . */ . [É x]', 'É x'],
    ["'if'", 'if'],
    ['\u00a0a', '\u00a0a'],
    ['`\ufeff`', '\ufeff'],
    ['x'.repeat(5000), 'x'.repeat(5000)],
  ])('are recognised however their name is quoted (%#)', (written, name) => {
    const create = `CREATE TABLE IF NOT EXISTS ${written} AS SELECT 1 AS v;`;
    const sql = `${create} ; ${create} UPDATE ${written} SET v = 2; -- c\nalter table ${written} ADD w; DROP TABLE ${written}`;
    expect(opsOf(sql, [name])).toEqual(
      ['create', 'insert', 'update', 'alter', 'drop'].map((op) => `${op} ${name}`),
    );
  });

  it.each([
    ['DROP COLUMN a', ['b']],
    ['RENAME a TO c', ['c', 'b']],
  ])('have their new columns immediately after %s, in results too', (change, names) => {
    run(machine, 'CREATE TABLE w (a, b)');
    const insert = execute('INSERT INTO w (b) VALUES (1) RETURNING *');
    const [, , last] = applyNext(machine, insert, execute(`ALTER TABLE w ${change}`), insert);
    expect(resultOf(last)).toMatchObject({ result: { columns: names.map((name) => ({ name })) } });
    const reported = eventsBehind(machine, 0).at(-1)!.changes[0]!;
    expect('after' in reported && Object.keys(reported.after)).toEqual(names);
  });

  it('that are rebuilt are reset for listeners that have not seen their rows', () => {
    const sql =
      'CREATE TABLE next (v); INSERT INTO next VALUES (1); DROP TABLE u; ALTER TABLE next RENAME TO u';
    expect(opsOf(sql, ['U'])).toEqual(['drop u', 'reset u']);
    expect(opsOf(sql)).toEqual(['create next', 'insert next', 'drop u', 'alter next']);
  });

  it('without a key are reset by VACUUM, which renumbers their rows below level 4', () => {
    changesOf('INSERT INTO u (rowid) VALUES (7); INSERT INTO t (id) VALUES (7)');
    expect(opsOf('VACUUM')).toEqual(['reset u']);
    expect(rowsOf(machine, 'SELECT rowid FROM u')).toEqual([[7]]);
  });
});

describe('a listener', () => {
  it('gets one event per transaction of an entry, and resumes after any of them', () => {
    const writes = ['t (id)', 't (id)', 'u', 't (v)'].map((into) =>
      execute(`INSERT INTO ${into} VALUES (1)`),
    );
    const { index } = applyNext(machine, ...writes)[0]!;
    const events = eventsBehind(machine, 0);
    expect(events).toMatchObject(
      [1, 2, 3].map((part) => ({ id: `${index}.${part}`, index, time: TEST_WALL + index })),
    );
    events.forEach(({ id }, i) => {
      expect(eventsBehind(machine, id)).toEqual(events.slice(i + 1));
    });
    expect(eventsBehind(machine, 0, ['u'])).toEqual([events[1]]);
  });

  it('is woken by its tables, and by others before its position expires', () => {
    set({ changeBytes: 65_536 });
    const args = [String(machine.applied.index), '["t"]', 5000];
    const { pending } = machine.readModule(CHANGES.name, args);
    run(machine, fill(1, 5000));
    expect(pending!.hasChanged()).toBe(false);
    run(machine, fill(1, 5000));
    expect(pending!.hasChanged()).toBe(true);
    const moved = machine.readModule(CHANGES.name, args);
    expect([moved.pending, moved.rows[0]![0]]).toEqual([undefined, String(machine.applied.index)]);
    const again = machine.readModule(CHANGES.name, args.with(0, String(machine.applied.index)));
    run(machine, 'INSERT INTO t VALUES (1, 1)');
    expect(again.pending!.hasChanged()).toBe(true);
  });

  it.each([['soon'], ['1', '[]'], ['1', '"t"'], ['1', '[1]'], ['1', '{'], ['1', null, -1]])(
    'is refused with %j %j',
    (...args) => {
      expect(() => machine.readModule(CHANGES.name, args)).toThrow(
        expect.objectContaining({ code: 'BAD_REQUEST' }),
      );
    },
  );
});

describe('a large transaction', () => {
  it('arrives in pieces, and the last piece for each listener is marked', () => {
    expect(
      changesOf(`INSERT INTO t VALUES (1, 1); ${fill(600, 1)}; ${fill(3, 100_000)}`),
    ).toHaveLength(604);
    const pieces = eventsBehind(machine, 0).map(({ changes, more }) => [changes.length, more]);
    expect(pieces).toEqual([
      [256, true],
      [256, true],
      [90, true],
      [1, true],
      [1, undefined],
    ]);
    expect(eventsBehind(machine, 0, ['t']).map(({ more }) => more)).toEqual([undefined]);
  });

  it('above the capture limit is applied and resets its tables; its neighbours keep their rows', () => {
    const small = execute('INSERT INTO t (v) VALUES (NULL)');
    applyNext(
      machine,
      small,
      { op: 'batch', sql: `DELETE FROM t; ${fill(5000, 1000)}`, atomic: true },
      small,
    );
    const ops = eventsBehind(machine, 0).map(({ changes }) =>
      changes.map(({ op, table }) => `${op} ${table}`),
    );
    expect(ops).toEqual([['insert t'], ['reset t', 'reset u'], ['insert t']]);
    expect(rowsOf(machine, 'SELECT count(*) FROM u')).toEqual([[5000]]);
    expect(machine.stats()['change_bytes']).toBeLessThan(1000);
    expect(opsOf('CREATE TABLE c AS SELECT * FROM u')).toEqual(['reset c']);
  });

  it('regains its capacity when the large part is rolled back', () => {
    set({ changeBytes: 65_536 });
    const failing = 'INSERT INTO t VALUES (1, zeroblob(9000)), (2, 2), (2, 3)';
    applyOne(machine, {
      op: 'batch',
      sql: `${failing}; INSERT INTO t VALUES (3, 3)`,
      atomic: false,
    });
    expect(eventsBehind(machine, 0)).toMatchObject([
      { changes: [{ op: 'insert', key: { id: 3 } }] },
    ]);
  });
});

describe('retention', () => {
  function expectOldest(oldest: number): void {
    const gone = { code: 'INDEX_GONE', message: expect.stringMatching(`is ${oldest}$`) };
    expect(() => eventsBehind(machine, oldest - 1)).toThrow(expect.objectContaining(gone));
    expect(eventsBehind(machine, oldest)).toEqual(eventsBehind(machine, 0));
  }

  it('is bounded by bytes', () => {
    set({ changeBytes: 65_536 });
    for (let i = 0; i < 30; i++) run(machine, fill(1, 6000));
    expect(eventsBehind(machine, 0)).toHaveLength(10);
    expectOldest(machine.applied.index - 10);
  });

  it('is bounded by age; a listener that has the last event sees no gap', () => {
    run(machine, fill(1, 1));
    const { id, index } = eventsBehind(machine, 0)[0]!;
    applyEntry(
      machine,
      entryOf({ index: index + 1, elapsed: machine.nextExpiry() }, [{ op: 'tick' }]),
    );
    expect(machine.stats()['change_bytes']).toBe(0);
    expect(eventsBehind(machine, id)).toEqual([]);
    expectOldest(index);
  });

  it('continues when the entry that expires all changes adds new ones', () => {
    run(machine, fill(1, 1));
    const index = machine.applied.index + 1;
    applyEntry(machine, entryOf({ index, elapsed: machine.nextExpiry() }, [execute(fill(1, 1))]));
    expect(eventsBehind(machine, 0)).toMatchObject([{ index }]);
    expectOldest(index - 1);
  });

  it('does not reach back past a period when the feed was off', () => {
    run(machine, fill(1, 1));
    set({ changeMs: 0 });
    expect(() => eventsBehind(machine, 0)).toThrow('the change feed is off');
    expect(machine.stats()['change_bytes']).toBe(0);
    run(machine, fill(1, 1));
    set({ changeMs: 1000 });
    expect(opsOf('DELETE FROM u')).toEqual(['delete u', 'delete u']);
    expectOldest(machine.applied.index - 1);
  });
});

it('needs feature level 2', () => {
  const old = openTestMachine();
  expect(applyOne(old, { op: 'settings', patch: { changeMs: 1 } })).toMatchObject(
    failure('BAD_REQUEST'),
  );
  expect(() => eventsBehind(old, 0)).toThrow(/needs .*0\.2/);
  old.close();
});
