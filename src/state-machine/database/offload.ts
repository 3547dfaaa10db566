/**
 * Offloads a long log entry to a thread, and adopts the resulting pages and outcomes. The thread
 * starts on a fresh engine instance, so its attempts are canonical and its results equal the local
 * ones.
 */
import type { PageStore } from '../../../wasm/page-store.ts';
import { equalBytes } from '../../util/equal-bytes.ts';
import { ByteReader, ByteWriter } from '../../wire/bytes.ts';
import type { LogIndex } from '../../wire/entry.ts';
import { readLongOutcome } from '../../wire/long-result.ts';
import { writeStatement } from '../../wire/result.ts';
import type { Block } from '../capture/items.ts';
import type { ThreadResult, ViewWork } from '../interactive/view-contract.ts';
import { type AdmittedEntry, Verdict } from '../sessions/admission.ts';
import type { ClusterSettings } from '../settings/settings.ts';
import type { Sliced, TimeSlicer } from '../time-slicing.ts';
import type { CommandContext } from './executor.ts';
import type { MigrationProgress } from './migration-progress.ts';
import { type Forecast, runModules } from './module-forecast.ts';

/** The thread's input. It must survive a structured clone. */
export interface EntryWork
  extends Pick<
    AdmittedEntry,
    'long' | 'count' | 'runs' | 'calls' | 'starts' | 'ends' | 'texts' | 'scopes' | 'senders'
  > {
  readonly index: LogIndex;
  readonly forecast: Forecast;
  readonly level: number;
  readonly settings: ClusterSettings;
  /** The size of an internal change feed, which `settings` do not show. */
  readonly feedBytes?: number | undefined;
  /** The entry's record, in its own buffer. */
  readonly bytes: Uint8Array;
  /** The index of each table's last change. */
  readonly tables: readonly (readonly [name: string, index: LogIndex])[];
}

/** The thread's output, apart from pages. */
export interface EntryResult {
  /** Outcomes of the commands that ran, in order, as `writeOutcome` writes them. */
  readonly outcomes: Uint8Array;
  readonly runMs?: AdmittedEntry['runMs'];
  readonly changedTables: readonly string[];
  /** See `TableMarks.note`. */
  readonly note: string;
  readonly schemaChanged: boolean;
  /** The largest number of steps that an attempt took. */
  readonly steps: number;
  /** The arguments of each call of `CommandContext.charge`. */
  readonly charges?: readonly (readonly [account: string, steps: number])[] | undefined;
  /** For the change feed, if it is on. */
  readonly blocks?: readonly Block[] | undefined;
}

/** How far a trial has come. */
export interface Progress {
  /** An estimate of its steps. */
  readonly steps: number;
  readonly migration?: MigrationProgress | undefined;
}

export interface EntryThread {
  /** False once it is known that no thread can be used. */
  readonly isUsable: boolean;
  /** Starts the thread ahead of its task. */
  prepare?(): void;
  /** Starts the thread, and keeps it from exiting when it is idle. */
  keepAlive?(): void;
  /** Whether a task would begin without waiting for the thread to start. */
  readonly isReady?: boolean;
  /**
   * Applies an entry to `store`, which has no other writer meanwhile. Calls `done` when all written pages are in the
   * store's open transaction. The result is null if the thread failed; the store is then unchanged, and `isDisk`
   * says whether a file operation failed. Only a trial has `progress`.
   */
  run(
    work: EntryWork,
    store: PageStore,
    done: (result: EntryResult | null, reason?: string, isDisk?: boolean) => void,
    progress?: (progress: Progress) => void,
  ): void;
  /** Stops `run` and discards its pages, without calling `done`. */
  cancel(): void;
  /**
   * Runs a statement of an interactive transaction without changing `store`. The result is null if
   * no thread is available.
   */
  runInView(work: ViewWork, store: PageStore, done: (result: ThreadResult | null) => void): void;
  close(): void;
}

/** An entry whose pages are in the store's open transaction, and the module results that its SQL saw. */
export interface Prepared {
  readonly result: EntryResult;
  readonly forecast: Forecast;
}

/** Bytes copied between two clock checks. */
const COPY_BYTES = 1024 * 1024;

/** Returns null if the entry must be applied locally. */
export function* applyInThread(
  thread: EntryThread,
  store: PageStore,
  context: CommandContext,
  entry: AdmittedEntry,
): Sliced<EntryResult | null> {
  const { slicer } = context;
  const forecast = yield* runModules(context, entry, () => true);
  const work = workOf(context, entry, forecast, yield* copied(entry.input.bytes, slicer));
  const result = yield* slicer.until<EntryResult | null>((done) => thread.run(work, store, done));
  if (result !== null) yield* commit({ result, forecast }, store, context, entry);
  return result;
}

/** Commits a trial as the result of `entry`. If its module operations now have other results, discards it and returns false. */
export function* adopt(
  trial: Prepared,
  store: PageStore,
  context: CommandContext,
  entry: AdmittedEntry,
): Sliced<boolean> {
  const forecast = yield* runModules(context, entry, () => true);
  const isValid = equalBytes(encodeAnswers(forecast), encodeAnswers(trial.forecast));
  if (isValid) yield* commit(trial, store, context, entry);
  else store.abort();
  return isValid;
}

function encodeAnswers({ verdicts, answers }: Forecast): Uint8Array {
  const out = new ByteWriter();
  out.u8(verdicts[0]!);
  for (const answer of answers.get(0) ?? []) if (answer) writeStatement(out, answer);
  return out.view();
}

function* commit(
  { result, forecast }: Prepared,
  store: PageStore,
  context: CommandContext,
  entry: AdmittedEntry,
): Sliced<void> {
  const { slicer, index, tables } = context;
  const input = new ByteReader(result.outcomes);
  for (const [ordinal, verdict] of forecast.verdicts.entries()) {
    // A trial does not know the index of its entry.
    if (verdict === Verdict.run)
      entry.outcomes[ordinal] = { ...(yield* slicer.steps(readLongOutcome(input))), index };
  }
  if (entry.runMs) Object.assign(entry.runMs, result.runMs);
  const succeeded = (ordinal: number): boolean => entry.outcomes[ordinal]!.ok;
  if (![...forecast.answers.keys()].every(succeeded)) yield* runModules(context, entry, succeeded);
  for (const [account, steps] of result.charges ?? []) context.charge?.(account, steps);
  tables.changed(result.changedTables, index);
  tables.note = result.note;
  if (context.capture) context.capture.fromThread = result.blocks;
  if (result.schemaChanged) context.schema++;
  store.commit();
}

/** Copies in slices, because first touching the new memory is slow. */
function* copied(bytes: Uint8Array, slicer: TimeSlicer): Sliced<Uint8Array> {
  const copy = new Uint8Array(bytes.length);
  for (let at = 0; at < bytes.length; at += COPY_BYTES) {
    copy.set(bytes.subarray(at, at + COPY_BYTES), at);
    if (slicer.due()) yield;
  }
  return copy;
}

export function workOf(
  { index, level, settings, tables, capture }: CommandContext,
  entry: AdmittedEntry,
  forecast: Forecast,
  bytes: Uint8Array,
): EntryWork {
  const { long, count, runs, calls, starts, ends, texts } = entry;
  const ofCommands = (column: readonly number[]): number[] => column.slice(0, count);
  return {
    index,
    level,
    settings,
    feedBytes: capture?.feedBytes,
    bytes,
    tables: tables.all(),
    long,
    count,
    runs,
    calls,
    forecast,
    starts: ofCommands(starts),
    ends: ofCommands(ends),
    texts: ofCommands(texts),
    scopes: entry.scopes.slice(0, count),
    senders: entry.senders?.slice(0, count),
  };
}
