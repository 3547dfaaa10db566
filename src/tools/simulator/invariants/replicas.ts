/**
 * Compares the pages and module records of replicas at the same index, byte by byte, without
 * trusting their hashes.
 */

import { bytesToHex } from '@noble/hashes/utils.js';
import { isZeroPage, PAGE_SIZE } from '../../../../wasm/page-store.ts';
import type { StateMachine } from '../../../state-machine/contract.ts';
import type { CheckpointCut } from '../../../storage/contract.ts';
import { crc32c } from '../../../util/crc32c.ts';
import type { Membership } from '../../../wire/membership.ts';
import { demand, Violation } from '../contract.ts';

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

export function databasesById(main: StateMachine): StateMachine[] {
  return main.databases.all().sort((one, other) => one.database.id - other.database.id);
}

/**
 * A full cut without the page layout, which differs between replicas: it has the pages of one database after another.
 * Throws a `Violation` if the store has a page that no database has, or counts its pages wrongly.
 */
export function logicalCut(main: StateMachine, membership: Membership): CheckpointCut {
  const cut = main.cut(0, membership);
  if (!main.databases.hasPageTables) return cut;
  const pages = databasesById(main).flatMap((database) => {
    const { meta, page, release } = database.freeze!([]);
    const own = Array.from({ length: meta.pageCount }, (_, at) => page(at + 1)?.slice() ?? null);
    release();
    return own;
  });
  const checksumOf = (bytes: Uint8Array): number => crc32c(bytes, 0, PAGE_SIZE);
  const used = new Set(pages.map((bytes) => bytes && checksumOf(bytes)));
  let storedBytes = 0;
  for (const page of cut.pages) {
    const { bytes } = cut.page(page);
    if (bytes === null || isZeroPage(bytes)) continue;
    demand(used.has(checksumOf(bytes)), `stored page ${page} belongs to no database`);
    storedBytes += PAGE_SIZE;
  }
  const counted = main.databases.storedBytes;
  demand(storedBytes === counted, `${storedBytes} bytes are stored, but ${counted} are counted`);
  return {
    ...cut,
    meta: { ...cut.meta, pageCount: pages.length, pageHash: main.databases.hash() },
    pages: Int32Array.from(pages, (_, at) => at + 1),
    page: (page) => ({ bytes: pages[page - 1]!, hashLo: 0, hashHi: 0 }),
    sections: cut.sections.filter(({ section }) => section !== 'page-tables'),
  };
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
      if (value !== null) records.set(`record ${bytesToHex(key)} of ${section}`, bytesToHex(value));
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
