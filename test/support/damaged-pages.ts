/** Puts pages into state machines through a checkpoint, damages them at random, and compares replicas on the result. */
import { deepStrictEqual } from 'node:assert';
import type { StateMachine } from '../../src/state-machine/contract.ts';
import { schemaProblem } from '../../src/state-machine/database/engines.ts';
import type { CheckpointContent } from '../../src/storage/contract.ts';
import { QuorliteError } from '../../src/util/error.ts';
import { EMPTY_MEMBERSHIP } from '../../src/wire/membership.ts';
import type { Operation } from '../../src/wire/operation.ts';
import { type CommandOutcome, encodeOutcome } from '../../src/wire/result.ts';
import type { Engine } from '../../wasm/engine.ts';
import { hashText } from '../../wasm/page-store/pin.ts';
import { type HashHalves, PAGE_SIZE } from '../../wasm/page-store.ts';
import {
  applyEntry,
  applyNext,
  entryOf,
  execute,
  MemoryCheckpoint,
  raiseLevel,
  resultOf,
  rowsOf,
  type TestCommand,
} from './entries.ts';
import { open, sameThread, seededChooser } from './trio.ts';

type Choose = (bound: number) => number;

export function checkpointOf(machine: StateMachine): CheckpointContent {
  return new MemoryCheckpoint().add(machine.cut(0, EMPTY_MEMBERSHIP)).content();
}

export function fileOf(machine: StateMachine): Uint8Array {
  const exported = machine.openExport();
  const file = exported.read(exported.bytes)!;
  exported.close();
  return file;
}

function pageOf(file: Uint8Array, page: number): Uint8Array {
  return file.subarray((page - 1) * PAGE_SIZE, page * PAGE_SIZE);
}

export function hashesOf(file: Uint8Array, engine: Engine): { pages: HashHalves[]; whole: string } {
  const pages = Array.from({ length: file.length / PAGE_SIZE }, (_, i) => ({
    ...engine.pageHash!(i + 1, pageOf(file, i + 1)),
  }));
  const sum = pages.reduce((a, b) => ({ lo: a.lo ^ b.lo, hi: a.hi ^ b.hi }));
  return { pages, whole: hashText(sum.lo, sum.hi) };
}

/** The checkpoint with the pages of `file`, under valid hashes. */
export function withFile(
  checkpoint: CheckpointContent,
  file: Uint8Array,
  engine: Engine,
): CheckpointContent {
  const { pages, whole } = hashesOf(file, engine);
  return {
    ...checkpoint,
    meta: { ...checkpoint.meta, pageCount: pages.length, pageHash: whole },
    readPage(page, out) {
      out.set(pageOf(file, page));
      return true;
    },
    pageHash: (page) => pages[page - 1]!,
  };
}

/** A warm replica, and one that restarts before every entry. */
export class Replicas {
  readonly warm: StateMachine;
  readonly #engine: Engine;
  readonly #all: StateMachine[];

  constructor(engine: Engine, checkpoint: CheckpointContent) {
    this.#engine = engine;
    this.warm = open(engine, checkpoint);
    this.#all = [this.warm, open(engine, checkpoint)];
  }

  /** Adds a replica with an apply thread. */
  addFromSnapshot(): void {
    this.#all.push(open(this.#engine, checkpointOf(this.warm), sameThread(this.#engine)));
  }

  /** Applies one entry. Throws if a replica stops, or differs in a result, its hash or its schema mark. */
  apply(...commands: readonly (TestCommand | Operation)[]): CommandOutcome[] {
    const stopped = this.#all[1]!;
    this.#all[1] = open(this.#engine, checkpointOf(stopped));
    stopped.close();
    const entry = entryOf({ index: this.warm.applied.index + 1 }, commands);
    const outcomes = this.#all.map((machine) => applyEntry(machine, entry));
    const states = this.#all.map((machine, i) => [
      ...outcomes[i]!.map(describe),
      machine.databaseHash(),
      machine.schema!.changedAt(),
    ]);
    for (const state of states.slice(1)) deepStrictEqual(state, states[0]);
    return outcomes[0]!;
  }

  /** Runs what a node runs outside the log. A read may fail, but only with an ordinary error. */
  inspect(): void {
    for (const sql of READS) {
      try {
        rowsOf(this.warm, sql);
      } catch (error) {
        if (!(error instanceof QuorliteError) || error.code !== 'SQL_ERROR') throw error;
      }
    }
    this.warm.openExport().close();
    schemaProblem(this.warm, this.#engine);
  }

  close(): void {
    for (const machine of this.#all) machine.close();
  }
}

function series(count: number): string {
  return `WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT ${count})`;
}

const VECTOR = "vector32('[' || (i % 7) || ',' || (i % 5) || ',1,' || i || ']')";
const TABLES = `
  CREATE TABLE a (id INTEGER PRIMARY KEY AUTOINCREMENT, k TEXT UNIQUE, n INTEGER, v);
  CREATE INDEX a_n ON a (n, k) WHERE n > 3;
  CREATE TABLE w (k TEXT PRIMARY KEY, a REFERENCES a ON DELETE CASCADE, v) WITHOUT ROWID;
  CREATE TABLE big (id INTEGER PRIMARY KEY, v BLOB, size AS (length(v)));
  CREATE TABLE vectors (id INTEGER PRIMARY KEY, v F32_BLOB(4));
  CREATE INDEX vectors_v ON vectors (libsql_vector_idx(v));
  CREATE TABLE audit (what /* ${'long '.repeat(900)} */);
  CREATE TRIGGER audited AFTER DELETE ON a BEGIN INSERT INTO audit VALUES (old.k); END;
  CREATE VIEW joined AS SELECT a.k, w.v FROM a JOIN w ON w.a = a.id;
  ${series(240)} INSERT INTO a (k, n, v) SELECT 'key ' || (i * 37 % 1000) || hex(zeroblob(12)), i % 9, hex(randomblob(20)) FROM n;
  ${series(90)} INSERT INTO w SELECT 'w' || i, i, hex(randomblob(iif(i % 30, 30, 900))) FROM n;
  ${series(8)} INSERT INTO big SELECT i, randomblob(i * 1300) FROM n;
  ${series(30)} INSERT INTO vectors SELECT i, ${VECTOR} FROM n;
  DELETE FROM a WHERE id % 11 = 0;
  ANALYZE;`;
const VIRTUAL_TABLES = `
  CREATE VIRTUAL TABLE words USING fts5 (body);
  CREATE VIRTUAL TABLE boxes USING rtree (id, x0, x1);
  ${series(60)} INSERT INTO words SELECT 'word' || (i % 13) || ' other' || i FROM n;
  ${series(120)} INSERT INTO boxes SELECT i, i, i + 5 FROM n;`;
const MIGRATIONS = [1, 2, 3].map((id) => ({
  id,
  name: `m${id}`,
  sql: `CREATE TABLE m${id} AS SELECT k FROM a LIMIT 40`,
}));

/** `$` stands for a small random number. */
const WRITES = [
  `${series(40)} INSERT OR REPLACE INTO a (k, n, v) SELECT 'key ' || (i * $), i, randomblob(90) FROM n`,
  "INSERT INTO a (k, n) VALUES ('one $', $)",
  'UPDATE a SET n = n + 1, v = randomblob($) WHERE id % 5 = $ % 5',
  'UPDATE a SET v = $ WHERE id = $',
  'DELETE FROM a WHERE id BETWEEN $ AND $ + 60',
  'DELETE FROM a WHERE n = $ % 9 AND n > 3 RETURNING k',
  "INSERT OR REPLACE INTO w VALUES ('w$', NULL, randomblob($ * 30))",
  "DELETE FROM w WHERE k > 'w$'",
  'INSERT INTO big (v) VALUES (randomblob($ * 200))',
  'UPDATE big SET v = randomblob(size) WHERE id % 2 = $ % 2',
  'DELETE FROM big WHERE id % 3 = $ % 3',
  `${series(5)} INSERT INTO vectors (v) SELECT ${VECTOR} FROM n`,
  "SELECT * FROM vector_top_k('vectors_v', '[1,2,3,$]', 3)",
  'SELECT count(*), max(k), sum(length(v)) FROM joined',
  'SELECT k FROM a WHERE n > 3 ORDER BY n, k LIMIT 5 OFFSET $',
  'CREATE INDEX IF NOT EXISTS i$ ON a (v)',
  'ALTER TABLE w ADD c$',
  'DROP TABLE IF EXISTS big',
  'DELETE FROM audit',
  'REINDEX a',
  'ANALYZE',
];
const VIRTUAL_WRITES = [
  "INSERT INTO words VALUES ('word$ new$')",
  'DELETE FROM words WHERE rowid % 7 = $ % 7',
  "SELECT rowid FROM words WHERE words MATCH 'word* OR other$' ORDER BY rank LIMIT 3",
  "INSERT INTO words (words) VALUES ('optimize')",
  'INSERT INTO boxes VALUES (NULL, $, $ + 100)',
  'DELETE FROM boxes WHERE x0 < $',
];
const READS = [
  'SELECT * FROM joined',
  'SELECT * FROM big',
  "SELECT * FROM vector_top_k('vectors_v', '[1,2,3,4]', 3)",
  'PRAGMA integrity_check',
];
const ENTRIES = 10;

/** A database with every kind of page, and with the change feed on. */
export class DamageRounds {
  readonly #engine: Engine;
  readonly #checkpoint: CheckpointContent;
  readonly #file: Uint8Array;
  readonly #writes: readonly string[];
  /** The number of mutations so far, and of outcomes by their SQLite code. */
  readonly counts: { [name: string]: number } = {};

  constructor(engine: Engine) {
    const { fts5 } = engine.capabilities;
    const machine = open(engine, null);
    raiseLevel(machine);
    const setup: Operation[] = [
      { op: 'batch', sql: TABLES + (fts5 ? VIRTUAL_TABLES : ''), atomic: true },
      { op: 'migrate', migrations: MIGRATIONS.slice(0, 1) },
      execute('DELETE FROM big WHERE id IN (5, 7)'),
      { op: 'settings', patch: { changeMs: 60_000 } },
    ];
    for (const operation of setup) resultOf(applyNext(machine, operation)[0]);
    this.#engine = engine;
    this.#checkpoint = checkpointOf(machine);
    this.#file = fileOf(machine);
    this.#writes = fts5 ? [...WRITES, ...VIRTUAL_WRITES] : WRITES;
    machine.close();
  }

  /** Throws if a replica stops or differs. */
  run(seed: number, mutations: number): void {
    const engine = this.#engine;
    const choose = seededChooser(seed);
    const file = this.#file.slice();
    for (let left = mutations; left > 0; left--) {
      mutate(file, choose);
      this.#count('mutations');
    }
    const replicas = new Replicas(engine, withFile(this.#checkpoint, file, engine));
    const snapshotAt = choose(ENTRIES / 2);
    try {
      for (let step = 0; step < ENTRIES; step++) {
        if (step === snapshotAt) replicas.addFromSnapshot();
        for (const one of replicas.apply(...this.#operations(choose)))
          this.#count(one.ok ? 'ok' : (one.error.sqliteCode ?? one.error.code));
      }
      replicas.inspect();
    } catch (cause) {
      throw new Error(`seed ${seed}: ${(cause as Error).message}`, { cause });
    } finally {
      replicas.close();
    }
  }

  #count(name: string): void {
    this.counts[name] = (this.counts[name] ?? 0) + 1;
  }

  #operations(choose: Choose): Operation[] {
    if (choose(25) === 0) return [execute(choose(2) ? 'VACUUM' : 'PRAGMA optimize(0x10012)')];
    const writes = this.#writes;
    const sql = () => writes[choose(writes.length)]!.replaceAll('$', `${1 + choose(99)}`);
    return Array.from({ length: 1 + choose(3) }, (): Operation => {
      const kind = choose(16);
      if (kind === 0) return { op: 'migrate', migrations: MIGRATIONS };
      if (kind === 1) return { op: 'txn', statements: [{ sql: sql() }, { sql: sql() }] };
      if (kind < 4) return { op: 'batch', sql: `${sql()}; ${sql()}`, atomic: kind === 2 };
      return execute(sql());
    });
  }
}

function describe(outcome: CommandOutcome): string {
  return `${outcome.ok ? 'ok' : outcome.error.message} ${encodeOutcome(outcome).join()}`;
}

function mutate(file: Uint8Array, choose: Choose): void {
  const view = new DataView(file.buffer);
  const pages = file.length / PAGE_SIZE;
  const start = choose(pages) * PAGE_SIZE;
  const header = start === 0 ? 100 : start;
  const isInterior = file[header] === 2 || file[header] === 5;
  const slot = header + (isInterior ? 12 : 8) + 2 * choose(view.getUint16(header + 3) % 500 || 1);
  const cell = start + (view.getUint16(slot) % (PAGE_SIZE - 16));
  const trunk = (view.getUint32(32) % pages || 1) * PAGE_SIZE - PAGE_SIZE;
  const other = choose(pages) * PAGE_SIZE;
  const anyPage = choose(pages + 3);
  const mutations = [
    () => view.setUint8(start + choose(PAGE_SIZE), choose(256)),
    () => view.setUint8(header + choose(12), choose(256)),
    () => view.setUint16(slot, choose(PAGE_SIZE + 8)),
    () => view.setUint8(cell + choose(12), choose(256)),
    () => view.setUint8(cell + choose(16), choose(32)),
    // Links between pages.
    () => view.setUint32(isInterior ? cell : start, anyPage),
    () => view.setUint32(isInterior ? header + 8 : start + PAGE_SIZE - 4, anyPage),
    () => view.setUint32(trunk + 4 * choose(5), anyPage),
    // Whole pages.
    () => file.copyWithin(start, other, other + PAGE_SIZE),
    () => file.fill(choose(2) * 255, start + choose(2) * choose(PAGE_SIZE), start + PAGE_SIZE),
  ];
  // Most damage to the header hides all other damage.
  if (choose(30) === 0) view.setUint8(choose(100), choose(choose(2) ? 5 : 256));
  else mutations[choose(mutations.length)]!();
}
