/**
 * State machine replicas that apply the same log in different ways. Their outcomes and pages must
 * be identical:
 *
 * - `live` applies entry after entry;
 * - `restored` has a page cache of 16 pages and is restored from a checkpoint after every third
 *   entry;
 * - `troubled` serves reads constantly, returns to an older checkpoint and replays, and its engine
 *   crashes and hits its soft limit at seeded points;
 * - `left` applies many entries as a worker thread does.
 *
 * An observer also receives the entries as `live` would feed them, and every seventh time a
 * snapshot instead. Its pages must be identical too.
 */

import { expect } from 'vitest';
import { FEATURES } from '../../src/features/apply.ts';
import type { StateMachine } from '../../src/state-machine/contract.ts';
import { WrongForecast } from '../../src/state-machine/database/module-forecast.ts';
import type { EntryThread } from '../../src/state-machine/database/offload.ts';
import { applyWork } from '../../src/state-machine/database/offload-worker.ts';
import { OBSERVED_SECTIONS } from '../../src/state-machine/modules/dispatch.ts';
import { openStateMachine } from '../../src/state-machine/state-machine.ts';
import type { CheckpointContent } from '../../src/storage/contract.ts';
import type { Entry } from '../../src/wire/entry.ts';
import { EMPTY_MEMBERSHIP } from '../../src/wire/membership.ts';
import { executedEntry } from '../../src/wire/observer-entry.ts';
import type { Operation } from '../../src/wire/operation.ts';
import { type CommandOutcome, encodeOutcome } from '../../src/wire/result.ts';
import { type Engine, type EngineLimits, SqlError, type Writer } from '../../wasm/engine.ts';
import { engineUnderTest } from './engine.ts';
import {
  applyEntry,
  entryOf,
  levelEntry,
  MemoryCheckpoint,
  TEST_WALL,
  type TestCommand,
} from './entries.ts';

/** A number from 0 to below `bound`, the same sequence for the same seed (xorshift32). */
export function seededChooser(seed: number): (bound: number) => number {
  let state = (seed * 2654435761) | 1;
  return (bound) => {
    state ^= state << 13;
    state ^= state >>> 17;
    state ^= state << 5;
    return (state >>> 0) % bound;
  };
}

/** Failure rates of the troubled engine: once in this many commands, or 0 for never. */
export interface Trouble {
  readonly crashes: number;
  readonly softLimits: number;
  /** Crashes before every COMMIT, once. */
  readonly commits?: boolean | undefined;
}

/** Runs without faults after each failure: as many as one command may need. */
const CALM_RUNS = 8;

/** An engine whose writer fails after commands have done their work, and around COMMIT. */
function troubledEngine(
  engine: Engine,
  choose: (bound: number) => number,
  trouble: Trouble,
): Engine {
  let calm = 0;
  /** A fresh instance may be in a canonical run, whose limits are real: no soft limit until a transaction ends. */
  let fresh = true;
  let refused = false;
  const fails = (rate: number) => {
    if (rate === 0 || calm > 0 || choose(rate) !== 0) return false;
    calm = CALM_RUNS;
    return true;
  };
  const wrap = (writer: Writer): Writer => {
    let first = false;
    const overrides: Partial<Writer> = {
      beginCommand(budget) {
        first = Number.isFinite(budget.steps);
        if (first && calm > 0) calm--;
        writer.beginCommand(budget);
      },
      schemaOrStatisticsChanged() {
        if (first && fails(trouble.crashes)) throw crash();
        if (first && !fresh && fails(trouble.softLimits)) throw limit();
        return writer.schemaOrStatisticsChanged();
      },
      exec(sql) {
        if (sql === 'COMMIT' && trouble.commits === true) {
          refused = !refused;
          if (refused) throw crash();
        }
        const late = sql === 'COMMIT' && fails(trouble.crashes);
        if (late && choose(2) === 0) throw crash();
        writer.exec(sql);
        if (sql === 'COMMIT' || sql === 'ROLLBACK') fresh = false;
        if (late) throw crash();
      },
    };
    return overriding(writer, overrides);
  };
  return {
    id: engine.id,
    capabilities: engine.capabilities,
    openWriter(store, host, limits, options) {
      fresh = true;
      return wrap(engine.openWriter(store, host, limits, options));
    },
    openReaders: (store, host, limits) => engine.openReaders(store, host, limits),
  };
}

function crash(): SqlError {
  return new SqlError('crash', 1, 'SQLITE_ERROR', 'the test says so');
}

function limit(): SqlError {
  return new SqlError('steps', 9, 'SQLITE_INTERRUPT', 'the test says so');
}

/** An engine whose first writer has a small cache. Later ones may run canonically, where all caches are equal. */
function smallCache(engine: Engine): Engine {
  const small = (limits: EngineLimits): EngineLimits => ({ ...limits, cachePages: 16 });
  let first = true;
  return {
    id: engine.id,
    capabilities: engine.capabilities,
    openWriter(store, host, limits, options) {
      if (!first) return engine.openWriter(store, host, limits, options);
      first = false;
      const writer = engine.openWriter(store, host, small(limits), options);
      return overriding(writer, { setLimits: (changed) => writer.setLimits(small(changed)) });
    },
    openReaders: (store, host, limits) => engine.openReaders(store, host, limits),
  };
}

/** One in this many eligible entries is delegated to a thread. */
const LEFT_ONE_IN = 3;

/** An engine whose writer delegates some commands to a thread instead of starting them. */
function leaving(engine: Engine): Engine {
  let begun = 0;
  return {
    id: engine.id,
    capabilities: engine.capabilities,
    openWriter(store, host, limits, options) {
      const writer = engine.openWriter(store, host, limits, options);
      return overriding(writer, {
        beginCommand(budget) {
          writer.beginCommand(budget);
          if (budget.statementSteps === undefined || budget.statementSteps === Infinity) return;
          if (begun++ % LEFT_ONE_IN === 0) throw limit();
        },
      });
    },
    openReaders: (store, host, limits) => engine.openReaders(store, host, limits),
  };
}

/** Does a thread's work synchronously, and copies its input and output. */
export function sameThread(engine: Engine): EntryThread {
  return {
    isUsable: true,
    runInView: (_work, _store, done) => done(null),
    run(work, store, done) {
      try {
        done(structuredClone(applyWork(engine, FEATURES, store, structuredClone(work))));
      } catch (error) {
        if (!(error instanceof WrongForecast)) throw error;
        store.abort();
        done(null);
      }
    },
    cancel() {},
    close() {},
  };
}

export function overriding(writer: Writer, overrides: Partial<Writer>): Writer {
  return new Proxy(writer, {
    get(target, name) {
      const own = overrides[name as keyof Writer];
      if (own !== undefined) return own;
      const value = Reflect.get(target, name);
      return typeof value === 'function' ? value.bind(target) : value;
    },
  });
}

export class Trio {
  /** The flags of the next entries. */
  flags = 0;
  /** Factories, because an engine's behaviour depends on when it is opened. */
  readonly #engines: readonly (() => Engine)[];
  readonly #machines: StateMachine[];
  #observer: StateMachine;
  readonly #log: Entry[] = [];
  readonly #kept = new MemoryCheckpoint();
  #keptAt = 0;
  #wall = TEST_WALL;

  constructor(seed: number = 1, trouble: Trouble = { crashes: 7, softLimits: 9 }) {
    const engine = engineUnderTest();
    const troubled = troubledEngine(engine, seededChooser(seed), trouble);
    this.#engines = [() => engine, () => smallCache(engine), () => troubled];
    this.#machines = this.#engines.map((make) => open(make(), null));
    this.#machines.push(open(leaving(engine), null, sameThread(engine)));
    this.#observer = open(engine, null);
  }

  get live(): StateMachine {
    return this.#machines[0]!;
  }

  get troubled(): StateMachine {
    return this.#machines[2]!;
  }

  get left(): StateMachine {
    return this.#machines[3]!;
  }

  /** Raises the feature level of all, to the newest one unless given. */
  raise(level?: number): void {
    this.#applyAll(levelEntry(this.#log.length + 1, level));
  }

  /** Applies operations as one entry on all three; returns the outcomes after comparing everything. */
  apply(...commands: readonly (TestCommand | Operation)[]): CommandOutcome[] {
    return this.applyAt(1, commands);
  }

  /** Advances the date of the next entries. */
  skip(ms: number): void {
    this.#wall += ms;
  }

  /** Like `apply`, `elapsedMs` of replicated time after the previous entry. */
  applyAt(elapsedMs: number, commands: readonly (TestCommand | Operation)[]): CommandOutcome[] {
    const index = this.#log.length + 1;
    this.#wall += 1000;
    const stamp = { index, wall: this.#wall, elapsed: this.live.elapsed + elapsedMs };
    return this.#applyAll(entryOf({ ...stamp, flags: this.flags }, commands));
  }

  #applyAll(entry: Entry): CommandOutcome[] {
    this.#log.push(entry);
    this.#read(this.#machines[2]!);
    const outcomes = this.#machines.map((machine) => applyEntry(machine, entry));
    this.#feed(entry);
    this.compare();
    const shown = outcomes.map((list) => list.map((outcome) => encodeOutcome(outcome).join()));
    for (const other of shown.slice(1)) expect(other).toEqual(shown[0]);
    this.#disturb(entry.index);
    return outcomes[0]!;
  }

  #feed(entry: Entry): void {
    const { live } = this;
    if (entry.index % 7 === 0) {
      this.#observer.close();
      this.#observer = open(this.#engines[0]!(), forObserver(live));
      return;
    }
    const { skipped } = live;
    applyEntry(
      this.#observer,
      executedEntry(entry, (ordinal) => skipped!.isSkipped(entry.index, ordinal)),
    );
  }

  /** Throws unless the databases are equal. */
  compare(): void {
    const hashes = this.#machines.map((machine) => machine.databaseHash());
    expect(this.#observer.databaseHash(), `observed after ${this.live.applied.index}`).toBe(
      hashes[0],
    );
    expect(this.#observer.settings()).toEqual(this.live.settings());
    // An export starts an engine instance for reads, which would be slow on replicas that keep restarting.
    this.live.openExport().close();
    expect(hashes, `hashes after ${this.live.applied.index}`).toEqual(hashes.map(() => hashes[0]));
  }

  /** The observer's checkpoint content, and the corresponding sections of `live`. */
  observed(): { readonly own: string[]; readonly live: string[] } {
    const dump = (machine: StateMachine): string[] =>
      new MemoryCheckpoint().add(machine.cut(0, EMPTY_MEMBERSHIP)).dump();
    const shared = /^(settings|tables) /;
    return { own: dump(this.#observer), live: dump(this.live).filter((line) => shared.test(line)) };
  }

  /** The whole state of each replica as a list of lines: pages by hash, sections by content. */
  dumps(): string[][] {
    return this.#machines.map((machine) => {
      const checkpoint = new MemoryCheckpoint().add(machine.cut(0, EMPTY_MEMBERSHIP));
      return [machine.databaseHash(), ...checkpoint.dump()];
    });
  }

  #disturb(index: number): void {
    if (index % 3 === 0) {
      const checkpoint = new MemoryCheckpoint().add(this.#machines[1]!.cut(0, EMPTY_MEMBERSHIP));
      this.#replace(1, checkpoint.content());
      this.compare();
    }
    if (index % 4 === 0) {
      this.#kept.add(this.#machines[2]!.cut(this.#keptAt, EMPTY_MEMBERSHIP));
      this.#machines[2]!.checkpointed(index);
      this.#keptAt = index;
    }
    if (index % 5 === 0 && this.#keptAt > 0) {
      this.#replace(2, this.#kept.content());
      for (const entry of this.#log.slice(this.#keptAt)) applyEntry(this.#machines[2]!, entry);
      this.compare();
    }
  }

  #replace(which: number, checkpoint: CheckpointContent): void {
    this.#machines[which]!.close();
    this.#machines[which] = open(this.#engines[which]!(), checkpoint);
  }

  #read(machine: StateMachine): void {
    const request = { deadlineMs: Infinity, maxRows: Infinity, maxBytes: Infinity };
    machine.readNow({ ...request, sql: 'SELECT count(*), max(sql) FROM sqlite_schema' });
  }

  close(): void {
    for (const machine of [...this.#machines, this.#observer]) machine.close();
  }
}

/** The state as it is fed to observers, as a checkpoint. */
function forObserver(machine: StateMachine): CheckpointContent {
  const state = machine.freeze!(OBSERVED_SECTIONS);
  const pages = Int32Array.from({ length: state.meta.pageCount }, (_, i) => i + 1);
  const checkpoint = new MemoryCheckpoint().add({
    meta: { ...state.meta, membership: EMPTY_MEMBERSHIP },
    since: 0,
    pages,
    page(page) {
      const { lo, hi } = state.pageHash(page);
      return { bytes: state.page(page), hashLo: lo, hashHi: hi };
    },
    sections: state.sections,
    release: () => state.release(),
  });
  return checkpoint.content();
}

export function open(
  engine: Engine,
  checkpoint: CheckpointContent | null,
  thread?: EntryThread,
): StateMachine {
  return openStateMachine({
    features: FEATURES,
    thread,
    engine,
    checkpoint,
    maxPageBytes: 1024 * 1024 * 1024,
    readHost: { wallMs: () => TEST_WALL, random: (out) => out.fill(7), monotonicMs: () => 0 },
  }).main;
}
