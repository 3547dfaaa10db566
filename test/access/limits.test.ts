/** Limits of tokens, and their turns, in virtual time. */
import { expect, test } from 'vitest';
import { all, codeOf, ENDLESS, first, secured } from './kit.ts';

const INSERT = 'INSERT INTO t VALUES (?)';

function times(count: number, work: () => Promise<unknown>): Promise<string[]> {
  return Promise.all(Array.from({ length: count }, () => codeOf(work())));
}

test('each kind of work has its rate, which comes back', async () => {
  const { admin, holder, pass } = await secured('rates');
  const limits = { writesPerSecond: 1, readsPerSecond: 2, callsPerSecond: 3 };
  const db = await holder('app', { rights: ['write'], limits }, 1);
  const kinds = [
    () => db.execute(INSERT, [1]),
    () => db.query('SELECT 1'),
    () => db.counter('n').add(),
  ];
  for (let round = 0; round < 2; round++) {
    for (const [at, work] of kinds.entries()) {
      expect(await times(at + 2, work)).toEqual([...Array(at + 1).fill('OK'), 'RATE_LIMITED']);
    }
    await pass(1000);
  }
  expect(await admin.query('SELECT * FROM t')).toHaveLength(2);
});

test('rows and bytes hold by every way to read', async () => {
  const { holder } = await secured('rows');
  const db = await holder('app', {
    rights: ['write'],
    limits: { rows: 2, bytes: 500, timeMs: 1000 },
  });
  for (const [sql, code] of [
    ['VALUES (1), (2)', 'OK'],
    ['VALUES (1), (2), (3)', 'RESULT_TOO_LARGE'],
    ['SELECT zeroblob(600)', 'RESULT_TOO_LARGE'],
  ] as const) {
    const ways = [
      db.query(sql),
      db.query(sql, [], { cache: true }),
      all(db.stream(sql)),
      first(db.live(sql)),
      db.execute(sql),
    ];
    expect(await Promise.all(ways.map(codeOf)), sql).toEqual(ways.map(() => code));
  }
  expect(await codeOf(db.execute(INSERT, ['x'.repeat(600)]))).toBe('ENTRY_TOO_LARGE');
  expect(await codeOf(db.execute(INSERT, [1], { slow: true }))).toBe('FORBIDDEN');
  expect(await codeOf(all(db.export()))).toBe('FORBIDDEN');
});

test('a flood keeps its order, and waits behind itself only', async () => {
  const { admin, holder } = await secured('flood');
  const greedy = await holder('greedy', { rights: ['write'] });
  const modest = await holder('modest', { rights: ['write'] });
  await Promise.all([greedy, modest].map((db) => db.execute('DELETE FROM t')));
  const flood = Array.from({ length: 1000 }, (_, n) => greedy.execute(INSERT, [n]));
  await flood[0];
  expect((await modest.execute(INSERT, [null])).lastInsertRowid).toBeLessThan(300);
  await Promise.all(flood);
  expect(await admin.query('SELECT a FROM t WHERE a NOTNULL')).toEqual(
    flood.map((_, a) => ({ a })),
  );
});

test('requests that are given up leave their places', async () => {
  const { holder, pass } = await secured('places');
  const db = await holder('app', { rights: ['write'], limits: { concurrency: 1 } });
  await db.execute(INSERT, [1]);
  await times(50, () => db.execute(INSERT, [1], { timeoutMs: 5 }));
  await times(50, () => db.query('SELECT 1', [], { timeoutMs: 5 }));
  for (let n = 0; n < 40; n++) await first(db.stream(`${ENDLESS} LIMIT 2`));
  await pass(200);
  await db.execute(INSERT, [1]);
  expect(await db.query('SELECT 1')).toHaveLength(1);
});
