/**
 * Which backup a time or an index means, how times are written, and when a restore refuses to guess: between clusters that share a path,
 * and for a moment that no backup holds.
 */
import { parseAmount } from '../../config/units.ts';
import { areRelated } from '../../node/recovery/successor.ts';
import type { RestorePoint } from '../../node/restore-contract.ts';
import type { LogIndex } from '../../wire/entry.ts';
import { badRequest, QuorliteError } from '../../wire/error.ts';
import type { Chain } from '../format/catalog.ts';
import { parseChainName } from '../format/names.ts';

/** By so much the clock of whoever names a time may be ahead, milliseconds. */
const SKEW_MS = 60_000;
const ISO_TIME = /^(\d{4}-\d\d-\d\d)[T ](\d\d:\d\d(?::\d\d(?:\.\d+)?)?) ?(Z|[+-]\d\d:\d\d)$/;

/** Where a replay ends, at the latest; `Infinity` for what was not said. */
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

function timeOf(at: string | Date, now: number): number {
  const wall = typeof at === 'string' ? parseTime(at, now) : at.getTime();
  if (wall > now + SKEW_MS) {
    throw badRequest(
      `that time is in the future: the current time is ${new Date(now).toISOString()}`,
    );
  }
  if (wall >= 0) return wall;
  throw new QuorliteError(
    'BAD_REQUEST',
    `${JSON.stringify(String(at).slice(0, 60))} is not a valid time`,
    {
      hint: 'include the time zone, as in 2027-01-31T02:55Z or 2027-01-31T03:55:30+01:00, or use a relative time such as "10m ago"',
    },
  );
}

function parseTime(text: string, now: number): number {
  if (/[a-z] ago$/.test(text)) return now - parseAmount(text.slice(0, -' ago'.length), 'ms');
  const [, day = '', time, zone] = ISO_TIME.exec(text) ?? [];
  // Some runtimes take the 30th of February.
  return new Date(day).toJSON()?.startsWith(day) ? Date.parse(`${day}T${time}${zone}`) : Number.NaN;
}

/** Whether a position is not beyond the bound. */
export function isWithin({ index, wall }: Bound, bound: Bound): boolean {
  return index <= bound.index && wall <= bound.wall;
}

/** A position for people. */
export function positionText({ index, wall }: Bound): string {
  return `index ${index} (${new Date(wall).toISOString()})`;
}

/**
 * The chain to replay, out of at least one in the order of `listChains`. `own` is the cluster that asks: it means itself, or those that it
 * was restored from, and `current` is the chain that it writes. Throws `NOT_FOUND`, `BAD_REQUEST`.
 */
export function chooseChain(
  all: readonly Chain[],
  bound: Bound,
  own?: string,
  current?: string | null,
): Chain {
  const related = all.filter(({ cluster }) => own === undefined || areRelated(cluster, own));
  if (related.length === 0) throw whichCluster('this cluster has no backup yet', all);
  const begun = related.filter(({ bases }) => isWithin(bases[0]!, bound));
  if (begun.length === 0) {
    const [oldest] = related.map(({ bases }) => bases[0]!).sort((a, b) => a.wall - b.wall);
    throw notHeld(`the oldest is ${positionText(oldest!)}`);
  }
  const cluster = begun.some((chain) => chain.cluster === own) ? own : lastCluster(begun);
  const mine = begun.filter((chain) => chain.cluster === cluster);
  const written = mine.find(({ name }) => name === current);
  if (written !== undefined) return written;
  const chain = mine.findLast((one) => reaches(one, bound)) ?? mine.at(-1)!;
  const rivals = mine.filter((one) => one === chain || overlap(one, chain));
  if (rivals.length > 1) throw whichHistory(rivals);
  const next = related.find((one) => one.cluster === cluster && !begun.includes(one))?.bases[0];
  if (next === undefined || reaches(chain, bound) || next.index <= chain.end.index + 1)
    return chain;
  throw notHeld(`the nearest are ${positionText(chain.end)} and ${positionText(next)}`);
}

function reaches({ end, writtenAt }: Chain, bound: Bound): boolean {
  return end.index >= bound.index || writtenAt >= bound.wall;
}

/** One history begins a chain where the one before has ended, or later; unless keys change, when two leaders may ship the same entries. */
function overlap(a: Chain, b: Chain): boolean {
  const [fromA, fromB] = [a.bases[0]!, b.bases[0]!];
  return (
    fromA.keys.join() === fromB.keys.join() &&
    fromA.index < b.end.index &&
    fromB.index < a.end.index
  );
}

function whichHistory(chains: readonly Chain[]): QuorliteError {
  const listed = chains.map(({ name, end }) => `${name} up to ${positionText(end)}`).join(', ');
  const problem = 'backups of this cluster overlap, as when a disk was cloned or rolled back';
  return new QuorliteError('BAD_REQUEST', `${problem}: ${listed}`, {
    hint: 'select one with --cluster NAME',
  });
}

/** The cluster that wrote last, if each of the others is one that it has succeeded. */
function lastCluster(chains: readonly Chain[]): string {
  const { cluster } = chains.at(-1)!;
  const since = chains.find((chain) => chain.cluster === cluster)!.bases[0]!.takenAt;
  const isEarlier = (other: Chain): boolean =>
    areRelated(other.cluster, cluster) && other.writtenAt <= since;
  if (chains.every((chain) => chain.cluster === cluster || isEarlier(chain))) return cluster;
  throw whichCluster('the store contains backups of several clusters', chains);
}

function whichCluster(problem: string, chains: readonly Chain[]): QuorliteError {
  const newest = new Map(chains.map((chain) => [chain.cluster, chain]));
  const listed = Array.from(
    newest.values(),
    ({ cluster, end }) => `${cluster} up to ${positionText(end)}`,
  );
  return new QuorliteError('BAD_REQUEST', `${problem}; available: ${listed.join(', ')}`, {
    hint: 'select one with --cluster ID, or move the directories of the other clusters out of the store',
  });
}

/** No backup has the state that was asked for. */
export function notHeld(instead: string): QuorliteError {
  return new QuorliteError('NOT_FOUND', `no backup covers that point in time: ${instead}`, {
    hint: 'select an available point with --index; quorlite backup list shows the ranges',
  });
}
