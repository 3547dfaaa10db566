/**
 * Compares the pages and module records of replicas at the same index, byte by byte, without
 * trusting their hashes.
 */
import type { CheckpointCut } from '../../storage/contract.ts';
import { hexOf } from '../../util/hex.ts';
import { Violation } from '../contract.ts';

export interface ReplicaState {
  readonly name: string;
  /** A full cut: `since` is 0. */
  readonly cut: CheckpointCut;
}

/** The number of items compared per replica. */
export interface Compared {
  readonly pages: number;
  readonly records: number;
}

/** Throws a `Violation` that names the first difference. Reads each cut once, and releases it. */
export function compareReplicas(states: readonly ReplicaState[]): Compared {
  const [first, ...others] = states.map(({ name, cut }) => ({ name, ...contentOf(cut) }));
  if (first === undefined) return { pages: 0, records: 0 };
  for (const other of others) {
    const differs = (what: string): Violation =>
      new Violation(`${first.name} and ${other.name} differ at index ${first.index} in ${what}`);
    if (other.meta !== first.meta) throw differs(`${first.meta} and ${other.meta}`);
    for (const [at, page] of first.pages.entries()) {
      const byte = firstDifference(page, other.pages[at] ?? null);
      if (byte >= 0) throw differs(`byte ${byte} of page ${at + 1}`);
    }
    for (const key of new Set([...first.records.keys(), ...other.records.keys()])) {
      const [one, theirs] = [first.records.get(key), other.records.get(key)];
      if (one !== theirs) throw differs(`${key}: ${one ?? 'none'} and ${theirs ?? 'none'}`);
    }
  }
  return { pages: first.pages.length, records: first.records.size };
}

interface Content {
  readonly index: number;
  readonly meta: string;
  /** Null is a page of zeros. */
  readonly pages: readonly (Uint8Array | null)[];
  /** Hex values, by module and key. */
  readonly records: ReadonlyMap<string, string>;
}

function contentOf(cut: CheckpointCut): Content {
  const { index, term, pageCount, pageHash, wall, elapsed, membership } = cut.meta;
  const pages = Array.from(
    { length: pageCount },
    (_, at) => cut.page(at + 1).bytes?.slice() ?? null,
  );
  const records = new Map<string, string>();
  for (const { section, entries } of cut.sections) {
    for (const [key, value] of entries()) {
      if (value !== null) records.set(`record ${hexOf(key)} of ${section}`, hexOf(value));
    }
  }
  cut.release();
  const members = membership.members.map(({ replica, node, url }) => [replica, node, url]);
  const meta = {
    index,
    term,
    pageCount,
    pageHash,
    wall,
    elapsed,
    members,
    barred: membership.barred,
  };
  return { index, meta: JSON.stringify(meta), pages, records };
}

/** -1 when there is none. */
function firstDifference(one: Uint8Array | null, other: Uint8Array | null): number {
  const length = Math.max(one?.length ?? 0, other?.length ?? 0);
  for (let at = 0; at < length; at++) if ((one?.[at] ?? 0) !== (other?.[at] ?? 0)) return at;
  return -1;
}
