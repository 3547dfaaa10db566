/**
 * The recent history of a mirrored database. A timeline is the series of its changes in one Raft term.
 *
 * After a rollback of all disks, log indexes and terms repeat. But the nodes restart and elect a leader, so the next change
 * begins a timeline with a new random id, and records where the previous one has ended.
 */
import type { Pin } from '../../../wasm/page-store.ts';
import { crc32c } from '../../util/crc32c.ts';
import { MIRRORED_MARK } from '../../wire/databases.ts';
import type { Entry, LogIndex, Term } from '../../wire/entry.ts';
import { readJsonText } from '../../wire/json-text.ts';
import * as Since from '../../wire/since.ts';
import { requireFormat, type StateModule } from '../state-module.ts';
import type { RecordModule } from './contract.ts';
import { counters } from './counters.ts';
import type { ModuleRecords } from './records.ts';

const TIMELINES_VERSION = 1;
/** It decides the state hash, so a change needs a new feature level. */
export const MAX_TIMELINES = 64;

export interface Timeline {
  readonly id: string;
  readonly term: Term;
  /** The log index of the last change before it. */
  readonly baseIndex: LogIndex;
  /** The hash of the pages before it. */
  readonly baseHash: string;
}

interface Modules {
  recordsIfAny<V>(module: RecordModule<V>): ModuleRecords<V> | undefined;
}

interface Database {
  readonly modules: Modules | null;
  readonly settings: { readonly level: number };
  readonly tables: { readonly lastChangedAt: LogIndex };
  pin(): Pin;
  section(name: string): StateModule | undefined;
}

/** A database has at most one record, under the key ''. Observers receive it. A fork or a move starts without it. */
export const timelines: RecordModule<readonly Timeline[]> = {
  section: 'timelines',
  write(out, all) {
    out.u8(TIMELINES_VERSION);
    out.text(JSON.stringify(all));
  },
  read(input) {
    requireFormat(input.u8(), TIMELINES_VERSION, 'a list of timelines');
    return readJsonText(input);
  },
  endsAt: () => Infinity,
  stats: () => ({}),
  operations: {},
};

/** Oldest first. Null if the database does not record them. */
export function timelinesOf(
  modules: Modules | null | undefined,
  level: number,
): readonly Timeline[] | null {
  if (!modules || level < Since.timelines) return null;
  const recorded = modules.recordsIfAny(timelines)?.committed('', 0);
  if (recorded !== undefined) return recorded;
  return modules.recordsIfAny(counters)?.committed(MIRRORED_MARK, 0) ? [] : null;
}

/** Precedes an entry's commands. Returns the timeline that it begins if it changes the database. */
export function pendingTimeline(
  database: Database,
  { index, term }: Entry,
  seed: Uint8Array,
): Timeline | null {
  const earlier = timelinesOf(database.modules, database.settings.level);
  if (earlier === null || earlier.at(-1)?.term === term) return null;
  const pin = database.pin();
  pin.release();
  const id = `${index}-${crc32c(seed).toString(16)}`;
  return { id, term, baseIndex: database.tables.lastChangedAt, baseHash: pin.hash };
}

/** Precedes the commit of that entry's records. */
export function beginTimeline(database: Database, timeline: Timeline): void {
  if (database.tables.lastChangedAt === timeline.baseIndex) return;
  const records = database.section(timelines.section) as ModuleRecords<readonly Timeline[]>;
  const earlier = records.get('') ?? [];
  records.put('', [...earlier, timeline].slice(-MAX_TIMELINES));
}
