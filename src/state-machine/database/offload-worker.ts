/** The apply thread's side of `offload.ts`: applies one long entry on a temporary `Database`. */

import type { Engine } from '../../../wasm/engine.ts';
import type { PageStore } from '../../../wasm/page-store.ts';
import { ByteReader, ByteWriter } from '../../wire/bytes.ts';
import { readBatchHeader } from '../../wire/command.ts';
import { ENTRY_HEADER_BYTES } from '../../wire/entry.ts';
import { hasCalls } from '../../wire/operation.ts';
import { type CommandOutcome, writeOutcome } from '../../wire/result.ts';
import { type AdmittedEntry, Verdict } from '../admission.ts';
import { Capture } from '../capture/capture.ts';
import type { Block } from '../capture/items.ts';
import { runTranscript } from '../interactive/replay.ts';
import { enforceScope } from '../scope/enforce.ts';
import { runImport } from '../staging/run-import.ts';
import { Pace, runToCompletion } from '../time-slicing.ts';
import { Database } from './database.ts';
import { forecastModules } from './module-forecast.ts';
import type { EntryResult, EntryWork } from './offload.ts';
import { TableMarks } from './table-marks.ts';

/** Applies an entry on the pages of `store`. Throws when the engine fails, as `Database.apply` does, and `WrongForecast`. */
export function applyWork(engine: Engine, store: PageStore, work: EntryWork): EntryResult {
  const { index, level, settings } = work;
  const tables = new TableMarks();
  for (const [name, changedAt] of work.tables) tables.changed([name], changedAt);
  const modules = { ...forecastModules(work.forecast), runImport, runTranscript, enforceScope };
  const database = new Database(engine, store, tables, settings, new Pace(null), () => modules);
  const capture = settings.changeMs > 0 ? new Capture(settings.changeBytes) : undefined;
  database.setSettings(settings, level, capture);
  const entry = entryOf(work);
  try {
    const schemaChanged = runToCompletion(database.apply(entry, index, 'fresh'));
    const blocks: Block[] = [];
    capture?.give((block) => blocks.push({ ...block, items: block.items.slice() }));
    return {
      outcomes: encode(entry),
      changedTables: tables.changedIn(index),
      schemaChanged,
      blocks,
    };
  } finally {
    database.close();
  }
}

function entryOf({ bytes, forecast: { verdicts }, ...columns }: EntryWork): AdmittedEntry {
  const input = new ByteReader(bytes, ENTRY_HEADER_BYTES);
  const header = readBatchHeader(input);
  const outcomes: CommandOutcome[] = [];
  return { ...columns, input, header, outcomes, verdicts, hasCalls: (at) => hasCalls(bytes, at) };
}

function encode({ count, verdicts, outcomes }: AdmittedEntry): Uint8Array {
  const out = new ByteWriter();
  for (let ordinal = 0; ordinal < count; ordinal++) {
    if (verdicts[ordinal] === Verdict.run) writeOutcome(out, outcomes[ordinal]!);
  }
  return out.take();
}
