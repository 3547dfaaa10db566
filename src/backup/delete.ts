/**
 * Deletes backups on request: a whole chain, or the start of one up to a base. Chains do not depend
 * on each other, so every remaining point stays restorable. Everything is checked before the first
 * object is deleted, and the bases that take over are first read back in full.
 */
import type { DeleteBackupsRequest, DeletedBackups } from '../node/backup-contract.ts';
import { amendError, asQuorliteError, badRequest, QuorliteError } from '../util/error.ts';
import { type Base, storedBase } from './format/base.ts';
import {
  type Chain,
  chainNames,
  describeChain,
  listChains,
  noSuchBackup,
} from './format/catalog.ts';
import { getHeader, isDamage, unlessDamaged } from './format/object.ts';
import { parseChainName, undoKey } from './format/object-keys.ts';
import { precedes } from './format/succession.ts';
import { noBackup } from './restore/replay.ts';
import { type Bound, boundOf, isWithin, lastCluster } from './restore/restore-point.ts';
import { SKEW_MS } from './shipping/due-time.ts';
import { deleteBefore, deleteChain, exhaust } from './shipping/retention.ts';
import type { BackupStore } from './stores/contract.ts';

/** Deletes the first `count` bases of a chain. If those are all, the whole chain is deleted. */
interface Cut {
  readonly chain: Chain;
  readonly count: number;
}

interface Plan {
  readonly cuts: readonly Cut[];
  readonly kept: DeletedBackups['kept'];
  /** Directories whose first base was never completed. */
  readonly abandoned?: readonly string[];
  /** The chain that replaces those deleted whole. */
  readonly survivor: Chain | undefined;
}

/**
 * `own` is the requesting cluster. Throws `BAD_REQUEST`, `NOT_FOUND`, `CONFLICT`, and `CORRUPT`
 * rather than rely on a damaged base.
 */
export async function deleteBackups(
  store: BackupStore,
  request: DeleteBackupsRequest,
  now: number,
  own?: string,
): Promise<DeletedBackups> {
  const { name, before, beforeIndex, cluster, dryRun } = request;
  if ([name, before, beforeIndex].filter((given) => given !== undefined).length !== 1)
    throw badRequest('pass exactly one of a backup name, a time and an index');
  if (name !== undefined && cluster !== undefined)
    throw badRequest('pass either a backup name or a cluster, not both');
  const bound = boundOf({ at: before, index: beforeIndex, cluster }, now);
  const chains = await listChains(store);
  if (name !== undefined && !chains.some((chain) => chain.name === name))
    return deleteUnrestorable(store, name, request);
  const plan =
    name === undefined
      ? await planBefore(store, chains, bound, now, request, own)
      : await planByName(store, chains, request, own);
  const { abandoned = [] } = plan;
  await checkRemaining(store, plan, request);
  try {
    for (const { chain, count } of dryRun ? [] : plan.cuts) {
      const oldest = chain.bases[count];
      await (oldest ? deleteBefore(store, chain, oldest) : deleteChain(store, chain.name));
    }
    for (const name of dryRun ? [] : abandoned) await deleteChain(store, name);
  } catch (error) {
    const hint = 'some objects may have been deleted: run the same command again';
    throw amendError(asQuorliteError(error), { outcome: 'unknown', hint });
  }
  return {
    deleted: [...abandoned.map(describeUnrestorable), ...plan.cuts.map(describeCut)],
    kept: plan.kept,
  };
}

async function planByName(
  store: BackupStore,
  chains: readonly Chain[],
  request: DeleteBackupsRequest,
  own: string | undefined,
): Promise<Plan> {
  const chain = chains.find(({ name }) => name === request.name)!;
  const subject = own === chain.cluster ? own : successorOf(chain, chains);
  const newest = chains.findLast(({ cluster }) => cluster === subject)!;
  if (newest === chain && !request.force) {
    throw refusal(
      `${chain.name} is the last backup that can restore the latest state of its cluster`,
      'to shorten it, pass `before`; to delete it anyway, pass `force`',
    );
  }
  const undo = request.discardUndo ? null : await undoPoint(store, chains, subject);
  if (undo?.chain === chain) {
    throw refusal(
      `${chain.name} contains the undo point of the most recent restore, index ${undo.index}`,
      'if that restore will not be undone, pass `discardUndo`',
    );
  }
  const survivor = newest === chain ? undefined : newest;
  return { cuts: [{ chain, count: chain.bases.length }], kept: [], survivor };
}

async function planBefore(
  store: BackupStore,
  all: readonly Chain[],
  bound: Bound,
  now: number,
  { cluster, force, discardUndo }: DeleteBackupsRequest,
  own: string | undefined,
): Promise<Plan> {
  const selected = all.filter(({ name }) => name.startsWith(cluster ?? own ?? ''));
  if (selected.length === 0) throw noBackup(store, { cluster: cluster ?? own }, []);
  const last = lastCluster(selected);
  const subject = last === own ? own : successorOf(selected.at(-1)!, all);
  const newest = all.findLast((chain) => chain.cluster === subject)!;
  const chains =
    cluster === undefined
      ? all.filter((chain) => chain.cluster === last || precedes(chain.cluster, last, all))
      : selected;
  const undo = discardUndo ? null : await undoPoint(store, all, subject);
  const cuts: Cut[] = [];
  const kept: DeletedBackups['kept'][number][] = [];
  const counts = countsBefore(chains, bound, now);
  for (const chain of chains) {
    const { name, bases } = chain;
    const wanted = counts.get(chain) ?? 0;
    const forUndo = undo?.chain === chain ? basesBefore(chain, undo) : Infinity;
    const forLatest = chain === newest && !force ? bases.length - 1 : Infinity;
    const count = Math.min(wanted, forUndo, forLatest);
    if (count > 0) cuts.push({ chain, count });
    if (forUndo < Math.min(wanted, forLatest)) kept.push({ name, needs: 'discardUndo' });
    else if (forLatest < wanted) kept.push({ name, needs: 'force' });
  }
  const isNewestGone = cuts.some(({ chain, count }) => chain === newest && !chain.bases[count]);
  const abandoned = await abandonedBefore(store, chains, bound);
  return { cuts, kept, abandoned, survivor: isNewestGone ? undefined : newest };
}

/**
 * The number of bases of each chain that no point from `bound` on needs. Everything after a cluster's first later date
 * stays, whatever its own date. A date in the future is wrong, so the next date decides for it.
 */
function countsBefore(chains: readonly Chain[], bound: Bound, now: number): Map<Chain, number> {
  const isLater = ({ wall }: Bound): boolean => wall > bound.wall && wall <= now + SKEW_MS;
  const counts = new Map<Chain, number>();
  for (const cluster of new Set(chains.map((chain) => chain.cluster))) {
    const undated: Chain[] = [];
    for (const chain of chains.filter((one) => one.cluster === cluster)) {
      const { end, writtenAt } = chain;
      const later = chain.bases.findIndex(isLater);
      const bases = later < 0 ? chain.bases : chain.bases.slice(0, later);
      if (bases.some((base) => isWithin(base, bound)))
        for (const one of undated.splice(0)) counts.set(one, one.bases.length);
      const isOlder = later < 0 && end.index < bound.index && writtenAt < bound.wall;
      counts.set(chain, isOlder ? bases.length : basesBefore({ ...chain, bases }, bound));
      if (later >= 0 || isLater(end)) break;
      if (writtenAt > Math.max(bound.wall, now + SKEW_MS)) undated.push(chain);
    }
  }
  return counts;
}

/** The directories without a base that a later chain of their cluster had replaced by `bound`. They hold parts and log. */
async function abandonedBefore(
  store: BackupStore,
  chains: readonly Chain[],
  bound: Bound,
): Promise<string[]> {
  return (await chainNames(store)).filter((name) => {
    const { cluster, begunAt } = parseChainName(name)!;
    const replaces = (chain: Chain): boolean =>
      chain.cluster === cluster &&
      parseChainName(chain.name)!.begunAt > begunAt &&
      isWithin(chain.bases[0]!, bound);
    return !chains.some((chain) => chain.name === name) && chains.some(replaces);
  });
}

/** The number of bases before the one that a restore of `bound` starts from. */
function basesBefore({ bases }: Chain, bound: Bound): number {
  return Math.max(
    0,
    bases.findLastIndex((base) => isWithin(base, bound)),
  );
}

/** The newest cluster that was restored from the chain's cluster, or else that cluster. */
function successorOf(chain: Chain, all: readonly Chain[]): string {
  return (all.findLast(({ cluster }) => precedes(chain.cluster, cluster, all)) ?? chain).cluster;
}

/** Null if the cluster was never restored, or the undo point has expired. */
async function undoPoint(
  store: BackupStore,
  all: readonly Chain[],
  cluster: string,
): Promise<(Bound & { readonly chain: Chain }) | null> {
  const record = await unlessDamaged(getHeader<Pick<Bound, 'index'>>(store, undoKey(cluster)));
  if (record === null) return null;
  const { index } = record;
  const chain = all.findLast(
    (one) => one.cluster === cluster && one.bases[0]!.index <= index && index <= one.end.index,
  );
  return chain === undefined ? null : { chain, index, wall: Infinity };
}

/** A restore falls back to an older base if a newer one is damaged, which deleting would prevent. */
async function checkRemaining(
  store: BackupStore,
  { cuts, survivor }: Plan,
  { force }: DeleteBackupsRequest,
): Promise<void> {
  if (force) return;
  const needed = new Set<Base | undefined>(
    cuts.map(({ chain, count }) => chain.bases[count] ?? survivor?.bases.at(-1)),
  );
  try {
    for (const base of needed) if (base) await exhaust(storedBase(store, base));
  } catch (error) {
    if (!isDamage(error)) throw error;
    throw amendError(error, {
      outcome: 'not-applied',
      hint: 'nothing was deleted, because a full backup that would remain is damaged: run quorlite backup create and choose a later point, or pass `force`',
    });
  }
}

/** Deletes a directory without a readable base: a damaged backup, or one that is being started. */
async function deleteUnrestorable(
  store: BackupStore,
  name: string,
  { force, dryRun }: DeleteBackupsRequest,
): Promise<DeletedBackups> {
  if (parseChainName(name) === null || !(await store.folders()).includes(name)) {
    throw noSuchBackup(
      name,
      'nothing was deleted: run quorlite backup list to see the backup names',
    );
  }
  if (!force) {
    throw refusal(
      `${name} has no complete full backup: it is damaged, partly deleted or still being written`,
      'to delete it anyway, pass `force`',
    );
  }
  if (!dryRun) await deleteChain(store, name);
  return { deleted: [describeUnrestorable(name)], kept: [] };
}

function describeUnrestorable(name: string): DeletedBackups['deleted'][number] {
  return { name, fullBackups: 0, bytes: 0, from: null };
}

function describeCut({ chain, count }: Cut): DeletedBackups['deleted'][number] {
  const bases = chain.bases.slice(count);
  return {
    name: chain.name,
    fullBackups: count,
    bytes: chain.bases.slice(0, count).reduce((sum, { storedBytes }) => sum + storedBytes, 0),
    from: bases.length === 0 ? null : describeChain({ ...chain, bases }).from,
  };
}

function refusal(message: string, remedy: string): QuorliteError {
  return new QuorliteError('CONFLICT', message, {
    retryable: false,
    hint: `nothing was deleted: ${remedy}`,
  });
}
