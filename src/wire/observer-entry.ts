/**
 * Rewrites a log entry for observers, so that it has the commands' effects but not their senders.
 *
 * An observer has no sessions or idempotency keys, so it cannot decide which commands to execute.
 * The feeding node has applied the entry and knows. It produces an entry with the same index, term,
 * times, seed and number of commands, because a command's randomness depends on its position.
 * Sessions, sequences and keys are stripped; only the tag of `sender.ts` remains. Skipped commands (duplicates, unknown sessions,
 * rejections) and session operations become no-op ticks. Failed commands remain, because their
 * partial work decides how the entry is redone. The result is an ordinary entry with its own
 * checksum.
 *
 * An observer holds one database, as its own `main`, so commands lose their database. A run of entries of other
 * databases becomes one gap: an `empty` entry with the index and term of the last one, and the payload
 *
 *     uint index before the gap, f64 wall, f64 elapsed
 */

import { QuorliteError } from '../util/error.ts';
import { tablesPart } from './access/scope.ts';
import { ByteReader, ByteWriter } from './bytes.ts';
import {
  BATCH_HEADER_BYTES,
  COMMAND_BYTES,
  type CommandExtras,
  CommandReader,
  FLAG_SCOPE,
  flagOf,
  writeExtras,
  writeWithText,
} from './command.ts';
import {
  ENTRY_HEADER_BYTES,
  type Entry,
  EntryKind,
  entryPayload,
  flagsOfRecord,
  type LogIndex,
  makeEntry,
  stampEntry,
  type Term,
} from './entry.ts';
import { holdsSecrets, isClusterOperation } from './modules/operations.ts';
import { FIRST_MODULE_CODE, FLAG_REPEATS_SQL, Op, runsSql } from './operation.ts';
import { senderTag } from './sender.ts';

/** Whether the command at this position in the entry was skipped. */
export type IsSkipped = (ordinal: number) => boolean;

export function executedEntry(entry: Entry, isSkipped: IsSkipped): Entry {
  const { term, index, kind, bytes } = entry;
  if (kind === EntryKind.level || kind === EntryKind.engine) return entry;
  if (kind !== EntryKind.commands) return makeEntry(term, index, EntryKind.empty);
  const payload = bytes.length - ENTRY_HEADER_BYTES;
  if (payload < BATCH_HEADER_BYTES) return makeEntry(term, index, EntryKind.empty);
  const stripper = new Stripper(bytes);
  if (!stripper.strip(isSkipped)) return makeEntry(term, index, EntryKind.empty);
  return stampEntry(stripper.out.take(), term, index, EntryKind.commands, flagsOfRecord(bytes));
}

/** The entries after `after`, through `index`. The clocks are 0 if the next entry brings its own. */
export interface Gap {
  readonly after: LogIndex;
  readonly index: LogIndex;
  readonly term: Term;
  readonly wall: number;
  readonly elapsed: number;
}

export function gapEntry({ after, index, term, wall, elapsed }: Gap): Entry {
  const out = new ByteWriter(32);
  out.uint(after);
  out.f64(wall);
  out.f64(elapsed);
  return makeEntry(term, index, EntryKind.empty, out.view());
}

/** Null for any other entry of a feed. */
export function gapOf(entry: Entry): Gap | null {
  const { kind, index, term, bytes } = entry;
  if (kind !== EntryKind.empty || bytes.length === ENTRY_HEADER_BYTES) return null;
  const input = new ByteReader(entryPayload(entry));
  return { index, term, after: input.uint(), wall: input.f64(), elapsed: input.f64() };
}

class Stripper {
  readonly out: ByteWriter;
  readonly #bytes: Uint8Array;
  readonly #input: ByteReader;
  readonly #reader = new CommandReader();
  /**
   * Offsets in the input of its latest SQL, and of the latest SQL copied to the output; 0 if none.
   */
  #textAt = 0;
  #writtenTextAt = 0;

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes;
    this.#input = new ByteReader(bytes, ENTRY_HEADER_BYTES);
    this.out = new ByteWriter(bytes.length + 64);
  }

  /** Returns false if the batch header is invalid, in which case no replica applied anything. */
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
      // After a framing error, this command and all later ones were rejected.
      readable = start >= 0;
      if (!readable) this.#writeTick();
      else this.#command(start, isSkipped(ordinal));
    }
    return true;
  }

  /** Reads the next command and returns the offset of its operation, or -1 if it is malformed. */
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
    const refers = isExecute && (bytes[start + 1]! & FLAG_REPEATS_SQL) !== 0;
    // Later commands may refer to the SQL of a skipped one.
    if (isExecute && !refers) this.#textAt = start + 2;
    // It has failed in the cluster, but would succeed in the observer's `main`.
    const isMisplaced = this.#reader.extras?.database !== undefined && isClusterOperation(op);
    if (skipped || isMisplaced || !isForObservers(op)) {
      this.#writeTick();
    } else {
      const { scope, extras } = this.#reader;
      this.#begin(tablesPart(scope), { resolution: extras?.resolution }, senderTag(this.#reader));
      if (refers && this.#textAt !== this.#writtenTextAt) {
        // The command that contained its SQL was replaced by a tick.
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

  /**
   * Writes a header without session or key. The token's tables remain, because they decide whether
   * the command fails, and so do the inputs of a long command.
   */
  #begin(tables: string, extras: CommandExtras = {}, sender: number = 0): void {
    this.out.u8(0);
    this.out.uint(sender);
    this.out.u8(0);
    this.out.u8((tables ? FLAG_SCOPE : 0) | flagOf(extras));
    if (tables) this.out.text(tables);
    writeExtras(this.out, extras);
  }
}

/**
 * Observers get SQL operations (including unknown codes, which fail there too), settings, and
 * module operations without secrets.
 */
function isForObservers(op: number): boolean {
  return runsSql(op) || op === Op.settings || (op >= FIRST_MODULE_CODE && !holdsSecrets(op));
}
