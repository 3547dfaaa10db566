/**
 * Resolves a restore point (a time or an index) to a backup chain. Fails rather than guess if
 * several clusters share the store, or if no backup covers the point.
 */
import { parseAmount } from '../../config/units.ts';
import { areRelated } from '../../node/recovery/successor-cluster.ts';
import type { RestorePoint } from '../../node/restore-contract.ts';
import { badRequest, QuorliteError } from '../../util/error.ts';
import type { LogIndex } from '../../wire/entry.ts';
import type { Chain } from '../format/catalog.ts';
import { parseChainName } from '../format/object-keys.ts';
import { precedes } from '../format/succession.ts';
import { SKEW_MS } from '../shipping/due-time.ts';

const ISO_TIME = /^(\d{4}-\d\d-\d\d)[T ](\d\d:\d\d(?::\d\d(?:\.\d+)?)?) ?(Z|[+-]\d\d:\d\d)$/;

/** Inclusive upper limit of a replay. An unspecified field is `Infinity`. */
export interface Bound {
  readonly index: LogIndex;
  readonly wall: number;
}

/** Throws `BAD_REQUEST`. */
export function boundOf({ at, index, cluster }: RestorePoint, now: number): Bound {
  if (at !== undefined && index !== undefined)
    throw badRequest('pass either a time or an index, not both');
  if (index !== undefined && !(Number.isSafeInteger(index) && index > 0)) {
    throw badRequest('index must be a positive integer');
  }
  if (cluster !== undefined && !/^[\da-f]{1,14}$/.test(cluster) && !parseChainName(cluster)) {
    throw badRequest(
      'cluster must be a cluster id (up to 14 hexadecimal digits) or a backup name from quorlite backup list',
    );
  }
  return { index: index ?? Infinity, wall: at === undefined ? Infinity : timeOf(at, now) };
}

/** Throws `BAD_REQUEST`. */
export function timeOf(at: string | Date, now: number): number {
  const wall = typeof at === 'string' ? parseTime(at, now) : at.getTime();
  if (wall > now + SKEW_MS) {
    throw badRequest(
      `that time is in the future: the current time is ${new Date(now).toISOString()}`,
    );
  }
  if (wall >= 0) return wall;
  throw badRequest(
    `${JSON.stringify(String(at).slice(0, 60))} is not a valid time`,
    'include the time zone, as in 2027-01-31T02:55Z or 2027-01-31T03:55:30+01:00, or use a relative time such as "10m ago"',
  );
}

function parseTime(text: string, now: number): number {
  if (/[a-z] ago$/.test(text)) return now - parseAmount(text.slice(0, -' ago'.length), 'ms');
  const [, day = '', time, zone] = ISO_TIME.exec(text) ?? [];
  // Some runtimes accept dates such as 30 February.
  return new Date(day).toJSON()?.startsWith(day) ? Date.parse(`${day}T${time}${zone}`) : Number.NaN;
}

export function isWithin({ index, wall }: Bound, bound: Bound): boolean {
  return index <= bound.index && wall <= bound.wall;
}

export function formatDate(wall: number): string {
  return new Date(wall).toISOString();
}

export function formatPosition({ index, wall }: Bound): string {
  return `index ${index} (${formatDate(wall)})`;
}

/**
 * Chooses the chain to replay from a non-empty list in `listChains` order. `own` is the requesting
 * cluster, and limits the choice to itself and the clusters that it was restored from. `current` is
 * the chain that it is writing.
 * Throws `NOT_FOUND`, `BAD_REQUEST`.
 */
export function chooseChain(
  all: readonly Chain[],
  bound: Bound,
  own?: string,
  current?: string | null,
): Chain {
  const related = all.filter(({ cluster }) => own === undefined || areRelated(cluster, own));
  if (related.length === 0) throw ambiguousCluster('this cluster has no backup yet', all);
  const begun = related.filter((chain) => mayHaveBegun(chain, bound));
  if (begun.length === 0) {
    const [oldest] = related.map(({ bases }) => bases[0]!).sort((a, b) => a.wall - b.wall);
    throw notCovered(`the oldest is ${formatPosition(oldest!)}`);
  }
  const cluster = begun.some((chain) => chain.cluster === own) ? own : lastCluster(begun);
  const candidates = begun.filter((chain) => chain.cluster === cluster);
  const written = candidates.find(({ name }) => name === current);
  if (written !== undefined) return written;
  const chain = candidates.findLast((one) => reaches(one, bound)) ?? candidates.at(-1)!;
  const overlapping = candidates.filter((one) => one === chain || overlap(one, chain));
  if (overlapping.length > 1) throw ambiguousHistory(overlapping);
  // `resolveTime` finds the gap around a time.
  if (bound.wall < Infinity) return chain;
  const next = related.find((one) => one.cluster === cluster && !begun.includes(one))?.bases[0];
  if (next === undefined || reaches(chain, bound) || next.index <= chain.end.index + 1)
    return chain;
  throw notCovered(`the nearest are ${formatPosition(chain.end)} and ${formatPosition(next)}`);
}

/** Any of a chain's dates may be wrong, so the earliest counts. */
function mayHaveBegun({ bases, end }: Chain, bound: Bound): boolean {
  const dates = [end.wall, ...bases.flatMap(({ wall, takenAt }) => [wall, takenAt])];
  return bases[0]!.index <= bound.index && dates.some((date) => date <= bound.wall);
}

function reaches({ end, writtenAt }: Chain, bound: Bound): boolean {
  return end.index >= bound.index || writtenAt >= bound.wall;
}

/**
 * Within one history, a chain starts at or after the end of the previous one. The exception is a
 * key change, when two leaders may upload the same entries.
 */
export function overlap(a: Chain, b: Chain): boolean {
  const [fromA, fromB] = [a.bases[0]!, b.bases[0]!];
  return (
    fromA.keys.join() === fromB.keys.join() &&
    fromA.index < b.end.index &&
    fromB.index < a.end.index
  );
}

function ambiguousHistory(chains: readonly Chain[]): QuorliteError {
  const listed = chains.map(({ name, end }) => `${name} up to ${formatPosition(end)}`).join(', ');
  const problem = 'backups of this cluster overlap, as when a disk was cloned or rolled back';
  return badRequest(`${problem}: ${listed}`, 'select one with --cluster NAME');
}

/** Returns the newest cluster. Throws unless all other clusters are its predecessors. */
export function lastCluster(chains: readonly Chain[]): string {
  const { cluster } = chains.at(-1)!;
  const others = new Set(chains.map((chain) => chain.cluster));
  others.delete(cluster);
  if ([...others].every((other) => precedes(other, cluster, chains))) return cluster;
  throw ambiguousCluster('the store contains backups of several clusters', chains);
}

function ambiguousCluster(problem: string, chains: readonly Chain[]): QuorliteError {
  const newest = new Map(chains.map((chain) => [chain.cluster, chain]));
  const listed = Array.from(
    newest.values(),
    ({ cluster, end }) => `${cluster} up to ${formatPosition(end)}`,
  );
  return badRequest(
    `${problem}; available: ${listed.join(', ')}`,
    'select one with --cluster ID, or move the directories of the other clusters out of the store',
  );
}

export function notCovered(instead: string): QuorliteError {
  return new QuorliteError('NOT_FOUND', `no backup covers that point in time: ${instead}`, {
    hint: 'select an available point with --index; quorlite backup list shows the ranges',
  });
}
