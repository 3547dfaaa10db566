import { describe, expect, it } from 'vitest';
import { ciOrCampaign } from '../../test/support/campaign.ts';
import { engineUnderTest } from '../../test/support/engine.ts';
import { applyNext, execute, MemoryCheckpoint, raiseLevel } from '../../test/support/entries.ts';
import { open, overriding, sameThread, seededChooser, Trio } from '../../test/support/trio.ts';
import type { Engine } from '../../wasm/engine.ts';
import { FUEL_PER_STEP } from '../../wasm/limits.ts';
import { loadPreviousEngine } from '../../wasm/load/previous-node.ts';
import { ENTRY_DEFERS_EARLY } from '../wire/entry.ts';
import { EMPTY_MEMBERSHIP } from '../wire/membership.ts';
import type { Operation } from '../wire/operation.ts';
import type { StateMachine } from './contract.ts';
import { DEFAULT_SETTINGS } from './settings/settings.ts';

/** Ordinary tables replace the virtual ones that an engine lacks. */
const { fts5, rtree } = engineUnderTest().capabilities;

const SCHEMA = `
  CREATE TABLE a (id INTEGER PRIMARY KEY, name TEXT UNIQUE, at TEXT DEFAULT CURRENT_TIMESTAMP, n INT CHECK (n < 900));
  CREATE TABLE log (id INTEGER PRIMARY KEY AUTOINCREMENT, r INT, at TEXT, a INT);
  CREATE TRIGGER a_insert AFTER INSERT ON a BEGIN
    INSERT INTO log (r, at, a) VALUES (random(), datetime('now'), new.id);
  END;
  CREATE TRIGGER a_refuse BEFORE UPDATE ON a WHEN new.n = 13 BEGIN SELECT RAISE(ROLLBACK, 'thirteen'); END;
  CREATE TRIGGER a_fail AFTER UPDATE ON a WHEN new.n = 14 BEGIN SELECT RAISE(FAIL, 'fourteen'); END;
  CREATE TABLE w (k TEXT PRIMARY KEY, v BLOB) WITHOUT ROWID;
  CREATE ${fts5 ? 'VIRTUAL TABLE notes USING fts5' : 'TABLE notes'}(body);
  CREATE ${rtree ? 'VIRTUAL TABLE boxes USING rtree' : 'TABLE boxes'}(id, x0, x1);
  CREATE TABLE p (id INTEGER PRIMARY KEY);
  CREATE TABLE c (id INTEGER PRIMARY KEY, p INT REFERENCES p (id) DEFERRABLE INITIALLY DEFERRED);`;

type Choose = (bound: number) => number;
type Maker = (choose: Choose) => Operation;

const word = (choose: Choose) => ['alpha', 'beta', 'gamma', 'delta', 'eps'][choose(5)]!;
const id = (choose: Choose) => choose(60);

/** Command generators. Repeating one increases its frequency. */
const MAKERS: readonly Maker[] = [
  (c) => execute('INSERT INTO a (name, n) VALUES (?, ?)', [`${word(c)}${c(99)}`, c(1000)]),
  (c) => execute('INSERT INTO a (name, n) VALUES (?, ?)', [`${word(c)}${c(99)}`, c(1000)]),
  (c) => execute('INSERT OR REPLACE INTO a (id, name, n) VALUES (?, ?, 1)', [id(c), word(c)]),
  (c) =>
    execute('INSERT INTO a (name, n) VALUES (?, 2) ON CONFLICT (name) DO UPDATE SET n = n + 1', [
      word(c),
    ]),
  (c) => execute(`UPDATE a SET n = ? WHERE id > ?`, [10 + c(8), id(c)]),
  (c) => execute('UPDATE OR FAIL a SET name = ? WHERE id > ?', [word(c), id(c)]),
  (c) => execute('INSERT OR ROLLBACK INTO a (id, name) VALUES (?, ?)', [id(c), word(c)]),
  (c) => execute('DELETE FROM a WHERE id % 7 = ?', [c(7)]),
  (c) =>
    execute('INSERT OR REPLACE INTO w VALUES (?, randomblob(?))', [`${word(c)}${c(20)}`, c(9000)]),
  (c) => execute('DELETE FROM w WHERE k > ?', [word(c)]),
  (c) => execute('INSERT INTO notes (body) VALUES (?)', [`${word(c)} ${word(c)} ${c(1000)}`]),
  (c) => execute('DELETE FROM notes WHERE rowid = ?', [id(c)]),
  (c) => execute('UPDATE notes SET body = body || ? WHERE notes MATCH ?', [` ${word(c)}`, word(c)]),
  (c) => execute('INSERT OR REPLACE INTO boxes VALUES (?, ?, ?)', [id(c), c(50), 50 + c(50)]),
  (c) => execute('INSERT INTO boxes VALUES (?, 9, 1)', [id(c)]),
  (c) => execute('INSERT INTO c (p) VALUES (?)', [id(c)]),
  (c) => execute('INSERT OR IGNORE INTO p VALUES (?)', [id(c)]),
  (c) => execute('DELETE FROM p WHERE id = ?', [id(c)]),
  (c) =>
    execute('INSERT INTO log (r, a) SELECT random(), id FROM a ORDER BY random() LIMIT ?', [c(9)]),
  (c) => execute('SELECT last_insert_rowid(), changes(), total_changes(), random(), ?', [c(9)]),
  () => execute('SELEC'),
  () => execute('INSERT INTO nowhere VALUES (1)'),
  (c) => execute('SELECT abs(-9223372036854775808 + ?)', [c(2)]),
  (c) => execute(`CREATE INDEX IF NOT EXISTS a_${word(c)} ON a (n, name)`),
  (c) => execute(`DROP INDEX IF EXISTS a_${word(c)}`),
  (c) => execute(`CREATE TABLE IF NOT EXISTS extra_${word(c)} (x, y)`),
  (c) => execute(`DROP TABLE IF EXISTS extra_${word(c)}`),
  () => execute('ANALYZE'),
  () => execute('REINDEX'),
  () => execute('VACUUM'),
  () => execute('PRAGMA optimize(0x10002)'),
  (c) => ({
    op: 'txn',
    statements: [
      { sql: 'INSERT INTO p (id) VALUES (?) RETURNING id', params: [100 + c(200)] },
      { sql: 'INSERT INTO c (p) VALUES (?)', params: [{ $ref: { statement: 0, column: 'id' } }] },
      { sql: 'INSERT INTO notes (body) VALUES (?)', many: [[word(c)], [word(c)], ['many']] },
    ],
  }),
  (c) => ({
    op: 'txn',
    statements: [
      { sql: 'INSERT INTO notes (body) VALUES (?)', params: [word(c)] },
      { sql: 'UPDATE a SET n = 13 WHERE id = ?', params: [id(c)], expect: { rowsAffected: 1 } },
    ],
  }),
  (c) => ({
    op: 'batch',
    atomic: true,
    sql: `INSERT INTO w VALUES ('${word(c)}', 1); INSERT INTO notes (body) VALUES ('batch');`,
  }),
  (c) => ({
    op: 'batch',
    atomic: false,
    sql: `PRAGMA foreign_keys = OFF; DELETE FROM p WHERE id = ${id(c)}; INSERT OR IGNORE INTO p (id) VALUES (${id(c)});`,
  }),
  (c) => ({
    op: 'batch',
    atomic: false,
    sql: `INSERT INTO log (r) VALUES (random()); UPDATE a SET n = 13; nonsense; INSERT INTO c (p) VALUES (-1);
      INSERT INTO log (r, a) VALUES (random(), ${c(100)}); INSERT OR ROLLBACK INTO p VALUES (1), (1);`,
  }),
];

describe('three replicas under a random workload', { timeout: 900_000 }, () => {
  const seedsInCi = engineUnderTest().id.name === 'sqlite' ? [1, 4] : [4];
  it.each(ciOrCampaign(seedsInCi, [1, 2, 3, 4]))(
    'seed %i: equal outcomes and pages after every entry',
    (seed) => {
      const choose = seededChooser(seed);
      const trio = new Trio(seed + 100);
      // Seed 1 stays at feature level 1.
      if (seed > 1) trio.raise();
      if (seed > 2) trio.flags = ENTRY_DEFERS_EARLY;
      if (seed === 4) trio.apply({ op: 'settings', patch: { changeMs: 1e9 } });
      trio.apply({ op: 'batch', sql: SCHEMA, atomic: true });
      const codes = new Set<string>();
      for (let entry = 0; entry < ciOrCampaign(25, 60); entry++) {
        const commands = Array.from({ length: 1 + choose(12) }, () =>
          MAKERS[choose(MAKERS.length)]!(choose),
        );
        for (const outcome of trio.apply(...commands))
          if (!outcome.ok) codes.add(outcome.error.code);
      }
      expect(codes).toContain('SQL_CONSTRAINT');
      const dumps = trio.dumps();
      expect(dumps[1]).toEqual(dumps[0]);
      expect(dumps[2]).toEqual(dumps[0]);
      trio.close();
    },
  );
});

describe.runIf(engineUnderTest().id.name === 'sqlite')('fuel', { timeout: 900_000 }, () => {
  /** An engine that records the fuel of each attempt in `used`. With `isFresh`, only fresh runs get any. */
  function recording(
    engine: Engine,
    used: { fuel: number; saved: number }[],
    isFresh: boolean,
  ): Engine {
    return {
      id: engine.id,
      capabilities: engine.capabilities,
      openReaders: (...args) => engine.openReaders(...args),
      openWriter(...args) {
        const writer = engine.openWriter(...args);
        let [counts, saved] = [false, 0];
        return overriding(writer, {
          beginCommand(budget) {
            const { fuel = Infinity } = budget;
            const fails = isFresh && fuel < DEFAULT_SETTINGS.hardSteps * FUEL_PER_STEP;
            [counts, saved] = [!fails && fuel < Infinity, writer.compiledFuel];
            writer.beginCommand(fails ? { ...budget, fuel: 0 } : budget);
          },
          endCommand() {
            if (counts) used.push({ fuel: writer.usedFuel, saved });
            return writer.endCommand();
          },
        });
      },
    };
  }

  /** Applies a fixed workload to `machines`, which `afterEntry` may replace, and closes them. */
  function play(
    machines: StateMachine[],
    level: number,
    changeMs: number,
    afterEntry?: () => void,
  ): void {
    const choose = seededChooser(changeMs + 5);
    for (const machine of machines) {
      raiseLevel(machine, level);
      applyNext(machine, { op: 'settings', patch: { changeMs } });
      applyNext(machine, { op: 'batch', sql: SCHEMA, atomic: true });
    }
    const regexp = execute(
      "DELETE FROM a WHERE printf('%.3000c', name) || name REGEXP '[b-d]{1,90}ta7'",
    );
    for (let entry = 0; entry < 40; entry++) {
      const commands = Array.from({ length: 8 }, () => MAKERS[choose(MAKERS.length)]!(choose));
      for (const machine of machines) applyNext(machine, ...(entry % 10 ? commands : [regexp]));
      afterEntry?.();
    }
    for (const machine of machines) machine.close();
  }

  function engineAt(level: number): Engine {
    return level < 6 ? loadPreviousEngine() : engineUnderTest();
  }

  // The totals are part of their feature levels and engines: others could change which writes of a stored log are deferred.
  const TOTALS: [level: number, changeMs: number, total: number][] = [
    [4, 0, 928_986_283],
    [4, 1e9, 1_473_173_769],
    [5, 0, 929_036_847],
    [5, 1e9, 1_473_315_755],
    [6, 1e9, 1_473_674_898],
  ];

  it.each(TOTALS)('has a fixed total (level %i, changeMs %i)', (level, changeMs, total) => {
    const used: { fuel: number; saved: number }[] = [];
    play([open(recording(engineAt(level), used, true), null)], level, changeMs);
    expect(used.reduce((sum, { fuel }) => sum + fuel, 0)).toBe(total);
  });

  it.each(ciOrCampaign(TOTALS.slice(-1), TOTALS))(
    'is exact in fresh runs, and bounded in others (level %i, changeMs %i)',
    (level, changeMs, total) => {
      const used: { fuel: number; saved: number }[][] = [[], [], [], []];
      const engine = engineAt(level);
      const engines = used.map((list, i) => recording(engine, list, i < 3));
      const machines = engines.map((one, i) =>
        open(one, null, i === 1 ? sameThread(one) : undefined),
      );
      play(machines, level, changeMs, () => {
        const checkpoint = new MemoryCheckpoint().add(machines[2]!.cut(0, EMPTY_MEMBERSHIP));
        machines[2]!.close();
        machines[2] = open(engines[2]!, checkpoint.content());
      });
      const [local, threaded, restored, warm] = used.map((list) =>
        list.filter(({ fuel }) => fuel > 0),
      );
      expect(threaded).toEqual(local);
      expect(restored).toEqual(local);
      expect(warm).toHaveLength(local!.length);
      // The database is so small that its page cache saves less than two steps.
      for (const [i, { fuel, saved }] of warm!.entries())
        expect(local![i]!.fuel).toBeLessThan(1.1 * fuel + saved + 2 * FUEL_PER_STEP);
      expect(local!.reduce((sum, { fuel }) => sum + fuel, 0)).toBe(total);
    },
  );
});
