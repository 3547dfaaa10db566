import { expect, test } from 'vitest';
import {
  ADA,
  act,
  BOB,
  codeOf,
  openLists,
  outcomesOf,
  script,
  upload,
} from '../../../../test/support/actions.ts';
import { applyNext, applyOne, resultOf, rowsOf, run } from '../../../../test/support/entries.ts';
import { groupKey } from '../../../../test/support/sharing.ts';
import type { StateMachine } from '../../../state-machine/contract.ts';
import { TAG_REAL } from '../../../wire/value.ts';

const OVER = 'TRANSACTION_TOO_LARGE';
const USAGE = 'SELECT * FROM quorlite_usage';
const SCHEMA = `
  CREATE TABLE log (v AS (1), body);
  CREATE TABLE inbox (body, who TEXT, id, PRIMARY KEY (who, id)) WITHOUT ROWID;
  CREATE VIRTUAL TABLE search USING fts5(text);
  CREATE VIEW logged AS SELECT 1 AS n;
  CREATE TRIGGER logging INSTEAD OF INSERT ON logged BEGIN INSERT INTO log VALUES (zeroblob(new.n)); END;`;
const GROWING = {
  insert: 'INSERT INTO items (id, list, author) VALUES (uuid7(), :group, zeroblob(:n))',
  update: "UPDATE items SET author = zeroblob(length(author) + :n) WHERE id = 'a'",
  trigger: 'INSERT INTO logged VALUES (:n)',
  empty: 'INSERT INTO log SELECT NULL FROM generate_series(1, :n / 80)',
  send: "INSERT INTO inbox VALUES (zeroblob(:n * 0.9), 'bob', random())",
  index: 'INSERT INTO search VALUES (hex(zeroblob(:n / 2)))',
};
const OTHERS = {
  edit: "UPDATE items SET text = zeroblob(:n), done = :n WHERE id = 'a'",
  clear: 'DELETE FROM items WHERE list = :group AND length(id) > 1',
  read: 'DELETE FROM inbox WHERE who = :user',
  put: 'INSERT INTO items (id, list, text) VALUES (:user || :n, :group, zeroblob(30000))',
  take: "DELETE FROM items WHERE id = 'ada' || :n",
  many: 'INSERT INTO items (id, list) SELECT uuid7(), :group FROM generate_series(1, :n)',
  move: 'UPDATE inbox SET who = :user',
  long: "INSERT INTO items (id, list) VALUES (format('%*s', :n, uuid7()), :group)",
  touch: 'UPDATE items SET done = 1 WHERE list = :group',
  drop: 'DELETE FROM lists WHERE id = :group',
};

function open(quotaBytes?: number): StateMachine {
  const rule = {
    allow: ['owner', 'editor'],
    args: { n: 'integer' },
    unfenced: ['log', 'inbox', 'search'],
  } as const;
  const actions = Object.fromEntries(
    Object.entries({ ...GROWING, ...OTHERS }).map(([name, sql]) => [name, { ...rule, run: [sql] }]),
  );
  const tables = { inbox: { user: 'who', columns: [] } };
  const machine = openLists({ quotaBytes, tables, actions }, SCHEMA);
  resultOf(applyOne(machine, act('ada', 'invite', { group: ADA, who: 'bob' })));
  return machine;
}

function call(name: string, n = 30_000, user = 'ada', group = ADA) {
  return act(user, name, { group, n });
}

/** The number of calls that succeed, and the code of the next. */
function fill(machine: StateMachine, operation = call('insert')): [number, string] {
  for (let count = 0; ; count++) {
    const code = codeOf(applyOne(machine, operation));
    if (code !== 'ok' || count === 1000) return [count, code];
  }
}

function usedBy(machine: StateMachine, user: string): number {
  const sql = `SELECT total(bytes) FROM quorlite_usage WHERE tbl = '' AND user = '${user}'`;
  return rowsOf(machine, sql)[0]![0] as number;
}

test.each(Object.entries(GROWING))('the quota counts %s: %s', (name) => {
  const machine = open(100_000);
  expect(fill(machine, call(name))).toEqual([3, OVER]);
  expect(codeOf(applyOne(machine, call('insert', 30_000, 'bob')))).toBe('ok');
});

test('a queued call beyond the quota is rejected, and the deletion after it frees space', () => {
  const machine = open(100_000);
  fill(machine);
  const calls = [call('insert'), call('edit', 4), call('clear'), call('insert')];
  const outcomes = outcomesOf(applyNext(machine, upload('ada', calls))[0]);
  expect(outcomes.map(codeOf)).toEqual([OVER, 'ok', 'ok', 'ok']);
  expect(outcomes[0]).toMatchObject({
    error: { message: expect.stringContaining('quota of 100000') },
  });
});

test('a user at the quota can delete although a trigger records more than that frees', () => {
  const machine = open(100_000);
  run(
    machine,
    'CREATE TRIGGER t AFTER DELETE ON items BEGIN INSERT INTO logged VALUES (length(old.author) + 5000); END',
  );
  fill(machine);
  expect(codeOf(applyOne(machine, call('clear')))).toBe('ok');
});

test('edits, and deletions by other users, leave nothing behind', () => {
  const machine = open(100_000);
  const before = rowsOf(machine, USAGE);
  for (let round = 0; round < 20; round++) {
    const ofAda = ['insert', 'send', 'edit'].map((name) => call(name, round * 1000));
    const ofBob = ['clear', 'read', 'edit'].map((name) => call(name, 4, 'bob'));
    applyNext(machine, ...ofAda, ...ofBob).forEach(resultOf);
  }
  expect(rowsOf(machine, USAGE)).toEqual(before);
});

test.each([
  ['insert', 'DELETE FROM items WHERE length(id) > 1'],
  ['send', 'DELETE FROM inbox'],
  ['trigger', 'DELETE FROM log'],
  ['insert', "DELETE FROM quorlite_usage WHERE user = 'ada'"],
])('a server frees the quota of %s with %s', (name, sql) => {
  const machine = open(100_000);
  fill(machine, call('insert', 30_000, 'bob', BOB));
  fill(machine, call(name));
  run(machine, sql);
  expect(fill(machine, call(name))).toEqual([3, OVER]);
});

test('a user who moves the rows of another stays within the quota', () => {
  const machine = open(100_000);
  const codes = Array.from({ length: 5 }, () => {
    resultOf(applyOne(machine, call('send', 25_000, 'bob')));
    return codeOf(applyOne(machine, call('move')));
  });
  expect(codes).toEqual(['ok', 'ok', 'ok', OVER, OVER]);
});

test.each(['bob', 'eve'])('a row that %s deletes is refunded to the user who added it', (user) => {
  const machine = open(100_000);
  resultOf(applyOne(machine, act('ada', 'invite', { group: ADA, who: 'eve' })));
  fill(machine, call('insert', 30_000, 'bob'));
  const before = rowsOf(machine, USAGE);
  applyNext(machine, call('put', 1), call('take', 1, user)).forEach(resultOf);
  expect(rowsOf(machine, USAGE)).toEqual(before);
});

test("a user pays only for what they add to another's row", () => {
  const machine = open(100_000);
  resultOf(applyOne(machine, call('edit', 50_000)));
  const before = rowsOf(machine, USAGE);
  const [ada, bob] = [usedBy(machine, 'ada'), usedBy(machine, 'bob')];
  resultOf(applyOne(machine, call('edit', 51_000, 'bob')));
  expect(usedBy(machine, 'ada')).toBe(ada);
  expect(usedBy(machine, 'bob') - bob).toBeCloseTo(1000, -3);
  resultOf(applyOne(machine, call('edit', 50_000, 'bob')));
  expect(rowsOf(machine, USAGE)).toEqual(before);
});

test("a server frees a user's full-text rows, while those of others remain", () => {
  const machine = open(100_000);
  fill(machine, call('index', 30_000, 'bob'));
  for (let round = 0; round < 3; round++) {
    expect(fill(machine, call('index'))).toEqual([3, OVER]);
    run(machine, 'DELETE FROM search WHERE length(text) > 0 AND rowid > 3');
    // The next rows get other rowids.
    run(machine, "INSERT INTO search (rowid, text) VALUES (?, '')", [100 * (round + 1)]);
  }
});

test.each([
  ['(id)', 0],
  ['(id, list)', 3],
])('after a rebuild with other rowids and the key %s, %i more calls pass', (key, count) => {
  const machine = open(100_000);
  fill(machine);
  const rebuild = `
    CREATE TABLE next (list TEXT NOT NULL, id TEXT NOT NULL, text, done, author, PRIMARY KEY ${key});
    INSERT INTO next (rowid, list, id, author) SELECT rowid + 100, list, id, author FROM items;
    DROP TABLE items;
    ALTER TABLE next RENAME TO items;
    CREATE INDEX items_list ON items (list)`;
  resultOf(applyOne(machine, script(rebuild)));
  expect(fill(machine)).toEqual([count, OVER]);
});

test.each([
  ['(k TEXT PRIMARY KEY, body)', 'NULL'],
  ['(v AS (1), body, k REAL PRIMARY KEY) WITHOUT ROWID', 'random() % 1000000'],
  [
    '(v AS (1), body, k TEXT NOT NULL, PRIMARY KEY (k COLLATE NOCASE))',
    'CAST(randomblob(9) AS TEXT)',
  ],
  ['(k INTEGER PRIMARY KEY, body)', 'random()'],
])('charges follow the rows of a table %s', (columns, key) => {
  const rule = { allow: 'self', unfenced: ['t'] } as const;
  const actions = {
    grow: { ...rule, run: [`INSERT INTO t (k, body) VALUES (${key}, zeroblob(25000))`] },
    rekey: { ...rule, run: [`UPDATE t SET k = ${key}`] },
    empty: { ...rule, run: ['DELETE FROM t'] },
  };
  const machine = openLists({ quotaBytes: 100_000, actions }, `CREATE TABLE t ${columns}`);
  const before = rowsOf(machine, USAGE);
  expect(fill(machine, act('ada', 'grow'))).toEqual([3, OVER]);
  resultOf(applyOne(machine, act('ada', 'rekey')));
  expect(fill(machine, act('ada', 'grow'))).toEqual([0, OVER]);
  resultOf(applyOne(machine, act('bob', 'empty')));
  expect(rowsOf(machine, USAGE)).toEqual(before);
});

test.each([40, 850, 1000, 1024])(
  'keys of %i bytes take about the space that they are charged',
  (n) => {
    const machine = open(200_000);
    const size = (): number => 4096 * Number(rowsOf(machine, 'PRAGMA page_count')[0]![0]);
    const before = size();
    expect(fill(machine, call('long', n))[1]).toBe(OVER);
    expect(size() - before).toBeLessThan(300_000);
  },
);

test.each([false, true])(
  'an action cannot create a long key, but can use one (device: %s)',
  (device) => {
    const machine = openLists({ device } as object);
    const add = (id: string): string =>
      codeOf(applyOne(machine, act('ada', 'add', { group: ADA, id, text: '' })));
    const id = 'é'.repeat(513);
    expect([add(id.slice(1)), add(id)]).toEqual(['ok', 'BAD_REQUEST']);
    run(machine, 'INSERT INTO items (id, list) VALUES (?, ?)', [id, ADA]);
    expect(codeOf(applyOne(machine, act('ada', 'tick', { group: ADA, id })))).toBe('ok');
  },
);

test("measuring rows counts against the user's rate", () => {
  const machine = open();
  resultOf(applyOne(machine, call('many', 1000)));
  let work = 0;
  machine.onCharge((_, steps) => {
    work += steps;
  });
  resultOf(applyOne(machine, call('touch')));
  expect(work).toBeCloseTo(120, -2);
});

test('1,100 steps delete 18,000 rows', () => {
  const machine = open();
  resultOf(applyOne(machine, call('many', 18_000)));
  resultOf(applyOne(machine, { op: 'settings', patch: { softSteps: 100, hardSteps: 1100 } }));
  expect(codeOf(applyOne(machine, call('drop')))).toBe('ok');
});

test('even a small call must leave as much space as its user has', () => {
  const machine = open(2 ** 30);
  resultOf(applyOne(machine, call('insert', 200_000)));
  const maxPageCount = Number(rowsOf(machine, 'PRAGMA page_count')[0]![0]) + 10;
  resultOf(applyOne(machine, { op: 'settings', patch: { maxPageCount } }));
  expect(codeOf(applyOne(machine, call('edit', 5)))).toBe('NOT_READY');
  expect(codeOf(applyOne(machine, call('edit', 5, 'bob')))).toBe('ok');
});

test('the keys of deleted groups count', () => {
  const machine = open(5000);
  const codes = Array.from({ length: 40 }, (_, n) => {
    const group = groupKey('eve', n);
    return codeOf(
      applyNext(
        machine,
        act('eve', 'create', { group, name: '' }),
        call('drop', 0, 'eve', group),
      )[0],
    );
  });
  expect([codes[10], codes[39]]).toEqual(['ok', OVER]);
});

test.each([
  ['the default quota', undefined, 0, OVER],
  ['a nearly full database', undefined, 880_000, 'NOT_READY'],
  ['a quota above its size', 2 ** 40, 0, 'NOT_READY'],
])('one user leaves space for the others, with %s', (_, quota, taken, code) => {
  const machine = open(quota);
  resultOf(applyOne(machine, { op: 'settings', patch: { maxPageCount: 256 } }));
  run(machine, 'INSERT INTO log VALUES (zeroblob(?))', [taken]);
  expect(fill(machine, call('insert', 3000))[1]).toBe(code);
  expect(codeOf(applyOne(machine, call('insert', 8000, 'bob', BOB)))).toBe('ok');
  expect(codeOf(applyOne(machine, call('clear')))).toBe('ok');
});

test('stored rejections leave space for the others', () => {
  const machine = open(100_000);
  resultOf(applyOne(machine, { op: 'settings', patch: { maxPageCount: 64 } }));
  const calls = Array(20).fill(act('', 'missing'));
  let first = 1;
  while (applyNext(machine, upload('eve', calls, { first }))[0]!.ok) first += calls.length;
  expect(codeOf(applyOne(machine, call('insert', 15_000)))).toBe('ok');
});

test('a user with more rows than a sweep reads regains space, and can delete them in one call', () => {
  const machine = open(3_000_000);
  expect(fill(machine, call('many', 2000))[1]).toBe(OVER);
  expect(fill(machine, call('insert', 100_000))[1]).toBe(OVER);
  run(machine, 'DELETE FROM items WHERE rowid BETWEEN 5000 AND 6000');
  expect(codeOf(applyOne(machine, call('insert', 100_000)))).toBe('ok');
  expect(codeOf(applyOne(machine, call('clear')))).toBe('ok');
});

test('no content of quorlite_usage stops the node', () => {
  const machine = open(100_000);
  const notNumber = Uint8Array.of(TAG_REAL, ...Array(8).fill(255));
  for (const value of [null, 'x', Infinity, -1, 2n ** 62n, Uint8Array.of(255), notNumber]) {
    for (const column of ['user', 'tbl', 'key', 'bytes', 'slot']) {
      run(machine, 'DELETE FROM quorlite_usage');
      resultOf(applyOne(machine, call('insert')));
      run(machine, `UPDATE OR IGNORE quorlite_usage SET ${column} = ?`, [value]);
      applyNext(machine, call('insert', 200_000), call('clear'));
    }
  }
});
