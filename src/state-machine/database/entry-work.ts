/**
 * Hands a log entry that takes long to a thread, and takes over the pages and results that come of it. A thread begins
 * on a fresh instance of the engine, so its runs are canonical, and results are the same as here.
 */
import type { PageStore } from '../../../wasm/page-store.ts';
import { ByteReader } from '../../wire/bytes.ts';
import type { LogIndex } from '../../wire/entry.ts';
import { readLongOutcome } from '../../wire/long-result.ts';
import type { CommandOutcome } from '../../wire/result.ts';
import { type AdmittedEntry, Verdict } from '../admission.ts';
import type { Block } from '../capture/items.ts';
import type { ThreadResult, ViewWork } from '../interactive/view-contract.ts';
import type { Pace, Sliced } from '../pace.ts';
import type { ClusterSettings } from '../settings.ts';
import type { CommandContext } from './context.ts';
import { type Forecast, runModules } from './forecast.ts';

/** What a thread has to know, as a structured clone carries it. */
export interface EntryWork
  extends Pick<AdmittedEntry, 'count' | 'runs' | 'calls' | 'starts' | 'ends' | 'texts' | 'scopes'> {
  readonly index: LogIndex;
  readonly forecast: Forecast;
  readonly level: number;
  readonly settings: ClusterSettings;
  /** The entry's record, in a buffer of its own. */
  readonly bytes: Uint8Array;
  /** When each table changed last. */
  readonly tables: readonly (readonly [name: string, index: LogIndex])[];
}

/** What came of it, besides pages. */
export interface EntryResult {
  /** Outcomes of the commands that ran, in order, as `writeOutcome` writes them. */
  readonly outcomes: Uint8Array;
  readonly changedTables: readonly string[];
  readonly schemaChanged: boolean;
  /** For the change feed, if it is on. */
  readonly blocks?: readonly Block[] | undefined;
}

/** A thread that applies entries. */
export interface EntryThread {
  /** Whether there is one, as far as is known. */
  readonly isUsable: boolean;
  /** Applies the entry that `context` is about: `applyInThread` with a thread of its own. */
  apply(
    store: PageStore,
    context: CommandContext,
    entry: AdmittedEntry,
  ): Sliced<EntryResult | null>;
  /** Runs a statement of an interactive transaction over `store`, which stays as it is; null when no thread can. */
  runInView(work: ViewWork, store: PageStore, done: (result: ThreadResult | null) => void): void;
  close(): void;
}

/**
 * Applies an entry on the pages of `store`, which nobody else writes meanwhile. `done` hears what came of it when all that it
 * wrote stands in the open transaction of `store`; null when no thread can do it, and nothing is left of it.
 */
export type DoWork = (
  work: EntryWork,
  store: PageStore,
  done: (result: EntryResult | null) => void,
) => void;

/** Bytes that are copied between two looks at the clock. */
const COPY_BYTES = 1024 * 1024;

/** Has a thread apply an entry, and takes over what came of it; null when it has to be done here. */
export function* applyInThread(
  doWork: DoWork,
  store: PageStore,
  context: CommandContext,
  entry: AdmittedEntry,
): Sliced<EntryResult | null> {
  const { pace, index, tables } = context;
  const forecast = yield* runModules(context, entry, () => true);
  const work = workOf(context, entry, forecast, yield* copied(entry.input.bytes, pace));
  const result = yield* pace.until<EntryResult | null>((done) => doWork(work, store, done));
  if (result === null) return null;
  const input = new ByteReader(result.outcomes);
  for (const [ordinal, verdict] of forecast.verdicts.entries()) {
    if (verdict === Verdict.run) entry.outcomes[ordinal] = yield* readOutcome(input, pace);
  }
  const succeeded = (ordinal: number): boolean => entry.outcomes[ordinal]!.ok;
  if (![...forecast.answers.keys()].every(succeeded)) yield* runModules(context, entry, succeeded);
  tables.changed(result.changedTables, index);
  if (context.capture) context.capture.fromThread = result.blocks;
  store.commit();
  return result;
}

/** Memory that was never used takes longer than copying. */
function* copied(bytes: Uint8Array, pace: Pace): Sliced<Uint8Array> {
  const copy = new Uint8Array(bytes.length);
  for (let at = 0; at < bytes.length; at += COPY_BYTES) {
    copy.set(bytes.subarray(at, at + COPY_BYTES), at);
    if (pace.due()) yield;
  }
  return copy;
}

function workOf(
  { index, level, settings, tables }: CommandContext,
  entry: AdmittedEntry,
  forecast: Forecast,
  bytes: Uint8Array,
): EntryWork {
  const { count, runs, calls, starts, ends, texts } = entry;
  const ofCommands = (column: readonly number[]): number[] => column.slice(0, count);
  return {
    index,
    level,
    settings,
    bytes,
    tables: tables.all(),
    count,
    runs,
    calls,
    forecast,
    starts: ofCommands(starts),
    ends: ofCommands(ends),
    texts: ofCommands(texts),
    scopes: entry.scopes.slice(0, count),
  };
}

function* readOutcome(input: ByteReader, pace: Pace): Sliced<CommandOutcome> {
  const reading = readLongOutcome(input);
  for (;;) {
    const step = reading.next();
    if (pace.due()) yield;
    if (step.done) return step.value;
  }
}
