/**
 * Searches the log in the backups. It reads the log after each base, newest base first, and stops
 * when it has enough matches, so a search for a recent write does not download the whole store.
 */
import type { BackupLogMatches, BackupLogSearch, LogMatch } from '../../node/backup-contract.ts';
import type { LogEntry } from '../../node/contract.ts';
import { areRelated } from '../../node/recovery/successor-cluster.ts';
import { describeEntry } from '../../node/reports/log-page.ts';
import { LogFilter } from '../../node/reports/log-search.ts';
import { type DatabaseRecord, MAIN_RECORD } from '../../state-machine/modules/databases.ts';
import { ByteReader } from '../../wire/bytes.ts';
import { databaseOfRecord, readBatchHeader, readCommand } from '../../wire/command.ts';
import { MAIN } from '../../wire/databases.ts';
import { type Entry, EntryKind, entryPayload } from '../../wire/entry.ts';
import { changesCatalog } from '../../wire/modules/databases.ts';
import { readOperation } from '../../wire/operation-reader.ts';
import { type Base, requireKey } from '../format/base.ts';
import { type Chain, listChains } from '../format/catalog.ts';
import { readLog } from '../format/log.ts';
import { isDamage, type Position } from '../format/object.ts';
import { nameField, recordIn } from './find-database.ts';
import { discardReplay, noBackup, pacer, type ReplayOptions, replay } from './replay.ts';
import { boundOf, lastCluster } from './restore-point.ts';
import { sampleOf, Timeline, UNMEASURED } from './timeline.ts';

type Options = Pick<ReplayOptions, 'store' | 'codec' | 'platform' | 'signal' | 'progress'>;

/** The log from a base to the next base, or to the end of its chain. */
interface Span {
  readonly base: Base;
  /** The span belongs to another cluster than the searched one. */
  readonly isInherited: boolean;
  readonly end: Position;
}

/**
 * Finds the database that has a name at the end of the searched range. The log has only ids, so this replays the backup.
 * Throws like `replay`.
 */
export async function searchedDatabase(
  options: ReplayOptions,
  search: BackupLogSearch,
  name: string,
  own?: string,
): Promise<DatabaseRecord> {
  if (name === MAIN) return MAIN_RECORD;
  const { maxIndex, untilMs } = new LogFilter(search);
  const { cluster } = search;
  boundOf({ cluster }, 0);
  const chains = await listChains(options.store, cluster);
  const index = chains.some(({ end }) => end.index >= maxIndex) ? maxIndex : undefined;
  const isPast = index === undefined && untilMs < options.platform.clock.wallMs();
  const replayed = await replay(
    options,
    { cluster, index, at: isPast ? new Date(untilMs) : undefined },
    own,
  );
  try {
    return recordIn(replayed, name);
  } finally {
    replayed.machine.close();
    await discardReplay(options);
  }
}

/**
 * Searches one database in the backups of the requested cluster, or else those of `own` and the clusters that it was
 * restored from. Throws `BAD_REQUEST`, `NOT_FOUND`, `FORBIDDEN`.
 */
export async function searchBackups(
  options: Options,
  search: BackupLogSearch,
  database: DatabaseRecord,
  own?: string,
): Promise<BackupLogMatches> {
  const filter = new LogFilter(search);
  const { cluster } = search;
  boundOf({ cluster }, 0);
  const warnings: string[] = [];
  const all = await listChains(options.store, cluster, warnings);
  if (all.length === 0) throw noBackup(options.store, { cluster }, warnings);
  const subject = cluster === undefined ? (own ?? lastCluster(all)) : null;
  const spans = all
    .filter((chain) => subject === null || areRelated(chain.cluster, subject))
    .flatMap((chain) => spansOf(chain, subject ?? all.at(-1)!.cluster))
    .filter((span) => overlaps(span, filter));
  let matches: LogMatch[] = [];
  for (const span of spans.reverse()) {
    if (matches.length >= filter.limit) break;
    matches = [...(await searchSpan(options, span, filter, database, warnings)), ...matches];
  }
  return { matches: matches.slice(-filter.limit), warnings };
}

function spansOf({ cluster, bases, end }: Chain, subject: string): Span[] {
  return bases.map((base, i) => ({
    base,
    end: bases[i + 1] ?? end,
    isInherited: cluster !== subject,
  }));
}

function overlaps({ base, end }: Span, filter: LogFilter): boolean {
  const dates = [base.wall, base.takenAt, end.wall];
  return (
    Math.max(base.index + 1, filter.minIndex) <= Math.min(end.index, filter.maxIndex) &&
    Math.max(Math.min(...dates), filter.sinceMs) <= Math.min(Math.max(...dates), filter.untilMs)
  );
}

/** A warning for each end of the range of times that the span's dates leave open. */
function dateWarnings(base: Base, limits: readonly Timeline[], now: number): string[] {
  const ambiguities = limits.flatMap((timeline) => {
    const { misdated } = timeline;
    const undone = misdated && { reason: 'the clock was wrong', indexes: [misdated.index] };
    return timeline.ambiguity(now) ?? undone ?? [];
  });
  return ambiguities.map(
    ({ reason, indexes }) =>
      `a search by time may miss writes of ${base.chain} near index ${indexes.join(', ')}, so search without times: ${reason}`,
  );
}

/** Resolves to the newest matches. Damage ends the span with a warning. */
async function searchSpan(
  options: Options,
  { base, end, isInherited }: Span,
  filter: LogFilter,
  database: DatabaseRecord,
  warnings: string[],
): Promise<LogMatch[]> {
  const { store, codec, progress } = options;
  const last = Math.min(end.index, filter.maxIndex);
  const pace = pacer(options);
  const matches: LogMatch[] = [];
  const times = [filter.sinceMs, filter.untilMs].filter((time) => time > 0 && time < Infinity);
  const limits = times.map((time) => new Timeline(time));
  for (const timeline of limits)
    timeline.add({ index: base.index, wall: base.wall, ...UNMEASURED });
  let searched = base.index;
  requireKey(codec, base);
  try {
    for await (const { records } of readLog(store, codec, base)) {
      for (const { entry, wall } of records) {
        await pace();
        if (entry.kind === EntryKind.commands)
          for (const timeline of limits) timeline.add(sampleOf(entry));
        // Before its creation, the id may have been used in a cluster that this one was restored from.
        const isOwn =
          entry.kind === EntryKind.commands &&
          databaseOfRecord(entry.bytes) === database.id &&
          (!isInherited || wall >= (database.createdAt ?? 0));
        const match = isOwn ? filter.match({ ...withNames(entry), ...nameField(database) }) : null;
        if (match !== null && matches.push({ ...match, backup: base.chain }) > filter.limit)
          matches.shift();
        searched = entry.index;
        if (searched < last) continue;
        warnings.push(...dateWarnings(base, limits, options.platform.clock.wallMs()));
        return matches;
      }
      progress?.(`searched ${base.chain} from index ${base.index + 1} to ${searched}`);
    }
  } catch (error) {
    if (!isDamage(error)) throw error;
    warnings.push(error.message);
  }
  warnings.push(`the entries ${searched + 1} to ${last} of ${base.chain} could not be searched`);
  return matches;
}

/** Log listings withhold the arguments of a catalog change. An administrator needs them to find a deleted database. */
function withNames(entry: Entry): LogEntry {
  const described = describeEntry(entry, Infinity);
  const [first, ...rest] = described.commands;
  if (first?.operation?.op !== 'call' || !changesCatalog(first.operation.code)) return described;
  const input = new ByteReader(entryPayload(entry));
  readBatchHeader(input);
  const operation = readOperation(new ByteReader(readCommand(input).body), null);
  return { ...described, commands: [{ ...first, operation }, ...rest] };
}
