/**
 * Which backups are deleted: only this cluster's own, only what no moment within `backup.keep` needs, never the two newest copies.
 * The copy that takes their place is read back whole before. A manifest goes first, so what is listed is always complete.
 */
import { type Base, storedBase } from '../format/base.ts';
import { type Chain, chainNames, readChains } from '../format/catalog.ts';
import { baseKey, headKey, isBaseName, parseChainName, pieceKey } from '../format/names.ts';
import type { BackupStore } from '../stores/contract.ts';
import { readAhead } from '../waiting.ts';

/** Deletes at a time. */
const WIDTH = 4;
/** No first copy of a chain takes longer, milliseconds. */
const ABANDONED_MS = 86_400_000;

/** Deletes what no moment from `cutoff` on needs; `current` is the chain that is being written. Throws `CORRUPT` rather than rely on damage. */
export async function prune(store: BackupStore, current: string, cutoff: number): Promise<void> {
  const { cluster } = parseChainName(current)!;
  const problems: string[] = [];
  const names = (await chainNames(store, cluster)).filter(
    (name) => name === current || parseChainName(name)!.begunAt <= cutoff,
  );
  const chains = await readChains(store, names, problems);
  const aged = chains
    .flatMap(({ bases }) => bases)
    .sort((a, b) => a.takenAt - b.takenAt)
    .slice(0, -1)
    .filter(({ takenAt }) => takenAt <= cutoff);
  const heir = aged.at(-1);
  const checked = new Set<Base>();
  async function relyOn(base: Base): Promise<void> {
    if (!checked.has(base)) await exhaust(storedBase(store, base));
    checked.add(base);
  }
  for (const chain of chains) {
    const oldest = chain.bases.findLast((base) => aged.includes(base));
    const isOver =
      chain.name !== current && chain.writtenAt <= cutoff && oldest === chain.bases.at(-1);
    if (isOver && oldest !== heir) {
      await relyOn(heir!);
      await deleteChain(store, chain.name);
      continue;
    }
    if (oldest !== undefined && oldest !== chain.bases[0]) await relyOn(oldest);
    if (oldest !== undefined) await deleteBefore(store, chain, oldest);
    await deleteUnfinished(store, chain);
  }
  // A chain whose manifest is damaged only looks as if it never had a base.
  if (problems.length > 0) return;
  for (const name of names) {
    if (name === current || chains.some((chain) => chain.name === name)) continue;
    if (parseChainName(name)!.begunAt < cutoff - ABANDONED_MS) await deleteChain(store, name);
  }
}

/** Deletes a base, complete or not. */
export async function deleteBase(store: BackupStore, chain: string, name: string): Promise<void> {
  await store.delete(baseKey(chain, name));
  await deleteAll(store, store.list(`${chain}/parts/${name}`));
}

async function deleteChain(store: BackupStore, chain: string): Promise<void> {
  // A head without its base is damage.
  await store.delete(headKey(chain));
  await deleteAll(store, store.list(`${chain}/base`));
  await deleteAll(store, store.list(chain));
}

async function deleteBefore(
  store: BackupStore,
  { name, bases }: Chain,
  oldest: Base,
): Promise<void> {
  for (const base of bases.slice(0, bases.indexOf(oldest)))
    await deleteBase(store, name, base.name);
  await deleteAll(store, keysBefore(store, `${name}/log`, pieceKey(name, oldest.piece)));
}

/** Parts without a manifest that a later base has overtaken: their writer died. */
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
  return exhaust(readAhead(keys, WIDTH, (key) => store.delete(key)));
}

async function exhaust(steps: AsyncIterable<unknown>): Promise<void> {
  for await (const _ of steps);
}
