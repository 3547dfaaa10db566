/**
 * Under which keys a backup stands in its store. A chain is a log without gaps, with the bases (whole copies) that it builds on:
 *
 *     newest                          names the chain that got a base last
 *     CHAIN/head                      names its newest base, and a recent piece
 *     CHAIN/base/INDEX-RANDOM         the manifest of a base, written behind its parts
 *     CHAIN/parts/INDEX-RANDOM/N      its parts
 *     CHAIN/log/SHARD/FIRST           a piece of the log; the next one is named by its last index + 1
 *     proofs/CLUSTER                  when a backup of that cluster was last restored and compared
 */
import type { Entropy } from '../../platform/contract.ts';
import type { LogIndex } from '../../wire/entry.ts';
import { hexOf } from '../../wire/hex.ts';

/** Key of the pointer to the newest chain. */
export const NEWEST = 'newest';

const CHAIN = /^([0-9a-f]{14})-(\d{4})(\d\d)(\d\dT\d\d)(\d\d)(\d\dZ)-[0-9a-f]{6}$/;

/** A name that nobody has: `CLUSTER-20270102T030405Z-RANDOM`. */
export function newChainName(cluster: string, wallMs: number, entropy: Entropy): string {
  return `${cluster}-${new Date(wallMs).toISOString().replace(/[:-]|\.\d+/g, '')}-${random(entropy)}`;
}

/** What the name of a chain tells; null when it is none. */
export function parseChainName(name: string): { cluster: string; begunAt: number } | null {
  if (!CHAIN.test(name)) return null;
  return { cluster: name.slice(0, 14), begunAt: Date.parse(name.replace(CHAIN, '$2-$3-$4:$5:$6')) };
}

/** Two nodes have different files for one index, so each attempt has a name of its own. */
export function newBaseName(index: LogIndex, entropy: Entropy): string {
  return `${padded(index)}-${random(entropy)}`;
}

/** Whether `name` is what `newBaseName` gives. */
export function isBaseName(name: string): boolean {
  return /^\d{16}-[0-9a-f]{6}$/.test(name);
}

/** Key of a chain's head. */
export function headKey(chain: string): string {
  return `${chain}/head`;
}

/** Key of a base's manifest. */
export function baseKey(chain: string, base: string): string {
  return `${chain}/base/${base}`;
}

/** Key of a base's part, counted from 0. */
export function partKey(chain: string, base: string, part: number): string {
  return `${chain}/parts/${base}/${String(part).padStart(6, '0')}`;
}

/** Key of the piece that begins with `first`; a folder holds 10,000 at most. */
export function pieceKey(chain: string, first: LogIndex): string {
  return `${chain}/log/${padded(first).slice(0, -4)}/${padded(first)}`;
}

function padded(index: LogIndex): string {
  return String(index).padStart(16, '0');
}

function random(entropy: Entropy): string {
  const bytes = new Uint8Array(3);
  entropy.fill(bytes);
  return hexOf(bytes);
}
