/** Which backups a store holds, and how far each reaches. Pointers are followed beside listings, which may lag. Needs no key. */
import type { LogIndex } from '../../wire/entry.ts';
import type { BackupStore } from '../stores/contract.ts';
import { collect, readAhead } from '../waiting.ts';
import type { Base } from './base.ts';
import { listedPieces } from './log.ts';
import { baseKey, headKey, isBaseName, NEWEST, parseChainName, pieceKey } from './names.ts';
import {
  type BaseHeader,
  damaged,
  getHeader,
  type HeadHeader,
  type PieceHeader,
  type Position,
  unlessDamaged,
} from './object.ts';

/** Chains, and manifests of each, that are asked for at a time. */
const WIDTH = 12;

/** A log without gaps and its bases: any moment from the first base to `end` can be restored. */
export interface Chain {
  readonly name: string;
  readonly cluster: string;
  /** Oldest first, at least one. */
  readonly bases: readonly Base[];
  readonly end: Position;
  /** The last piece, unless none was written since the newest base was begun. */
  readonly tail: PieceHeader | null;
  /** The latest time at which it is known to have been written. */
  readonly writtenAt: number;
}

/**
 * The chains that have a complete base, of one cluster or of all; the one that was written last comes last. `problems` gets a
 * sentence for each damaged object that was passed over.
 */
export async function listChains(
  store: BackupStore,
  cluster?: string,
  problems?: string[],
): Promise<Chain[]> {
  return readChains(store, await chainNames(store, cluster), problems);
}

/** The same of those that are named. */
export async function readChains(
  store: BackupStore,
  names: readonly string[],
  problems?: string[],
): Promise<Chain[]> {
  const chains = await collect(readAhead(names, WIDTH, (name) => readChain(store, name, problems)));
  return chains.filter((chain) => chain !== null).sort((a, b) => a.writtenAt - b.writtenAt);
}

/** Their names, also of those without a base; ascending. */
export async function chainNames(store: BackupStore, cluster: string = ''): Promise<string[]> {
  const names = new Set(await store.folders());
  const newest = await unlessDamaged(getHeader<{ chain: string }>(store, NEWEST));
  if (newest !== null) names.add(newest.chain);
  return [...names].filter((name) => parseChainName(name) && name.startsWith(cluster)).sort();
}

/** One of them; null when it has no complete base. */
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
    // Retention may just have taken any other.
    if (header === null && name === head?.base) throw damaged(baseKey(chain, name), 'is missing');
    return header;
  }
  const bases = readAhead(names, WIDTH, async (name) => {
    const header = await unlessDamaged(readManifest(name), problems);
    return header && { ...header, chain, name };
  });
  return (await collect(bases))
    .filter((base) => base !== null)
    .sort((a, b) => a.index - b.index || a.takenAt - b.takenAt);
}

async function lastPiece(
  store: BackupStore,
  chain: string,
  from: LogIndex,
  problems: string[] | undefined,
): Promise<PieceHeader | null> {
  // From the last but one, which is the end should the last be damaged.
  let next = (await collect(listedPieces(store, chain, from))).at(-2) ?? from;
  for (let last: PieceHeader | null = null; ; ) {
    const piece = await unlessDamaged(
      getHeader<PieceHeader>(store, pieceKey(chain, next)),
      problems,
    );
    if (!(piece && piece.index >= next)) return last;
    last = piece;
    next = piece.index + 1;
  }
}
