/** The apply thread's side of `offload.ts`: applies one long entry on a temporary `Database`. */

import type { Engine } from '../../../wasm/engine.ts';
import type { PageStore } from '../../../wasm/page-store.ts';
import { isFileFailure } from '../../platform/files.ts';
import { ByteReader, ByteWriter } from '../../wire/bytes.ts';
import { readBatchHeader } from '../../wire/command.ts';
import { ENTRY_HEADER_BYTES } from '../../wire/entry.ts';
import { hasCalls } from '../../wire/operation.ts';
import { type CommandOutcome, writeOutcome } from '../../wire/result.ts';
import { Capture } from '../capture/capture.ts';
import type { Block } from '../capture/items.ts';
import type { Features } from '../features.ts';
import { type AdmittedEntry, Verdict } from '../sessions/admission.ts';
import { type ApplyScheduler, runToCompletion, type Sliced, TimeSlicer } from '../time-slicing.ts';
import { Database } from './database.ts';
import { forecastModules } from './module-forecast.ts';
import type { EntryResult, EntryThread, EntryWork, Progress } from './offload.ts';
import { TableMarks } from './table-marks.ts';

/** Steps between two reports of progress. */
const PROGRESS_STEPS = 1000;
/** The start of this many statements of a migration is reported too. */
const REPORTED_STATEMENTS = 1000;

type ProgressListener = (progress: Progress) => void;

/** Applies an entry on the pages of `store`. Throws when the engine fails, as `Database.apply` does, and `WrongForecast`. */
export function applyWork(
  engine: Engine,
  features: Features,
  store: PageStore,
  work: EntryWork,
  progress?: ProgressListener,
  clock?: Pick<ApplyScheduler, 'now'>,
): EntryResult {
  const slicer = new TimeSlicer(null, clock);
  const database = openDatabase(engine, features, store, work, slicer, progress);
  try {
    return runToCompletion(runWork(database, work));
  } finally {
    database.close();
  }
}

/** An `EntryThread` that runs entries on the calling thread, in time slices. It runs the trials of a leader without threads. */
export function inProcessThread(
  engine: Engine,
  features: Features,
  scheduler: ApplyScheduler | null,
): EntryThread {
  let stop: ((keepsPages: boolean) => void) | null = null;
  const cancel = (): void => stop?.(false);
  return {
    isUsable: true,
    run(work, store, done, progress) {
      const slicer = new TimeSlicer(scheduler);
      const database = openDatabase(engine, features, unpublished(store), work, slicer, progress);
      let result: EntryResult | null = null;
      function* run(): Sliced<void> {
        result = yield* runWork(database, work);
      }
      stop = (keepsPages) => {
        stop = null;
        slicer.stop();
        database.reopen();
        if (!keepsPages) store.abort();
      };
      slicer.run(run(), (error) => {
        stop!(error === null);
        done(result, (error as Error | null)?.message, isFileFailure(error));
      });
    },
    cancel,
    runInView: (_work, _store, done) => done(null),
    close: cancel,
  };
}

/** `store` as a writer's own: its commit leaves the pages in the open transaction, for the owner to publish. */
function unpublished(store: PageStore): PageStore {
  let isCommitted = false;
  const overrides: Partial<PageStore> = {
    get epoch() {
      return store.epoch + Number(isCommitted);
    },

    commit() {
      isCommitted = true;
    },
    abort() {
      if (!isCommitted) store.abort();
    },
  };
  return new Proxy(store, {
    get(target, name: keyof PageStore) {
      const value = overrides[name] ?? target[name];
      return typeof value === 'function' ? value.bind(target) : value;
    },
  });
}

function openDatabase(
  engine: Engine,
  features: Features,
  store: PageStore,
  work: EntryWork,
  slicer: TimeSlicer,
  progress: ProgressListener | undefined,
): Database {
  const { level, settings } = work;
  const tables = new TableMarks();
  for (const [name, changedAt] of work.tables) tables.changed([name], changedAt);
  const modules = forecastModules(work.forecast);
  const database = new Database(engine, features, store, tables, settings, slicer, () => modules);
  const feedBytes = settings.changeMs > 0 ? settings.changeBytes : work.feedBytes;
  const capture = feedBytes ? new Capture(feedBytes) : undefined;
  database.setSettings(settings, level, capture);
  if (work.long !== null && progress) reportProgress(database, progress);
  return database;
}

function reportProgress(database: Database, progress: ProgressListener): void {
  let steps = 0;
  let migration: Progress['migration'];
  database.watch = {
    begin() {},
    isOver() {
      if (++steps % PROGRESS_STEPS === 0) progress({ steps, migration });
      return false;
    },
  };
  database.context.onMigration = (reached) => {
    migration = reached;
    // A script of inserts would otherwise send a message for each row.
    if (reached.statement <= REPORTED_STATEMENTS) progress({ steps, migration });
  };
}

function* runWork(database: Database, work: EntryWork): Sliced<EntryResult> {
  const entry = entryOf(work);
  const charges: [string, number][] = [];
  database.context.charge = (account, steps) => charges.push([account, steps]);
  const schemaChanged = yield* database.apply(entry, work.index, 'fresh');
  const blocks: Block[] = [];
  database.context.capture?.drain((block) => blocks.push({ ...block, items: block.items.slice() }));
  return {
    outcomes: encode(entry),
    runMs: entry.runMs,
    changedTables: database.tables.changedIn(work.index),
    note: database.tables.note,
    schemaChanged,
    steps: database.mostSteps,
    charges,
    blocks,
  };
}

function entryOf({ bytes, forecast: { verdicts }, ...columns }: EntryWork): AdmittedEntry {
  const input = new ByteReader(bytes, ENTRY_HEADER_BYTES);
  const header = readBatchHeader(input);
  const outcomes: CommandOutcome[] = [];
  return {
    ...columns,
    input,
    header,
    outcomes,
    runMs: [],
    verdicts,
    hasCalls: (at) => hasCalls(bytes, at),
  };
}

function encode({ count, verdicts, outcomes }: AdmittedEntry): Uint8Array {
  const out = new ByteWriter();
  for (let ordinal = 0; ordinal < count; ordinal++) {
    if (verdicts[ordinal] === Verdict.run) writeOutcome(out, outcomes[ordinal]!);
  }
  return out.take();
}
