/**
 * The record of a short key. It is held as a string of its encoded bytes, because a Durable Object must hold a minute of
 * its writes, and the objects of a decoded record are several times as large.
 */

import { bytesOfKey, keyOfBytes } from '../../storage/byte-key.ts';
import { ByteReader, ByteWriter } from '../../wire/bytes.ts';
import { KEY_HASH_BYTES } from '../../wire/command.ts';
import type { DatabaseId } from '../../wire/databases.ts';
import { type CommandOutcome, readOutcome, writeOutcome } from '../../wire/result.ts';
import { requireFormat } from '../state-module.ts';

const RECORD_VERSION = 1;

export interface ShortKeyRecord<Outcome = CommandOutcome> {
  readonly database: DatabaseId;
  /** The hash of the database's name. */
  readonly nameHash: number;
  /** The replicated time from which its age counts. */
  readonly at: number;
  /** Its charge against `shortKeyBytes`. */
  readonly bytes: number;
  readonly scope: string;
  readonly hash: Uint8Array;
  readonly outcome: Outcome;
}

export function packRecord(record: ShortKeyRecord): string {
  const out = new ByteWriter(128);
  out.u8(RECORD_VERSION);
  out.uint(record.database);
  out.u53(record.nameHash);
  out.f64(record.at);
  out.uint(record.bytes);
  out.text(record.scope);
  out.raw(record.hash);
  writeOutcome(out, record.outcome);
  return keyOfBytes(out.view());
}

export function unpackRecord(packed: string): ShortKeyRecord {
  const input = new ByteReader(bytesOfKey(packed));
  requireFormat(input.u8(), RECORD_VERSION, 'a short key');
  return {
    database: input.uint(),
    nameHash: input.u53(),
    at: input.f64(),
    bytes: input.uint(),
    scope: input.wholeText(),
    hash: input.raw(KEY_HASH_BYTES),
    outcome: readOutcome(input),
  };
}
