/**
 * Format of a batch of commands in a log entry. Each command has a session and sequence number, or
 * an idempotency key, so that it is applied once.
 *
 * Payload of a `commands` entry:
 *
 *     f64   wall: Unix time in milliseconds that SQL sees while the entry is applied
 *     f64   elapsed: replicated monotonic milliseconds (expiry of sessions, keys, leases)
 *     32 B  seed of all randomness in the entry
 *     u32   number of commands
 *     …     commands: uint session, uint sequence, uint acknowledged, u8 flags, [order: see `writeOrder`],
 *           [key: text scope, text key, 16 B body hash], [text predecessor's key], [text: see `scope.ts`], [uint database],
 *           [uint maximum steps | uint steps, uint wall, 32 B seed | error: see `Resolution`],
 *           u32 length, operation bytes
 *
 * All commands of an entry belong to one database, so that no two databases share a seed.
 *
 * An `execute` omits its SQL if it equals the last SQL in the entry (`FLAG_REPEATS_SQL`). Batches
 * often repeat one statement, so this halves the log and the network traffic.
 */

import type { QuorliteError } from '../util/error.ts';
import { ByteReader, ByteWriter, malformed, type Slabs, type SqlDeduplicator } from './bytes.ts';
import { type DatabaseId, MAIN_ID } from './databases.ts';
import { ENTRY_HEADER_BYTES } from './entry.ts';
import { FLAG_REPEATS_SQL, Op } from './operation.ts';
import { readError, writeError } from './result.ts';
import { NONE_SKIPPED, type WriteOrder } from './write-order.ts';

export const SEED_BYTES = 32;
/** Minimum size of a command: three varints, flags and length. */
export const COMMAND_BYTES = 8;
export const BATCH_HEADER_BYTES: number = 8 + 8 + SEED_BYTES + 4;
const FIRST_COMMAND = ENTRY_HEADER_BYTES + BATCH_HEADER_BYTES;
/** Offset of the SQL in an `execute`, after its code and flags. */
const TEXT_AT = 2;
const FLAG_KEY = 1;
/** Requires feature level 2. */
export const FLAG_SCOPE = 2;
// At most one of the following is set. They require feature level 3.
const FLAG_MAX_STEPS = 4;
const FLAG_LONG = 8;
const FLAG_FAILED = 16;
/** Requires feature level 4. A command without it belongs to `main`. */
const FLAG_DATABASE = 32;
/** Requires feature level 6. */
const FLAG_ORDER = 64;
/** Requires feature level 8, and a key. */
const FLAG_KEY_ORDER = 128;
export const KEY_HASH_BYTES = 16;
/** The `maxSteps` of a node's own maintenance, which neither `writeSteps` nor the read-only switch stops. No token has it. */
export const MAINTENANCE_STEPS: number = Number.MAX_SAFE_INTEGER;

/** A client's idempotency key (HTTP). */
export interface IdempotencyKey {
  /** The name of the owning token. Each token has its own key space. */
  readonly scope: string;
  /** Equal for all JWTs of one user. It is encoded after a line feed in the scope. */
  readonly subject?: string | undefined;
  readonly key: string;
  /** First 16 bytes of SHA-256 over the operation. */
  readonly hash: Uint8Array;
  /** The key, in the same scope and database, of the write that must have run first (`write-order.ts`). */
  readonly predecessor?: string | undefined;
}

/** Identifies a command for exactly-once execution. */
export interface CommandHeader {
  /** 0 for commands that need no session, such as `openSession` and ticks. */
  readonly session: number;
  /** Counts the session's commands, from 1. */
  readonly sequence: number;
  /**
   * The client has received all responses below this sequence, so their results can be discarded.
   */
  readonly acknowledged: number;
  readonly order?: WriteOrder | undefined;
  readonly key?: IdempotencyKey | undefined;
}

/** The inputs of a long command. They are those of the leader's trial run, so that every replica gets its result. */
export interface LongRun {
  /** The step budget. */
  readonly steps: number;
  /** The page budget of the trial. It is not in the log: a long command has passed it. */
  readonly pages?: number | undefined;
  /** The fuel of the trial. It is not in the log either: that of a long command follows from `steps`. */
  readonly fuel?: number | undefined;
  readonly wall: number;
  readonly seed: Uint8Array;
}

/**
 * The leader's decision on a deferred write: a long command, which is alone in its entry, or the error of its trial,
 * with a tick as its operation. It is part of the header, so a client cannot send one.
 */
export type Resolution = LongRun | { readonly error: QuorliteError };

/** The optional end of a command's header. */
export interface CommandExtras {
  /** Default: `MAIN_ID`. */
  readonly database?: DatabaseId | undefined;
  /** Lowers the step budget of a trial run. From level 5, a long command may keep `MAINTENANCE_STEPS`. */
  readonly maxSteps?: number | undefined;
  readonly resolution?: Resolution | undefined;
}

/** A command as read from an entry; `body` is a view. */
export interface Command extends CommandHeader, CommandExtras {
  /** The token and its allowed tables (see `scope.ts`). */
  readonly scope?: string | undefined;
  readonly body: Uint8Array;
}

/** The position of a command in its batch. */
export interface CommandRange {
  readonly start: number;
  readonly end: number;
  /** Offset of the earlier SQL that it refers to; 0 if it contains its own. */
  readonly textAt: number;
}

/** Encodes commands directly into the record of a log entry. */
export class BatchBuilder implements SqlDeduplicator {
  readonly writer: ByteWriter;
  count = 0;
  /** Offset and length of the earlier SQL that the newest command refers to; 0 if it contains its own. */
  textAt = 0;
  textBytes = 0;
  #commandAt = 0;
  #bodyAt = 0;
  /** The SQL that the next command may refer to, and its range. `true` if it arrived encoded. */
  #previousSql: string | true | null = null;
  #previousAt = 0;
  #previousEnd = 0;
  /** The SQL of the command being written. It replaces the previous SQL in `end`. */
  #currentSql: string | true | null = null;
  #currentAt = 0;
  #currentEnd = 0;

  /** `capacity` is the expected size. The buffer grows if needed. */
  constructor(capacity: number = 4096, slabs?: Slabs) {
    const size = Math.max(capacity, FIRST_COMMAND + 256);
    this.writer = new ByteWriter(slabs?.take(size) ?? size);
    this.writer.length = FIRST_COMMAND;
    this.writer.deduplicator = this;
  }

  get bytes(): number {
    return this.writer.length;
  }

  /**
   * Starts a command. The caller writes the operation to `writer`, then calls `end`, or `cancel` if
   * that threw.
   */
  begin(
    session: number,
    sequence: number,
    acknowledged: number,
    key?: IdempotencyKey,
    scope?: string,
    extras?: CommandExtras,
    order?: WriteOrder,
  ): void {
    const { writer } = this;
    this.#commandAt = writer.length;
    this.#currentSql = null;
    this.textAt = this.textBytes = 0;
    writer.uint(session);
    writer.uint(sequence);
    writer.uint(acknowledged);
    const flags = (key ? FLAG_KEY : 0) | (scope ? FLAG_SCOPE : 0) | (extras ? flagOf(extras) : 0);
    writer.u8(flags | (order ? FLAG_ORDER : 0) | (key?.predecessor ? FLAG_KEY_ORDER : 0));
    if (order) writeOrder(writer, sequence, order);
    if (key) {
      writer.text(key.subject ? `${key.scope}\n${key.subject}` : key.scope);
      writer.text(key.key);
      writer.raw(key.hash);
      if (key.predecessor) writer.text(key.predecessor);
    }
    if (scope) writer.text(scope);
    if (extras) writeExtras(writer, extras);
    writer.u32(0);
    this.#bodyAt = writer.length;
  }

  repeats(sql: string): boolean {
    if (sql !== this.#previousSql) return false;
    this.textAt = this.#previousAt;
    this.textBytes = this.#previousEnd - this.#previousAt;
    return true;
  }

  /** Like `repeats`, for the SQL of an encoded `execute`. */
  #repeatsEncoded(operation: Uint8Array): boolean {
    if (this.#previousSql === null) return false;
    const { bytes } = this.writer;
    for (let at = this.#previousAt, from = TEXT_AT; at < this.#previousEnd; at++, from++) {
      if (bytes[at] !== operation[from]) return false;
    }
    this.textAt = this.#previousAt;
    this.textBytes = this.#previousEnd - this.#previousAt;
    return true;
  }

  wrote(sql: string | true, at: number, end: number): void {
    this.#currentSql = sql;
    this.#currentAt = at;
    this.#currentEnd = end;
  }

  /** Writes a valid operation that was encoded elsewhere, omitting repeated SQL. */
  writeEncoded(operation: Uint8Array): void {
    const { writer } = this;
    if (operation[0] === Op.execute) {
      if (this.#repeatsEncoded(operation)) {
        writer.u8(Op.execute);
        writer.u8(operation[1]! | FLAG_REPEATS_SQL);
        writer.raw(operation.subarray(TEXT_AT + this.textBytes));
        return;
      }
      const input = new ByteReader(operation, TEXT_AT);
      input.skip(input.uint());
      this.wrote(true, writer.length + TEXT_AT, writer.length + input.at);
    }
    writer.raw(operation);
  }

  /** Finishes the command and returns the offset of its header in the record. */
  end(): number {
    const { writer } = this;
    writer.u32At(this.#bodyAt - 4, writer.length - this.#bodyAt);
    if (this.textAt === 0) {
      this.#previousSql = this.#currentSql;
      this.#previousAt = this.#currentAt;
      this.#previousEnd = this.#currentEnd;
    }
    this.count++;
    return this.#commandAt;
  }

  /** Discards the command that `begin` started. */
  cancel(): void {
    this.writer.length = this.#commandAt;
  }

  /** Discards the last finished command, which starts at `start`. */
  cancelLast(start: number): void {
    this.writer.length = start;
    this.#previousSql = null;
    this.count--;
  }

  /**
   * Appends an encoded command, such as a forwarded one. If its trailing `body` is given, repeated
   * SQL is omitted.
   */
  append(command: Uint8Array, body?: Uint8Array): void {
    const { writer } = this;
    this.#currentSql = null;
    this.textAt = this.textBytes = 0;
    if (body?.[0] !== Op.execute) {
      writer.raw(command);
      this.#previousSql = null;
      this.count++;
      return;
    }
    writer.raw(command.subarray(0, command.length - body.length));
    this.#bodyAt = writer.length;
    this.writeEncoded(body);
    this.end();
  }

  /** Returns a self-contained copy of a command, with omitted SQL restored. */
  copy({ start, end, textAt }: CommandRange): Uint8Array {
    const { bytes } = this.writer;
    if (textAt === 0) return bytes.slice(start, end);
    const command = new CommandReader();
    command.next(new ByteReader(bytes, start, end));
    const bodyAt = command.start;
    const out = new ByteWriter(end - start + 256);
    out.raw(bytes.subarray(start, bodyAt - 4));
    writeWithText(out, bytes, bodyAt, end, textAt);
    return out.view();
  }

  /** A view of the part of the record that `finish` leaves unchanged. */
  commands(): Uint8Array {
    return this.writer.bytes.subarray(FIRST_COMMAND, this.writer.length);
  }

  /** The record, ready to be stamped as an entry. The builder must not be used afterwards. */
  finish(wall: number, elapsed: number, seed: Uint8Array): Uint8Array {
    const { bytes, length } = this.writer;
    const view = new DataView(bytes.buffer, bytes.byteOffset, FIRST_COMMAND);
    view.setFloat64(ENTRY_HEADER_BYTES, wall, true);
    view.setFloat64(ENTRY_HEADER_BYTES + 8, elapsed, true);
    bytes.set(seed, ENTRY_HEADER_BYTES + 16);
    view.setUint32(ENTRY_HEADER_BYTES + 16 + SEED_BYTES, this.count, true);
    return bytes.subarray(0, length);
  }
}

export function flagOf({ database, maxSteps, resolution }: CommandExtras): number {
  const flags = (database ? FLAG_DATABASE : 0) | (maxSteps === undefined ? 0 : FLAG_MAX_STEPS);
  if (resolution === undefined) return flags;
  return flags | ('error' in resolution ? FLAG_FAILED : FLAG_LONG);
}

export function writeExtras(
  out: ByteWriter,
  { database, maxSteps, resolution }: CommandExtras,
): void {
  if (database) out.uint(database);
  if (maxSteps !== undefined) out.uint(maxSteps);
  if (resolution === undefined) return;
  if ('error' in resolution) writeError(out, resolution.error);
  else {
    out.uint(resolution.steps);
    out.uint(resolution.wall);
    out.raw(resolution.seed);
  }
}

/** Sequence numbers are stored as distances from the command's own. A zero ends the list. */
function writeOrder(out: ByteWriter, sequence: number, { predecessor, skipped }: WriteOrder): void {
  out.uint(sequence - predecessor);
  for (const one of skipped) out.uint(sequence - one);
  out.uint(0);
}

function readOrder(input: ByteReader, sequence: number): WriteOrder {
  const predecessor = sequence - input.uint();
  let skipped: number[] | undefined;
  for (let distance = input.uint(); distance > 0; distance = input.uint())
    (skipped ??= []).push(sequence - distance);
  return { predecessor, skipped: skipped ?? NONE_SKIPPED };
}

function readKey(input: ByteReader, hasPredecessor: boolean): IdempotencyKey {
  const [scope = '', subject] = input.text().split('\n');
  const key = { scope, subject, key: input.text(), hash: input.raw(KEY_HASH_BYTES) };
  return hasPredecessor ? { ...key, predecessor: input.text() } : key;
}

function readExtras(input: ByteReader, flags: number): CommandExtras {
  if (flags & FLAG_DATABASE) {
    const database = input.uint();
    if (database === MAIN_ID) throw malformed(`command flags ${flags}`);
    const rest = flags & ~FLAG_DATABASE;
    return rest < FLAG_MAX_STEPS ? { database } : { database, ...readExtras(input, rest) };
  }
  switch (flags & ~(FLAG_KEY | FLAG_SCOPE)) {
    case FLAG_MAX_STEPS:
      return { maxSteps: input.uint() };
    case FLAG_MAX_STEPS | FLAG_LONG:
      return { maxSteps: input.uint(), ...readExtras(input, FLAG_LONG) };
    case FLAG_LONG:
      // The seed is copied, because a view would take the whole entry along to a thread.
      return {
        resolution: {
          steps: input.uint(),
          wall: input.uint(),
          seed: new Uint8Array(input.raw(SEED_BYTES)),
        },
      };
    case FLAG_FAILED:
      return { resolution: { error: readError(input) } };
    default:
      throw malformed(`command flags ${flags}`);
  }
}

/**
 * Writes the length and bytes of the `execute` in `[start, end)`, restoring its omitted SQL from
 * `textAt`.
 */
export function writeWithText(
  out: ByteWriter,
  bytes: Uint8Array,
  start: number,
  end: number,
  textAt: number,
): void {
  const text = new ByteReader(bytes, textAt);
  text.skip(text.uint());
  out.u32(end - start + text.at - textAt);
  out.u8(bytes[start]!);
  out.u8(bytes[start + 1]! & ~FLAG_REPEATS_SQL);
  out.raw(bytes.subarray(textAt, text.at));
  out.raw(bytes.subarray(start + 2, end));
}

export interface BatchHeader {
  readonly wall: number;
  readonly elapsed: number;
  readonly seed: Uint8Array;
  readonly count: number;
}

/** Reads the header and leaves `input` at the first command. */
export function readBatchHeader(input: ByteReader): BatchHeader {
  const wall = input.f64();
  const elapsed = input.f64();
  const seed = input.raw(SEED_BYTES);
  return { wall, elapsed, seed, count: input.u32() };
}

/** Reads commands into its own fields, to avoid an allocation per command on every replica. */
export class CommandReader implements CommandHeader {
  session = 0;
  sequence = 0;
  acknowledged = 0;
  order: WriteOrder | undefined = undefined;
  key: IdempotencyKey | undefined = undefined;
  scope = '';
  extras: CommandExtras | undefined = undefined;
  /** Offset of the operation. */
  start = 0;

  /** Reads the next command and leaves `input` at its end. Throws `BAD_REQUEST` when its framing is broken. */
  next(input: ByteReader): void {
    this.session = input.uint();
    this.sequence = input.uint();
    this.acknowledged = input.uint();
    const allFlags = input.u8();
    const keyOrder = allFlags & FLAG_KEY ? allFlags & FLAG_KEY_ORDER : 0;
    const flags = allFlags & ~FLAG_ORDER & ~keyOrder;
    this.order = allFlags & FLAG_ORDER ? readOrder(input, this.sequence) : undefined;
    this.key = flags & FLAG_KEY ? readKey(input, keyOrder !== 0) : undefined;
    this.scope = flags & FLAG_SCOPE ? input.text() : '';
    this.extras = flags < FLAG_MAX_STEPS ? undefined : readExtras(input, flags);
    const length = input.u32();
    if (length === 0) throw malformed('no operation');
    this.start = input.at;
    input.skip(length);
  }
}

export function readCommand(input: ByteReader): Command {
  const command = new CommandReader();
  command.next(input);
  const { session, sequence, acknowledged, key, start } = command;
  const scope = command.scope || undefined;
  return {
    session,
    sequence,
    acknowledged,
    key,
    scope,
    body: input.bytes.subarray(start, input.at),
    ...command.extras,
  };
}

/** Decodes a self-contained command, such as a forwarded one. */
export function decodeCommand(bytes: Uint8Array): Command {
  const input = new ByteReader(bytes);
  const command = readCommand(input);
  input.finish();
  return command;
}

/** The database of the record of a `commands` entry: that of its first command, or `main` if that is malformed. */
export function databaseOfRecord(record: Uint8Array): DatabaseId {
  const command = new CommandReader();
  try {
    command.next(new ByteReader(record, FIRST_COMMAND));
    return command.extras?.database ?? MAIN_ID;
  } catch {
    return MAIN_ID;
  }
}
