/**
 * Backup catalog: lists the chains in a store and the range that each covers. Listings may be
 * stale, so pointer objects are followed too. No private key is needed.
 */

import type { BackupEntry, BackupMoment } from '../../node/backup-contract.ts';
import { QuorliteError } from '../../util/error.ts';
import type { LogIndex } from '../../wire/entry.ts';
import { collect, readAhead } from '../async-helpers.ts';
import type { BackupStore } from '../stores/contract.ts';
import type { Base } from './base.ts';
import { type Relatives, readClusterRecord } from './cluster-records.ts';
import { listedPieces } from './log.ts';
import {
  type BaseHeader,
  damaged,
  getHeader,
  type HeadHeader,
  type PieceHeader,
  type Position,
  unlessDamaged,
} from './object.ts';
import { baseKey, headKey, isBaseName, NEWEST, parseChainName, pieceKey } from './object-keys.ts';
import { byIndex, inOrder } from './succession.ts';

/** Concurrency for reading chains, and for reading the manifests of each. */
const CONCURRENCY = 12;

/** A gapless log and its bases. Any point from the first base to `end` can be restored. */
export interface Chain {
  readonly name: string;
  readonly cluster: string;
  /** Oldest first, at least one. */
  readonly bases: readonly Base[];
  readonly end: Position;
  /** The last log piece; null if none was written since the newest base was started. */
  readonly tail: PieceHeader | null;
  /** Time of the last known write to the chain. */
  readonly writtenAt: number;
  /** The cluster's record. `listChains` reads it if it finds several clusters. */
  readonly relatives?: Relatives | undefined;
}

/**
 * Lists the chains that have a complete base, for one cluster or all, oldest first.
 * Appends a message to `problems` for each damaged object that is skipped.
 */
export async function listChains(
  store: BackupStore,
  cluster?: string,
  problems?: string[],
): Promise<Chain[]> {
  const chains = await readChains(store, await chainNames(store, cluster), problems);
  if (chains.length < 2) return chains;
  const clusters = new Set(chains.map((chain) => chain.cluster));
  const records = readAhead(clusters.size > 1 ? [...clusters] : [], CONCURRENCY, async (one) => {
    return [one, await readClusterRecord(store, 'relatives', one)] as const;
  });
  const relatives = new Map(await collect(records));
  return inOrder(
    chains.map((chain) => ({ ...chain, relatives: relatives.get(chain.cluster) ?? undefined })),
    await newestChain(store),
  );
}

/** The name of the chain that most recently got a base. */
export async function newestChain(store: BackupStore): Promise<string | undefined> {
  return (await unlessDamaged(getHeader<{ chain: string }>(store, NEWEST)))?.chain;
}

/** Returns the chains in the order of their last indexes. */
export async function readChains(
  store: BackupStore,
  names: readonly string[],
  problems?: string[],
): Promise<Chain[]> {
  const chains = await collect(
    readAhead(names, CONCURRENCY, (name) => readChain(store, name, problems)),
  );
  return chains.filter((chain) => chain !== null).sort(byIndex);
}

/** Returns the chain names in ascending order, including chains without a base. */
export async function chainNames(store: BackupStore, cluster: string = ''): Promise<string[]> {
  const names = new Set(await store.folders());
  names.add((await newestChain(store)) ?? '');
  return [...names].filter((name) => parseChainName(name) && name.startsWith(cluster)).sort();
}

/** Returns null if the chain has no complete base. */
export async function readChain(
  store: BackupStore,
  name: string,
  problems?: string[],
): Promise<Chain | null> {
  const cluster = parseChainName(name)?.cluster;
  if (cluster === undefined) return null;
  const head = await unlessDamaged(getHeader<HeadHeader>(store, headKey(name)), problems);
  const bases = await readBases(store, name, head, problems);
  const newest = bases.at(-1);
  if (newest === undefined) return null;
  const tail = await lastPiece(store, name, Math.max(head?.piece ?? 0, newest.piece), problems);
  const { index, wall, crc } = tail !== null && tail.index > newest.index ? tail : newest;
  const writtenAt = Math.max(wall, newest.takenAt);
  return { name, cluster, bases, end: { index, wall, crc }, tail, writtenAt };
}

async function readBases(
  store: BackupStore,
  chain: string,
  head: HeadHeader | null,
  problems: string[] | undefined,
): Promise<Base[]> {
  const listed = (await collect(store.list(`${chain}/base`))).map((key) => key.split('/')[2]!);
  const names = [...new Set([...listed, head?.base ?? ''])].filter(isBaseName);
  async function readManifest(name: string): Promise<BaseHeader | null> {
    const header = await getHeader<BaseHeader>(store, baseKey(chain, name));
    // Only the head's base must exist: retention may just have deleted any other.
    if (header === null && name === head?.base) throw damaged(baseKey(chain, name), 'is missing');
    return header;
  }
  const bases = readAhead(names, CONCURRENCY, async (name) => {
    const header = await unlessDamaged(readManifest(name), problems);
    return header && { ...header, chain, name };
  });
  const rank = ({ name }: Base): number => Number(name === head?.base);
  return (await collect(bases))
    .filter((base) => base !== null)
    .sort((a, b) => a.index - b.index || rank(a) - rank(b) || a.takenAt - b.takenAt);
}

/** The last piece of a chain, also of one without a base. `from` is the first index of a piece. */
export async function lastPiece(
  store: BackupStore,
  chain: string,
  from: LogIndex,
  problems?: string[],
): Promise<PieceHeader | null> {
  // Start at the second-last piece, which is the chain's end if the last one is damaged.
  let next = (await collect(listedPieces(store, chain, from))).at(-2) ?? from;
  for (let last: PieceHeader | null = null; ;) {
    const piece = await unlessDamaged(
      getHeader<PieceHeader>(store, pieceKey(chain, next)),
      problems,
    );
    if (!(piece && piece.index >= next)) return last;
    last = piece;
    next = piece.index + 1;
  }
}

export function noSuchBackup(name: string, hint: string): QuorliteError {
  const message = `there is no backup ${JSON.stringify(name.slice(0, 64))}`;
  return new QuorliteError('NOT_FOUND', message, { hint });
}

export function describeChain({ name, cluster, bases, end, writtenAt }: Chain): BackupEntry {
  const { index, takenAt, keys } = bases[0]!;
  const copies = bases.map((base) => ({
    ...moment(base.index, base.takenAt),
    bytes: base.storedBytes,
  }));
  return {
    name,
    cluster,
    from: moment(index, takenAt),
    to: moment(end.index, writtenAt),
    copies,
    keys,
  };
}

function moment(index: number, wallMs: number): BackupMoment {
  return { index, time: new Date(wallMs).toISOString() };
}
