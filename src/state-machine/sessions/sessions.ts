/**
 * Why a write that is sent again takes effect once, and which sessions end unused (after `sessionMs` of `settings.ts`;
 * rule C1). Every session remembers what became of its commands, so that a retry gets the first outcome. Opened and
 * closed through the log, expired by replicated time, part of every checkpoint.
 */
import { VersionedMap } from '../../storage/versioned-map.ts';
import { ByteReader, ByteWriter } from '../../wire/bytes.ts';
import { QuorliteError } from '../../wire/error.ts';
import { type CommandOutcome, readOutcome, writeOutcome } from '../../wire/result.ts';
import { IdleQueue } from '../idle-queue.ts';
import type { KeptBytes } from '../kept.ts';
import type { ClusterSettings } from '../settings.ts';
import type { FrozenModule, ModuleMark, SectionPair, StateModule } from '../state-module.ts';
import { Session } from './sessions.ts';

/** The module of sessions. */
export class Sessions implements StateModule {
  readonly section = 'sessions';
  readonly #map = new VersionedMap<number, Session>();
  readonly #kept: KeptBytes;
  readonly #settings: { readonly current: ClusterSettings };
  readonly #idle = new IdleQueue((id) => this.#map.get(id)?.used ?? -Infinity);
  #generation = 1;
  /** The session of the command before: batches often come from one client. */
  #last: Session | undefined;

  constructor(kept: KeptBytes, settings: { readonly current: ClusterSettings }) {
    this.#kept = kept;
    this.#settings = settings;
  }

  get size(): number {
    return this.#map.size;
  }

  has(id: number): boolean {
    return this.#map.get(id) !== undefined;
  }

  /** Opens a session, or finds it open already (the request was sent twice). Throws `OVERLOADED` when the table is full. */
  open(id: number, now: number): void {
    if (id === 0) throw new QuorliteError('BAD_REQUEST', 'a session needs an id other than 0');
    const found = this.#writable(id);
    if (found !== undefined) {
      found.used = now;
      return;
    }
    if (this.#map.size >= this.#settings.current.sessions) {
      throw new QuorliteError(
        'OVERLOADED',
        `all ${this.#map.size} sessions are taken; one ends when its client closes it or is silent for long`,
        { hint: 'raise the cluster setting `sessions`, or close clients that are not used' },
      );
    }
    this.#map.set(id, new Session(id, now, this.#generation));
    this.#idle.add(id, now);
  }

  /** Ends a session and forgets its outcomes. A session that is not there is closed already. */
  close(id: number): void {
    if (this.#forget(id)) this.#idle.removed();
  }

  #forget(id: number): boolean {
    const session = this.#map.get(id);
    if (session === undefined) return false;
    session.open = false;
    if (this.#last === session) this.#last = undefined;
    session.forEach((_, outcome) => {
      this.#kept.drop(outcome);
    });
    this.#map.delete(id);
    return true;
  }

  /**
   * Admits a command: returns its session, whose slot for `sequence` tells whether the command is new. Throws
   * `SESSION_EXPIRED`, `OVERLOADED` beyond the window, `RESULT_NOT_KEPT` below it.
   */
  admit(id: number, sequence: number, acknowledged: number, now: number): Session {
    const session = this.#last?.id === id ? this.#last : this.#writable(id);
    if (session === undefined) {
      throw new QuorliteError(
        'SESSION_EXPIRED',
        'this session is not open: it was closed, or its client was silent for too long',
      );
    }
    session.used = now;
    if (acknowledged > session.base) session.acknowledge(acknowledged, this.#kept);
    if (sequence < session.base) {
      throw new QuorliteError(
        'RESULT_NOT_KEPT',
        `command ${sequence} was acknowledged before; its outcome is not kept`,
        { outcome: 'unknown' },
      );
    }
    const window = this.#settings.current.sessionWindow;
    if (sequence - session.base >= window) {
      throw new QuorliteError(
        'OVERLOADED',
        `command ${sequence} is more than ${window} ahead of the first unacknowledged one, ${session.base}`,
      );
    }
    return session;
  }

  /** Keeps what became of a command, unless its session ended meanwhile. */
  settle(session: Session, sequence: number, outcome: CommandOutcome): void {
    if (!session.open || sequence < session.base) return;
    session.set(sequence, this.#kept.keep(outcome, this.#settings.current));
  }

  /** Ends every session that has been idle for `sessionMs`. */
  expire(now: number): void {
    const limit = now - this.#settings.current.sessionMs;
    for (;;) {
      const id = this.#idle.takeIdle(limit);
      if (id === undefined) return;
      this.#forget(id);
    }
  }

  /** When the next session may expire. */
  nextExpiry(): number {
    return this.#idle.oldest() + this.#settings.current.sessionMs;
  }

  /** The session as an object that no checkpoint shares. */
  #writable(id: number): Session | undefined {
    let session = this.#map.get(id);
    if (session === undefined) return undefined;
    if (session.generation !== this.#generation) {
      session = session.clone(this.#generation);
      this.#map.set(id, session);
    }
    this.#last = session;
    return session;
  }

  restore(pairs: Iterable<SectionPair>): void {
    for (const [key, value] of pairs) {
      const session = Session.decode(new ByteReader(key).u53(), value, this.#generation);
      this.#map.set(session.id, session);
      session.forEach((_, outcome) => {
        this.#kept.restored(outcome);
      });
      this.#idle.add(session.id, session.used);
    }
  }

  freeze(): FrozenModule {
    this.#generation++;
    this.#last = undefined;
    const fork = this.#map.fork();
    return {
      mark: fork.mark,
      *changes(since: ModuleMark | null) {
        if (since === null) {
          for (const [id, session] of fork.entries()) yield [sessionKey(id), session.encode()];
          return;
        }
        for (const id of fork.dirtySince(since)) {
          yield [sessionKey(id), fork.get(id)?.encode() ?? null];
        }
      },
      release: () => fork.release(),
    };
  }

  dirtySince(mark: ModuleMark | null): number {
    return mark === null ? this.#map.size : this.#map.dirtyCount(mark);
  }

  forget(mark: ModuleMark): void {
    this.#map.forget(mark);
  }
}

function sessionKey(id: number): Uint8Array {
  const out = new ByteWriter(8);
  out.u53(id);
  return out.take();
}

/** Version of the encoding. */
const SESSION_VERSION = 1;
const FIRST_CAPACITY = 16;

/** What a ring slot holds: an outcome, the ordinal of the command of the open entry that will give it, or nothing. */
export type Slot = CommandOutcome | number | undefined;

/** Sequences from `base` to `base + window − 1` have a slot; those below are acknowledged. */
export class Session {
  readonly id: number;
  /** The first sequence that is not acknowledged. */
  base = 1;
  /** When it was last used, replicated milliseconds. */
  used: number;
  /** False once closed or expired. */
  open = true;
  /** Which stretch between two cuts this object belongs to: an older one is frozen in a checkpoint. */
  readonly generation: number;
  /** Power-of-two length; the slot of a sequence is `sequence & (length − 1)`. */
  #ring: Slot[] = [];

  constructor(id: number, used: number, generation: number) {
    this.id = id;
    this.used = used;
    this.generation = generation;
  }

  /** A copy to change while this one stays as a checkpoint has it. Outcomes never change and are shared. */
  clone(generation: number): Session {
    const copy = new Session(this.id, this.used, generation);
    copy.base = this.base;
    copy.#ring = this.#ring.slice();
    return copy;
  }

  /** Behind the last sequence with a slot. A client chooses them, and counting stands still at 2^53. */
  #end(): number {
    return Math.min(this.base + this.#ring.length, 2 ** 53);
  }

  /** What is known of `sequence`, which must lie in the window. */
  at(sequence: number): Slot {
    const ring = this.#ring;
    if (sequence - this.base >= ring.length) return undefined;
    return ring[sequence & (ring.length - 1)];
  }

  /** Sets the slot of a sequence in the window. */
  set(sequence: number, slot: Slot): void {
    if (sequence - this.base >= this.#ring.length) this.#grow(sequence - this.base + 1);
    this.#ring[sequence & (this.#ring.length - 1)] = slot;
  }

  /** The client has every answer below `acknowledged`; `drop` is called for each outcome that goes. */
  acknowledge(acknowledged: number, drop: { drop(outcome: CommandOutcome): void }): void {
    const ring = this.#ring;
    const end = Math.min(acknowledged, this.#end());
    for (let sequence = this.base; sequence < end; sequence++) {
      const at = sequence & (ring.length - 1);
      const slot = ring[at];
      if (typeof slot === 'object') drop.drop(slot);
      ring[at] = undefined;
    }
    this.base = acknowledged;
  }

  /** Calls `visit` with each kept outcome, ascending by sequence. */
  forEach(visit: (sequence: number, outcome: CommandOutcome) => void): void {
    for (let sequence = this.base; sequence < this.#end(); sequence++) {
      const slot = this.at(sequence);
      if (typeof slot === 'object') visit(sequence, slot);
    }
  }

  #grow(needed: number): void {
    const old = this.#ring;
    let capacity = Math.max(FIRST_CAPACITY, old.length);
    while (capacity < needed) capacity *= 2;
    const ring = new Array<Slot>(capacity).fill(undefined);
    for (let sequence = this.base; sequence < this.#end(); sequence++) {
      ring[sequence & (capacity - 1)] = old[sequence & (old.length - 1)];
    }
    this.#ring = ring;
  }

  /** Bytes for a checkpoint. */
  encode(): Uint8Array {
    const out = new ByteWriter(64);
    out.u8(SESSION_VERSION);
    out.uint(this.base);
    out.f64(this.used);
    this.forEach((sequence, outcome) => {
      out.uint(sequence - this.base + 1);
      writeOutcome(out, outcome);
    });
    out.uint(0);
    return out.take();
  }

  /** The opposite of `encode`. Throws `CORRUPT`. */
  static decode(id: number, bytes: Uint8Array, generation: number): Session {
    const input = new ByteReader(bytes);
    const version = input.u8();
    if (version !== SESSION_VERSION) {
      throw new QuorliteError('CORRUPT', `a session has the unknown format version ${version}`);
    }
    const base = input.uint();
    const session = new Session(id, input.f64(), generation);
    session.base = base;
    for (let step = input.uint(); step !== 0; step = input.uint()) {
      session.set(base + step - 1, readOutcome(input));
    }
    input.finish();
    return session;
  }
}
