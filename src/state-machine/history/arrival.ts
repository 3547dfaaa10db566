/** What a database remembers of the clusters that it was moved or restored from. */

import { bytesToHex } from '@noble/hashes/utils.js';
import { QuorliteError } from '../../util/error.ts';
import type { IdempotencyKey } from '../../wire/command.ts';
import { readJsonText } from '../../wire/json-text.ts';
import type { RecordModule } from '../modules/contract.ts';
import { requireFormat } from '../state-module.ts';
import { type Numbering, UNMOVED } from './numbering.ts';

const ARRIVAL_VERSION = 2;
const KEY_VERSION = 1;

export interface Arrival extends Numbering {
  /** The database's earlier identities (`originOf`), oldest first. It has every write that they applied. */
  readonly origins: readonly string[];
}

/** A database has at most one record, under the key ''. Observers receive it. */
export const arrival: RecordModule<Arrival> = {
  section: 'arrival',
  write(out, { origins, start, offset, earlier, lost }) {
    out.uint(ARRIVAL_VERSION);
    out.text(JSON.stringify({ origins, start, offset, earlier, lost }));
  },
  read(input) {
    requireFormat(input.uint(), ARRIVAL_VERSION, 'an arrival');
    return readJsonText(input);
  },
  endsAt: () => Infinity,
  stats: () => ({}),
  operations: {},
};

const NEVER_MOVED: Arrival = { origins: [], ...UNMOVED };

export function arrivalIn(records: { get(key: string): Arrival | undefined } | undefined): Arrival {
  return records?.get('') ?? NEVER_MOVED;
}

/**
 * The idempotency keys that earlier clusters have used, by `movedKeyOf`. They have no results. It also holds the traces
 * of the deleted databases that had this name there (`sessions/deleted-keys.ts`).
 */
export const movedKeys: RecordModule<{ readonly endsAt: number }> = {
  section: 'moved-keys',
  isSecret: true,
  write(out, { endsAt }) {
    out.uint(KEY_VERSION);
    out.f64(endsAt);
  },
  read(input) {
    requireFormat(input.uint(), KEY_VERSION, 'a moved key');
    return { endsAt: input.f64() };
  },
  endsAt: ({ endsAt }) => endsAt,
  stats: () => ({}),
  operations: {},
};

/** The caller has another token in each cluster, so a retry is recognised by its key and its body alone. */
export function movedKeyOf({ key, hash }: Pick<IdempotencyKey, 'key' | 'hash'>): string {
  return bytesToHex(hash) + key;
}

export function keyUsedBeforeMove(): QuorliteError {
  return new QuorliteError(
    'RESULT_NOT_KEPT',
    'a write with this Idempotency-Key and body was applied before the database was moved here; it was not applied again',
    { outcome: 'unknown', hint: 'read the data if you need its result' },
  );
}
