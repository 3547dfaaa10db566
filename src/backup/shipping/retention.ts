/**
 * Backup retention. Deletes only this cluster's objects, only those that no point within
 * `backup.keep` needs, and never the two newest bases.
 * The base that supersedes them is first read back in full. Manifests are deleted before parts, so
 * a listed base is always complete.
 */

import type { LogIndex } from '../../wire/entry.ts';
import { readAhead } from '../async-helpers.ts';
import { type Base, storedBase } from '../format/base.ts';
import { type Chain, chainNames, readChains } from '../format/catalog.ts';
import { baseKey, headKey, isBaseName, parseChainName, pieceKey } from '../format/object-keys.ts';
import type { BackupStore } from '../stores/contract.ts';
import { SKEW_MS } from './due-time.ts';

const CONCURRENCY = 4;

/** The start of the retention period. A base has expired only if it is before both `wall` and `index`. */
export interface Cutoff {
  readonly wall: number;
  /** See `RetentionClock.expiredIndex`. */
  readonly index: LogIndex;
  /** The current date. */
  readonly now: number;
}

/**
 * Deletes the objects that no point from `cutoff` on needs. `current` is the chain being written.
 * Returns whether an older state is kept only because it is in one of the two newest bases.
 * Throws `CORRUPT` rather than rely on a damaged base.
 */
export async function prune(store: BackupStore, current: string, cutoff: Cutoff): Promise<boolean> {
  const { cluster } = parseChainName(current)!;
  const problems: string[] = [];
  // A date in the future is wrong. Such an object expires with the first base after it.
  const mayBeOld = (date: number): boolean => date <= cutoff.wall || date > cutoff.now + SKEW_MS;
  const hasExpired = ({ index, takenAt }: Base): boolean =>
    takenAt <= cutoff.wall && index <= cutoff.index;
  // Names run ahead of the date if several chains start within a second.
  const names = (await chainNames(store, cluster)).filter(
    (name) => name === current || mayBeOld(parseChainName(name)!.begunAt - SKEW_MS),
  );
  const chains = await readChains(store, names, problems);
  chains.sort((a, b) => Number(a.name === current) - Number(b.name === current));
  const all = chains.flatMap(({ bases }) => bases);
  const aged = all.slice(0, all.slice(0, -1).findLastIndex(hasExpired) + 1);
  const successor = aged.at(-1);
  const newest = all.at(-1);
  const isHeldBack =
    all.length > 1 && hasExpired(newest!) && (successor ?? all[0]!).index < newest!.index;
  const checked = new Set<Base>();
  async function relyOn(base: Base): Promise<void> {
    if (!checked.has(base)) await exhaust(storedBase(store, base));
    checked.add(base);
  }
  for (const chain of chains) {
    const oldest = chain.bases.findLast((base) => aged.includes(base));
    const isOver =
      chain.name !== current &&
      mayBeOld(chain.writtenAt) &&
      chain.end.index <= cutoff.index &&
      oldest === chain.bases.at(-1);
    if (isOver && oldest !== successor) {
      await relyOn(successor!);
      await deleteChain(store, chain.name);
      continue;
    }
    if (oldest !== undefined && oldest !== chain.bases[0]) await relyOn(oldest);
    if (oldest !== undefined) await deleteBefore(store, chain, oldest);
    await deleteUnfinished(store, chain);
  }
  // A chain with a damaged manifest looks like one that never had a base.
  if (problems.length > 0) return false;
  for (const name of names) {
    if (name === current || chains.some((chain) => chain.name === name)) continue;
    // Names sort by age, so this chain was replaced before the retention period.
    if (successor !== undefined && name < successor.chain) await deleteChain(store, name);
  }
  return isHeldBack;
}

/** Deletes a base, complete or not. */
export async function deleteBase(store: BackupStore, chain: string, name: string): Promise<void> {
  await store.delete(baseKey(chain, name));
  await deleteAll(store, store.list(`${chain}/parts/${name}`));
}

export async function deleteChain(store: BackupStore, chain: string): Promise<void> {
  // Delete the head first: a head without its base counts as corruption.
  await store.delete(headKey(chain));
  await deleteAll(store, store.list(`${chain}/base`));
  await deleteAll(store, store.list(chain));
}

/** Deletes the bases before `oldest`, and the log that only they need. */
export async function deleteBefore(
  store: BackupStore,
  { name, bases }: Chain,
  oldest: Base,
): Promise<void> {
  for (const base of bases.slice(0, bases.indexOf(oldest)))
    await deleteBase(store, name, base.name);
  await deleteAll(store, keysBefore(store, `${name}/log`, pieceKey(name, oldest.piece)));
}

/** Deletes parts that have no manifest and are older than the newest base. Their writer crashed. */
async function deleteUnfinished(store: BackupStore, { name, bases }: Chain): Promise<void> {
  const seen = new Set(bases.map((base) => base.name));
  const newest = `${name}/parts/${bases.at(-1)!.name.split('-')[0]}`;
  for await (const key of keysBefore(store, `${name}/parts`, newest)) {
    const base = key.split('/')[2]!;
    if (seen.has(base) || !isBaseName(base)) continue;
    seen.add(base);
    if ((await store.get(baseKey(name, base), 1)) === null) await deleteBase(store, name, base);
  }
}

async function* keysBefore(
  store: BackupStore,
  folder: string,
  end: string,
): AsyncGenerator<string> {
  for await (const key of store.list(folder)) {
    if (key >= end) return;
    yield key;
  }
}

function deleteAll(store: BackupStore, keys: AsyncIterable<string>): Promise<void> {
  return exhaust(readAhead(keys, CONCURRENCY, (key) => store.delete(key)));
}

export async function exhaust(steps: AsyncIterable<unknown>): Promise<void> {
  for await (const _ of steps);
}
