/**
 * What observers get of a log entry: what its commands did to the database, and nothing of who sent them.
 *
 * An observer knows no sessions and no idempotency keys, so it cannot tell by itself which commands a replica would have
 * executed. Whoever feeds it can: it applied the entry. It passes on an entry of the same index, term, times and seed
 * with as many commands, since a command's randomness depends on its place. Every command comes without session, sequence
 * and key; one that did nothing (a duplicate, one of an unknown session, one refused) and one about sessions becomes a `tick`, which does nothing either. Commands that failed stay: what they did before they
 * failed decides how the entry is redone. The result is an ordinary entry with a checksum of its own.
 */

import { holdsSecrets } from '../modules/operations.ts';
import { ByteReader, ByteWriter } from './bytes.ts';
import { CommandReader, FLAG_SCOPE, SEED_BYTES, writeWithText } from './command.ts';
import {
  ENTRY_HEADER_BYTES,
  ENTRY_SLOW,
  type Entry,
  EntryKind,
  entryIsSlow,
  makeEntry,
  stampEntry,
} from './entry.ts';
import { QuorliteError } from './error.ts';
import { FIRST_MODULE_CODE, FLAG_TEXT_ABOVE, Op } from './operation.ts';
import { tablesPart } from './scope.ts';

const BATCH_HEADER_BYTES = 8 + 8 + SEED_BYTES + 4;
/** Fewest bytes of a command: three varints, flags, length. */
const COMMAND_BYTES = 8;

/** Tells of a command, by its place in its entry, whether it did nothing. */
export type IsSkipped = (ordinal: number) => boolean;

/** The entry as observers get it; its `bytes` are its own. */
export function executedEntry(entry: Entry, isSkipped: IsSkipped): Entry {
  const { term, index, kind, bytes } = entry;
  if (kind === EntryKind.level) return entry;
  if (kind !== EntryKind.commands) return makeEntry(term, index, EntryKind.empty);
  const payload = bytes.length - ENTRY_HEADER_BYTES;
  if (payload < BATCH_HEADER_BYTES) return makeEntry(term, index, EntryKind.empty);
  const stripper = new Stripper(bytes);
  if (!stripper.strip(isSkipped)) return makeEntry(term, index, EntryKind.empty);
  const flags = entryIsSlow(entry) ? ENTRY_SLOW : 0;
  return stampEntry(stripper.out.take(), term, index, EntryKind.commands, flags);
}

/** Rewrites one record. */
class Stripper {
  readonly out: ByteWriter;
  readonly #bytes: Uint8Array;
  readonly #input: ByteReader;
  readonly #reader = new CommandReader();
  /** The newest text of an `execute` in the input, and the one that stands in the output; 0 before the first. */
  #textAt = 0;
  #writtenTextAt = 0;

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes;
    this.#input = new ByteReader(bytes, ENTRY_HEADER_BYTES);
    this.out = new ByteWriter(bytes.length + 64);
  }

  /** False when nothing in the entry can be read, so that nobody applied anything of it. */
  strip(isSkipped: IsSkipped): boolean {
    const { out } = this;
    const headerEnd = ENTRY_HEADER_BYTES + BATCH_HEADER_BYTES;
    out.raw(this.#bytes.subarray(0, headerEnd));
    this.#input.at = headerEnd - 4;
    const count = this.#input.u32();
    if (count * COMMAND_BYTES > this.#bytes.length) return false;
    let readable = true;
    for (let ordinal = 0; ordinal < count; ordinal++) {
      const start: number = readable ? this.#skipHeader() : -1;
      // Broken framing: this command and all behind it were refused.
      readable = start >= 0;
      if (!readable) this.#writeTick();
      else this.#command(start, isSkipped(ordinal));
    }
    return true;
  }

  /** Reads up to the operation and tells where it begins; leaves the input at its end. -1 when that makes no sense. */
  #skipHeader(): number {
    try {
      this.#reader.next(this.#input);
      return this.#reader.start;
    } catch (error) {
      if (error instanceof QuorliteError) return -1;
      throw error;
    }
  }

  #command(start: number, skipped: boolean): void {
    const bytes = this.#bytes;
    const op = bytes[start]!;
    const end = this.#input.at;
    const isExecute = op === Op.execute;
    const refers = isExecute && (bytes[start + 1]! & FLAG_TEXT_ABOVE) !== 0;
    // Commands that did nothing have texts, too, which others may refer to.
    if (isExecute && !refers) this.#textAt = start + 2;
    if (skipped || !isForObservers(op)) {
      this.#writeTick();
    } else {
      this.#begin(tablesPart(this.#reader.scope));
      if (refers && this.#textAt !== this.#writtenTextAt) {
        // Its text stood in a command that is gone.
        writeWithText(this.out, bytes, start, end, this.#textAt);
      } else {
        this.out.u32(end - start);
        this.out.raw(bytes.subarray(start, end));
      }
    }
    if (isExecute && !skipped) this.#writtenTextAt = this.#textAt;
  }

  #writeTick(): void {
    this.#begin('');
    this.out.u32(1);
    this.out.u8(Op.tick);
  }

  /** Session 0, sequence 0, nothing acknowledged, no key; the tables of its token decide whether it fails. */
  #begin(tables: string): void {
    for (let i = 0; i < 3; i++) this.out.u8(0);
    this.out.u8(tables ? FLAG_SCOPE : 0);
    if (tables) this.out.text(tables);
  }
}

/** Operations of the database, those that nobody knows included (they fail there), cluster settings, and modules without secrets. */
function isForObservers(op: number): boolean {
  return op <= Op.migrate || op === Op.settings || (op >= FIRST_MODULE_CODE && !holdsSecrets(op));
}
