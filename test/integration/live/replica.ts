/** Live queries over one state machine, without a cluster. The test decides when time passes and when work yields. */
import { expect, onTestFinished } from 'vitest';
import { DEFAULT_LIMITS } from '../../../src/config/limits.ts';
import { FEATURES } from '../../../src/features/apply.ts';
import { Dependencies, type Query } from '../../../src/node/live/dependencies.ts';
import { LiveQueries } from '../../../src/node/live/live-queries.ts';
import { parkedQueries } from '../../../src/node/live/parking.ts';
import { ADMIN } from '../../../src/node/pools.ts';
import { ReadGate } from '../../../src/node/reads/read-gate.ts';
import type { ThreadPool } from '../../../src/node/reads/thread-pool.ts';
import { ApplyWaiters } from '../../../src/node/replica/apply-waiters.ts';
import { Watchers } from '../../../src/node/watchers.ts';
import type { StateMachine } from '../../../src/state-machine/contract.ts';
import { openStateMachine } from '../../../src/state-machine/state-machine.ts';
import type { CheckpointContent } from '../../../src/storage/contract.ts';
import {
  createVirtualWorld,
  type VirtualWorld,
} from '../../../src/tools/simulator/virtual/world.ts';
import type { QuorliteError } from '../../../src/util/error.ts';
import { type DatabaseId, MAIN_ID } from '../../../src/wire/databases.ts';
import { type LiveHead, type Rows, splitHead } from '../../../src/wire/live.ts';
import { FORK } from '../../../src/wire/modules/databases.ts';
import type { Operation } from '../../../src/wire/operation.ts';
import type { CommandOutcome } from '../../../src/wire/result.ts';
import type { Engine } from '../../../wasm/engine.ts';
import { createMemoryPageStore } from '../../../wasm/page-store/memory.ts';
import { PAGE_SIZE } from '../../../wasm/page-store.ts';
import { CommandHost, limits } from '../../support/conformance/engine-support.ts';
import { checkpointOf, fileOf } from '../../support/damaged-pages.ts';
import { applyNext, execute, raiseLevel, resultOf, rowsOf } from '../../support/entries.ts';
import { type Parts, partsOf, SUMMARY } from '../../support/page-commits.ts';
import { ROOM_QUERIES, SCHEMA } from '../../support/parked-queries/data.ts';

const MAX_BYTES = 256 * 2 ** 20;

export interface Subscriber {
  readonly query: Query;
  rows: Rows | null;
  error: QuorliteError | null;
  /** Sends the next request, after `leave`. */
  poll(): void;
  leave(): void;
}

/** A clock that advances by `tickMs` whenever it is read. */
class TickingClock {
  tickMs = 0;
  #ms = 0;
  readonly now = (): number => (this.#ms += this.tickMs);
}

export class LiveReplica {
  readonly world: VirtualWorld = createVirtualWorld(1);
  readonly watchers = new Watchers();
  readonly clocks = {
    apply: new TickingClock(),
    engine: new TickingClock(),
    gate: new TickingClock(),
    live: new TickingClock(),
  };
  /** The continuations of an entry that has yielded. */
  readonly slices: (() => void)[] = [];
  readonly subscribers: Subscriber[] = [];
  readonly gate: ReadGate;
  /** The database that the methods concern. */
  database: DatabaseId = MAIN_ID;
  #main: StateMachine;
  readonly #engines: readonly Engine[];
  readonly #live: LiveQueries;

  constructor(engines: readonly Engine[], threads?: ThreadPool) {
    this.#engines = engines;
    this.#main = this.#open(null);
    onTestFinished(() => this.#main.close());
    const own = this.world.createProcess('node').platform;
    const platform = { ...own, clock: { ...own.clock, monotonicMs: this.clocks.live.now } };
    const stateMachine = (id: DatabaseId = MAIN_ID) => this.#main.databases.get(id)!;
    this.gate = new ReadGate({
      limits: DEFAULT_LIMITS,
      electionMs: 1000,
      applyWaiters: new ApplyWaiters(1),
      threads,
      stateMachine,
      now: this.clocks.gate.now,
      wake: () => {},
      soon: (run) => platform.timers.soon(run),
      lagMs: () => 0,
      history: () => '',
    });
    let dependencies: Dependencies | undefined;
    const deps = { gate: this.gate, watchers: this.watchers, platform, stateMachine };
    this.#live = new LiveQueries(deps, (query) => {
      const machine = stateMachine(query.database);
      if (!dependencies?.holdFor(machine)) dependencies = new Dependencies(machine);
      return dependencies.of(query);
    });
    raiseLevel(this.#main);
    this.write(SCHEMA);
  }

  #open(checkpoint: CheckpointContent | null): StateMachine {
    const { apply, engine } = this.clocks;
    return openStateMachine({
      features: FEATURES,
      engine: this.#engines[0]!,
      extraEngines: this.#engines.slice(1),
      checkpoint,
      maxPageBytes: MAX_BYTES,
      maxOpenDatabases: 1,
      functions: { local: () => 1 },
      readHost: { wallMs: () => 1e12, random: (out) => out.fill(7), monotonicMs: engine.now },
      scheduler: { now: apply.now, soon: (run) => void this.slices.push(run) },
    }).main;
  }

  get machine(): StateMachine {
    return this.#main.databases.get(this.database)!;
  }

  /** The SQL of the parked queries. */
  get parked(): string[] {
    return parkedQueries(this.machine).map(({ query }) => query.sql);
  }

  /** Lets time pass. Returns the number of runs meanwhile. */
  settle(ms: number = 100): number {
    const before = this.gate.live.runs;
    this.world.run(ms);
    return this.gate.live.runs - before;
  }

  /** Applies an entry, and lets no time pass. */
  apply(operation: Operation | Uint8Array, database: DatabaseId = this.database): CommandOutcome {
    const [outcome] = applyNext(this.#main, {
      operation,
      extras: database ? { database } : undefined,
    });
    this.watchers.changed();
    return outcome!;
  }

  /** Returns the number of runs that it causes. */
  write(sql: string): number {
    resultOf(this.apply(sql.includes(';') ? { op: 'batch', sql, atomic: true } : execute(sql)));
    return this.settle();
  }

  /** Like `write`, as a drop-in driver does it. Queries also run between the parts of a large commit. */
  commitPages(sql: string, tables: string[]): number {
    let after = 0;
    let runs = 0;
    for (const part of this.partsOf(sql, tables)) {
      resultOf(this.apply(part(after)));
      after = this.machine.applied.index;
      runs += this.settle();
    }
    return runs;
  }

  partsOf(sql: string, tables: string[]): Parts {
    const { engine } = this.machine;
    const before = fileOf(this.machine);
    const store = createMemoryPageStore({ maxBytes: MAX_BYTES });
    for (let page = 1; page * PAGE_SIZE <= before.length; page++) {
      const bytes = before.subarray((page - 1) * PAGE_SIZE, page * PAGE_SIZE);
      const { lo, hi } = engine.pageHash!(page, bytes);
      store.write(page, bytes, lo, hi);
    }
    store.commit();
    const writer = engine.openWriter(store, new CommandHost(), {
      ...limits(),
      hasExtensions: true,
    });
    for (const statement of sql.split(';')) writer.privileged(() => writer.exec(statement));
    writer.close();
    const file = new Uint8Array(store.pageCount * PAGE_SIZE);
    store.read(store.epoch, 0, file);
    return partsOf(this.machine, file, { summary: { ...SUMMARY, tables } });
  }

  fork(name: string): DatabaseId {
    resultOf(this.apply({ op: 'call', code: FORK.code, params: ['main', name, null] }, MAIN_ID));
    return this.#main.databases.find(name)!.database.id;
  }

  /** Replaces the state machine with a copy, as a snapshot does. */
  reopen(): void {
    const old = this.#main;
    this.#main = this.#open(checkpointOf(old));
    old.close();
    this.watchers.changed();
  }

  /** Subscribes to `ROOM_QUERIES`, and parks them all. The first ones have their first run below the threshold. */
  crowd(owner: string = ADMIN): void {
    for (const sql of ROOM_QUERIES) this.subscribe(sql, owner);
    this.write('UPDATE posts SET n = n + 1 WHERE id = 0');
    expect(this.parked).toEqual(expect.arrayContaining([...ROOM_QUERIES]));
  }

  subscribe(sql: string, owner: string = ADMIN): Subscriber {
    const { database } = this;
    const query = { sql, database };
    let version = '';
    const poll = (): void => {
      subscriber.leave = this.#live.follow(`${database} ${sql}`, query, {
        owner,
        database,
        version,
        waitMs: 5000,
        timeoutMs: 10_000,
        done: (error, result) => {
          subscriber.error = error;
          if (!result) return;
          const { head, rows } = splitHead(result);
          const next: LiveHead = JSON.parse(head);
          const all = [...(subscriber.rows ?? []), ...rows];
          if (next.version !== version)
            subscriber.rows =
              next.runs?.flatMap(([at, count]) => all.slice(at, at + count)) ?? rows;
          version = next.version;
          this.world.after(0, poll);
        },
      });
    };
    const subscriber: Subscriber = { query, rows: null, error: null, poll, leave() {} };
    this.subscribers.push(subscriber);
    poll();
    this.settle(5);
    return subscriber;
  }

  /** Reruns every query, and compares its rows with those of its subscriber. */
  expectCurrent(after: string = ''): void {
    const stale = this.subscribers.filter(({ query, rows, error }) => {
      if (error) throw error;
      const machine = this.#main.databases.get(query.database!)!;
      return JSON.stringify(rows) !== JSON.stringify(rowsOf(machine, query.sql));
    });
    expect(
      stale.map(({ query }) => query.sql),
      after,
    ).toEqual([]);
  }
}
