/**
 * Stores what the operations of a move bring to an incoming database. Its pages are no SQLite file, and its records are
 * incomplete, until the last operation. So nothing opens it, and nothing in it expires.
 */

import { PAGE_SIZE } from '../../../../wasm/page-store.ts';
import { crc32c } from '../../../util/crc32c.ts';
import { QuorliteError } from '../../../util/error.ts';
import { ByteReader, malformed } from '../../../wire/bytes.ts';
import type { LogIndex } from '../../../wire/entry.ts';
import { ABORT, ACTIVATE, WRITE_PAGES, WRITE_RECORDS } from '../../../wire/modules/moves.ts';
import * as Since from '../../../wire/since.ts';
import { readParams } from '../../../wire/value.ts';
import { isSuccessorIndex } from '../../catalog/floors.ts';
import type { DatabaseState } from '../../database-state.ts';
import { type Arrival, arrival, arrivalIn } from '../../history/arrival.ts';
import { afterForcedAbort, afterMove, type Numbering, staggered } from '../../history/numbering.ts';
import { databases } from '../../modules/databases.ts';
import type { ModuleRecords } from '../../modules/records.ts';
import { type AdmittedEntry, Verdict } from '../../sessions/admission.ts';
import type { Sliced } from '../../time-slicing.ts';
import type { StepHost } from '../contract.ts';
import { clearRecords, putRecords } from './records.ts';

/** A device that was offline during more moves than this has its outbox held. */
const MAX_ORIGINS = 32;
const STEP_PAGES = 32;

/** Runs after the entry's only command, a change of the catalog, and before its records take effect. */
export function* receive(host: StepHost, entry: AdmittedEntry, index: LogIndex): Sliced<void> {
  const { verdicts, outcomes, input, starts, ends } = entry;
  const body = new ByteReader(input.bytes, starts[0], ends[0]);
  const code = body.u8();
  const changesData = [WRITE_PAGES, WRITE_RECORDS, ACTIVATE, ABORT].some((s) => s.code === code);
  if (!changesData || verdicts[0] !== Verdict.run || !outcomes[0]!.ok) return;
  const [name, origin, , ...args] = readParams(body) as [string, string, ...unknown[]];
  const { catalog, slicer } = host;
  const state = catalog.find(name)!;
  const records = catalog.main.modules!.recordsIfAny(databases)!;
  if (code === ABORT.code && records.get(name)!.outgoing === undefined)
    noteAbort(host, state, index);
  if (state.record.incoming === undefined) return;
  try {
    if (code === ACTIVATE.code) {
      noteArrival(host, state, origin, args[0] as LogIndex, index);
      state.tables.schemaChanged(index);
    } else if (code === WRITE_PAGES.code)
      yield* writePages(host, state, ...(args as [number, Uint8Array, Uint8Array]));
    else {
      if (args[0] === 0) yield* clearRecords(state, crc32c(entry.header.seed) | 0, slicer);
      const firstMs = records.get(name)!.incoming!.records!.shiftMs;
      const currentMs = host.cluster.elapsed - (args[1] as number);
      yield* putRecords(state, args[2] as Uint8Array, { firstMs, currentMs }, slicer);
    }
  } catch (error) {
    // A local failure must not become a replicated result.
    if (!(error instanceof QuorliteError) || state.store.failure) throw error;
    state.store.abort();
    records.restart();
    outcomes[0] = { ok: false, index, error };
  }
  catalog.changed(state);
}

function* writePages(
  { engine, slicer }: StepHost,
  { store }: DatabaseState,
  pageCount: number,
  numbers: Uint8Array,
  pages: Uint8Array,
): Sliced<void> {
  yield* slicer.steps(store.shrink(pageCount));
  store.truncate(pageCount);
  const input = new ByteReader(numbers);
  // The hash function needs an aligned copy.
  const bytes = new Uint8Array(PAGE_SIZE);
  for (let at = 0; input.remaining > 0; at++) {
    const page = input.u32();
    if (page < 1 || page > pageCount) throw malformed(`moved page ${page}`);
    bytes.set(pages.subarray(at * PAGE_SIZE, (at + 1) * PAGE_SIZE));
    const { lo, hi } = engine.pageHash!(page, bytes);
    store.write(page, bytes, lo, hi);
    if (at % STEP_PAGES === 0 && slicer.due()) yield;
  }
  store.commit();
}

function noteArrival(
  host: StepHost,
  state: DatabaseState,
  origin: string,
  sourceIndex: LogIndex,
  index: LogIndex,
): void {
  const records = state.section(arrival.section) as ModuleRecords<Arrival>;
  const numbering = arrivalIn(records);
  const origins = [...numbering.origins, origin].slice(-MAX_ORIGINS);
  const series = afterMove({ index: sourceIndex, numbering }, index);
  records.put('', { ...unused(host, series), origins });
}

/** Once a move is committed, the target may have issued ids, which this cluster must never issue or accept. */
function noteAbort(host: StepHost, state: DatabaseState, index: LogIndex): void {
  const committedAt = state.record.outgoing?.committedAt;
  if (committedAt === undefined) return;
  const records = state.section(arrival.section) as ModuleRecords<Arrival>;
  const numbering = arrivalIn(records);
  const series = afterForcedAbort({ index: committedAt, numbering }, index);
  records.put('', { ...numbering, ...unused(host, series) });
  state.tables.schemaChanged(index);
}

/** Keeps a new series apart from the same one in a lost history. */
function unused({ cluster, index }: StepHost, series: Numbering): Numbering {
  const mayBeUsed = cluster.settings.level >= Since.uniqueNumbers && isSuccessorIndex(index);
  return mayBeUsed ? staggered(series, index) : series;
}
