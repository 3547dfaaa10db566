/**
 * Object keys in a backup store. A chain is a gapless log plus the bases (full backups) that it
 * builds on:
 *
 *     newest                      points to the chain that most recently got a base
 *     CHAIN/head                  points to the chain's newest base and a recent piece
 *     CHAIN/base/INDEX-RANDOM     manifest of a base, written after its parts
 *     CHAIN/parts/INDEX-RANDOM/N  parts of a base
 *     CHAIN/log/SHARD/FIRST       a log piece; the next one's FIRST is its last index + 1
 *     gaps/CLUSTER/CHAIN_KIND_AT  record of a gap or a damaged object
 *     proofs/CLUSTER              record of the cluster's last successful verification
 *     ages/CLUSTER                the cluster's retention clock
 *     relatives/CLUSTER           related clusters that the cluster has found in this store
 *     deleted/CLUSTER             record that the cluster's Durable Object was deleted
 *     undo/CLUSTER                undo point of the cluster's most recent restore
 */
import { bytesToHex } from '@noble/hashes/utils.js';
import type { Entropy } from '../../platform/contract.ts';
import type { LogIndex } from '../../wire/entry.ts';

export const NEWEST = 'newest';

const CHAIN = /^([0-9a-f]{14})-(\d{4})(\d\d)(\d\dT\d\d)(\d\d)(\d\dZ)-[0-9a-f]{6}$/;

/**
 * Returns a unique name: `CLUSTER-20270102T030405Z-RANDOM`. It sorts after `last`, the cluster's highest name so far,
 * even if the date has gone back.
 */
export function newChainName(
  cluster: string,
  wallMs: number,
  entropy: Entropy,
  last: string = '',
): string {
  const date = new Date(Math.max(wallMs, (parseChainName(last)?.begunAt || -1000) + 1000));
  return `${cluster}-${date.toISOString().replace(/[:-]|\.\d+/g, '')}-${random(entropy)}`;
}

/** Returns null if `name` is not a chain name. */
export function parseChainName(name: string): { cluster: string; begunAt: number } | null {
  if (!CHAIN.test(name)) return null;
  return { cluster: name.slice(0, 14), begunAt: Date.parse(name.replace(CHAIN, '$2-$3-$4:$5:$6')) };
}

/** Two nodes have different files for the same index, so each attempt gets a unique name. */
export function newBaseName(index: LogIndex, entropy: Entropy): string {
  return `${padded(index)}-${random(entropy)}`;
}

export function isBaseName(name: string): boolean {
  return /^\d{16}-[0-9a-f]{6}$/.test(name);
}

export function headKey(chain: string): string {
  return `${chain}/head`;
}

export function undoKey(cluster: string): string {
  return `undo/${cluster}`;
}

/** Key of a base's manifest. */
export function baseKey(chain: string, base: string): string {
  return `${chain}/base/${base}`;
}

/** Parts are numbered from 0. */
export function partKey(chain: string, base: string, part: number): string {
  return `${chain}/parts/${base}/${String(part).padStart(6, '0')}`;
}

/** Key of the piece that starts at `first`. A shard holds at most 10,000 pieces. */
export function pieceKey(chain: string, first: LogIndex): string {
  return `${chain}/log/${padded(first).slice(0, -4)}/${padded(first)}`;
}

function padded(index: LogIndex): string {
  return String(index).padStart(16, '0');
}

function random(entropy: Entropy): string {
  const bytes = new Uint8Array(3);
  entropy.fill(bytes);
  return bytesToHex(bytes);
}
