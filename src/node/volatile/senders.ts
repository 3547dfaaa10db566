/**
 * Write deduplication for volatile caches: retains the outcomes of each sender, within bounds, so
 * that a resent write takes effect once. A session starts implicitly with its first write. An
 * idempotency key is a session of one write.
 *
 * A sender belongs to one database, so a session is a separate sender in each database that it writes to. The limits
 * apply to each database, and all databases together may hold twice as much. One database therefore cannot fill the
 * store. If several do, eviction takes from the one that holds most.
 *
 * From feature level 7, an evicted sender leaves a tombstone until it would have expired, and its retries fail with an
 * unknown outcome. Only millions of tombstones shorten that time.
 *
 * The senders of a deleted database stay until they expire, so that their retries do not reach a new database of its name.
 *
 * No other limit depends on an entry's feature level. Only commands of level 4 name a database, and with `main` alone these
 * are the rules of levels 2 and 3. A leader may also stamp an older level on the first attempt than on the retry.
 */

import { bytesToHex } from '@noble/hashes/utils.js';
import { sentBefore } from '../../state-machine/sessions/deleted-keys.ts';
import { sentWithOtherToken } from '../../state-machine/sessions/idempotency-keys.ts';
import { QuorliteError } from '../../util/error.ts';
import { type ByteReader, type ByteWriter, malformed } from '../../wire/bytes.ts';
import type { CommandHeader, IdempotencyKey } from '../../wire/command.ts';
import { type DatabaseId, MAIN_ID } from '../../wire/databases.ts';
import type { CommandOutcome } from '../../wire/result.ts';
import * as Since from '../../wire/since.ts';
import { readValue, writeValue } from '../../wire/value.ts';
import { type Answer, outcomeOf, RetainedOutcomes } from './retained-outcomes.ts';
import { bytesOf, type Measure, type SenderName, type Share, Shares } from './sender-shares.ts';
import { fingerprintOf } from './tombstones.ts';

/** An inactive sender expires after this many replicated milliseconds. */
const SENDER_MS = 600_000;
/** Beyond this, the least recently active senders of a database are evicted. */
const MAX_SENDERS = 100_000;
/** The same limit for the outcomes of a database. */
const MAX_OUTCOMES = 400_000;
/** Size of the retained values that `swap` and `take` returned in a database. */
const MAX_VALUE_BYTES = 32 * 1024 * 1024;
/** Weight of the tombstones of a database. */
const MAX_TOMBSTONES = 4_000_000;
/** All databases together may hold this multiple of each limit. */
const TOTAL_FACTOR = 2;
/** Resolution of `Sender.used`. */
const GRAIN_MS = 1000;
/** The smallest outcome of a successful write. */
const APPLIED: Answer = 1;

/** A session or an idempotency key, in one database. */
export interface Sender {
  readonly name: SenderName;
  readonly share: Share;
  /** The request hash of an idempotency key; '' for a session. */
  readonly hash: string;
  readonly answers: RetainedOutcomes;
  /**
   * A sender of an earlier generation may be part of a snapshot, and is copied before it is
   * changed.
   */
  readonly generation: number;
  /** Replicated time of its last write. */
  used: number;
}

export class Senders {
  /** Least recently active first. */
  readonly #all = new Map<SenderName, Sender>();
  readonly #shares: Shares;
  #generation = 0;
  #now = 0;
  /** Consecutive commands usually have the same sender. */
  #last: Sender | undefined;
  /** The session of `#last`, which saves building its name. Undefined for an idempotency key. */
  #lastSession: number | undefined;

  /** `seed` seeds the hash tables. It affects no outcome. */
  constructor(seed: number = 0) {
    this.#shares = new Shares(seed);
  }

  /** Advances the clock at the start of an entry of feature level `level`, and evicts senders. */
  begin(elapsed: number, level: number = Since.modules): void {
    const now = elapsed - (elapsed % GRAIN_MS);
    if (now === this.#now) return;
    this.#now = now;
    this.#last = undefined;
    for (const sender of this.#all.values()) {
      if (sender.used + SENDER_MS >= now) break;
      this.#remove(sender);
    }
    for (const share of this.#shares.withTombstones)
      this.#shares.changeTombstones(share, (tombstones) => tombstones.expire(now));
    this.#evict('senders', MAX_SENDERS, level);
    this.#evict('outcomes', MAX_OUTCOMES, level);
    this.#evictTombstones();
  }

  #evictTombstones(): void {
    const shares = this.#shares;
    while (shares.total.tombstoneWeight > MAX_TOMBSTONES) {
      const [share] = [...shares.withTombstones].sort(
        (a, b) => b.tombstoneWeight - a.tombstoneWeight || a.database - b.database,
      );
      const isTotalKept = shares.total.tombstoneWeight <= TOTAL_FACTOR * MAX_TOMBSTONES;
      if (isTotalKept && share!.tombstoneWeight <= MAX_TOMBSTONES) return;
      shares.changeTombstones(share!, (tombstones) => tombstones.dropOldest());
    }
  }

  #evict(by: Measure, limit: number, level: number): void {
    const shares = this.#shares;
    // A new iterator for each sender would scan the slots of all those deleted before it.
    const cursors = new Map<Share, Iterator<SenderName>>();
    for (let share = shares.largest(by); share !== undefined; share = shares.largest(by)) {
      if (share[by] <= limit && shares.total[by] <= TOTAL_FACTOR * limit) return;
      const cursor = cursors.get(share) ?? share.names.values();
      cursors.set(share, cursor);
      const sender = this.#all.get(cursor.next().value)!;
      if (level >= Since.volatileTombstones) this.#leaveTombstone(sender);
      this.#remove(sender);
    }
  }

  #leaveTombstone({ name, hash, share, answers, used }: Sender): void {
    let { base } = answers;
    for (const [sequence] of answers.entries()) base = Math.max(base, sequence + 1);
    if (base === 1) return;
    // A snapshot cannot hold a higher number.
    base = Math.min(base, Number.MAX_SAFE_INTEGER);
    this.#shares.changeTombstones(share, (tombstones) =>
      tombstones.add(fingerprintOf(name, hash), base, used + SENDER_MS),
    );
  }

  #remove({ name, share, answers }: Sender): void {
    for (const [, outcome] of answers.entries()) share.drop(outcome);
    share.removeSender(name);
    this.#shares.changed(share);
    this.#all.delete(name);
  }

  /** Returns the retained outcome of a duplicate command, and otherwise the result of `run`. `name` is the database's, if known. */
  once(
    command: CommandHeader,
    index: number,
    run: () => Answer,
    database: DatabaseId = MAIN_ID,
    name: string = '',
  ): Answer {
    const { key, acknowledged } = command;
    const hash = key ? key.hash.join() : '';
    const sender = this.#find(command, database, hash);
    const { answers, share } = sender;
    if (name !== '' && share.name === '') this.#shares.setName(share, name);
    const sequence = key ? 1 : command.sequence;
    if (sender.hash !== hash) {
      const message = 'this idempotency key was used for another request';
      return { ok: false, index, error: new QuorliteError('IDEMPOTENCY_MISMATCH', message) };
    }
    if (acknowledged > answers.base) answers.acknowledge(acknowledged, share);
    if (sequence < answers.base) return notKept(index, 'unknown');
    const known = answers.get(sequence);
    if (known !== undefined) return known;
    if (this.#wentToNamesake(command, sender, sequence))
      return { ok: false, index, error: sentBefore() };
    const outcome = key?.subject ? this.#oncePerSubject(key, index, run, database) : run();
    const kept = this.#fits(share, bytesOf(outcome)) ? outcome : notKept(index, 'applied');
    answers.add(sequence, kept);
    share.keep(kept);
    return outcome;
  }

  /** A second sender represents all JWTs of a subject, so that a retry with another grant does not run. */
  #oncePerSubject(
    key: IdempotencyKey,
    index: number,
    run: () => Answer,
    database: DatabaseId,
  ): Answer {
    const shared = {
      scope: `${key.subject} ${bytesToHex(key.hash)}`,
      key: key.key,
      hash: key.hash,
    };
    const command = { session: 0, sequence: 0, acknowledged: 0, key: shared };
    let answer: Answer | undefined;
    function runFirst(): Answer {
      answer = run();
      // A value that the write has returned is not stored twice.
      return typeof answer === 'number' || answer.ok ? APPLIED : answer;
    }
    const first = this.once(command, index, runFirst, database);
    return answer ?? { ok: false, index, error: sentWithOtherToken(outcomeOf(first, index)) };
  }

  #wentToNamesake(command: CommandHeader, { share, hash }: Sender, sequence: number): boolean {
    if (share.namesakes === undefined || share.namesakes.size === 1) return false;
    return [...share.namesakes].some(({ database, tombstones }) => {
      if (database >= share.database) return false;
      const name = nameOf(command, database);
      const earlier = this.#all.get(name);
      if (earlier?.hash === hash && earlier.answers.get(sequence) !== undefined) return true;
      return tombstones !== undefined && sequence < tombstones.baseOf(fingerprintOf(name, hash));
    });
  }

  /** A database may use half of what the others leave of the total, so it cannot use that up. */
  #fits({ valueBytes }: Share, bytes: number): boolean {
    if (bytes === 0) return true;
    const others = this.#shares.total.valueBytes - valueBytes;
    return valueBytes + bytes <= MAX_VALUE_BYTES - others / TOTAL_FACTOR;
  }

  #find(command: CommandHeader, database: DatabaseId, hash: string): Sender {
    const session = command.key ? undefined : command.session;
    const last = this.#last;
    if (session !== undefined && session === this.#lastSession && last?.share.database === database)
      return last;
    const name = nameOf(command, database);
    const generation = this.#generation;
    const used = this.#now;
    let sender = this.#all.get(name);
    if (sender === undefined) {
      sender = this.#add(name, hash, used, new RetainedOutcomes());
      // An evicted sender continues as if it had acknowledged all its writes.
      sender.answers.base = sender.share.tombstones?.baseOf(fingerprintOf(name, hash)) ?? 1;
    }
    const { share } = sender;
    if (sender.generation !== generation) {
      sender = { ...sender, answers: new RetainedOutcomes(sender.answers), generation };
    }
    if (sender.used !== used) {
      this.#all.delete(name);
      share.names.delete(name);
      share.names.add(name);
    }
    sender.used = used;
    this.#all.set(name, sender);
    this.#shares.changed(share);
    this.#last = sender;
    this.#lastSession = session;
    return sender;
  }

  #add(name: SenderName, hash: string, used: number, answers: RetainedOutcomes): Sender {
    const share = this.#shares.of(databaseOf(name));
    const sender = { name, share, hash, answers, generation: this.#generation, used };
    share.addSender(name);
    this.#all.set(name, sender);
    return sender;
  }

  /** Returns a copy-on-write snapshot of all senders. */
  freeze(): Sender[] {
    this.#generation++;
    this.#last = undefined;
    return [...this.#all.values()];
  }

  /** Returns the writers of the snapshot parts with tombstones, in order. */
  freezeTombstones(): ((out: ByteWriter) => void)[] {
    return [...this.#shares.withTombstones].flatMap(({ database, tombstones }) =>
      tombstones!.freeze().map((write) => (out) => {
        out.uint(database);
        write(out);
      }),
    );
  }

  /** Loads one of those parts. */
  restoreTombstones(input: ByteReader): void {
    const share = this.#shares.of(input.uint());
    this.#shares.changeTombstones(share, (tombstones) => tombstones.restore(input));
  }

  /** The names of the databases that have senders or tombstones. */
  names(): [DatabaseId, string][] {
    return this.#shares.names();
  }

  /** Call it after the database's senders are loaded. */
  restoreName(database: DatabaseId, name: string): void {
    this.#shares.setName(this.#shares.of(database), name);
  }

  /** Loads the output of `writeSender`. */
  restore(input: ByteReader): void {
    const name = readValue(input) as SenderName;
    const hash = input.text();
    const used = input.uint();
    const answers = RetainedOutcomes.read(input);
    if (this.#all.has(name)) throw malformed('a sender occurs twice');
    const { share } = this.#add(name, hash, used, answers);
    for (const [, outcome] of answers.entries()) share.keep(outcome);
    this.#shares.changed(share);
  }
}

/** No key is empty or starts with a line break, so the prefix of a database is unambiguous. */
function nameOf({ key, session }: CommandHeader, database: DatabaseId): SenderName {
  const name = key ? `${key.key}\n${key.scope}` : session;
  return database === MAIN_ID ? name : `\n${database} ${name}`;
}

function databaseOf(name: SenderName): DatabaseId {
  if (typeof name !== 'string' || name[0] !== '\n') return MAIN_ID;
  return Number.parseInt(name, 10) || MAIN_ID;
}

/** Appends a sender to a snapshot. */
export function writeSender(out: ByteWriter, { name, hash, used, answers }: Sender): void {
  writeValue(out, name);
  out.text(hash);
  out.uint(used);
  answers.write(out);
}

function notKept(index: number, outcome: 'applied' | 'unknown'): CommandOutcome {
  const message = 'this write was sent before, and its result is not kept for a retry';
  const hint = outcome === 'unknown' ? 'read the entry before you send it again' : undefined;
  return {
    ok: false,
    index,
    error: new QuorliteError('RESULT_NOT_KEPT', message, { outcome, hint }),
  };
}
