/**
 * Which streams a node keeps between HTTP requests, and what an old baton gets. One that holds nothing is not kept: its baton
 * is good at every node and for ever. Any other baton is random, good once, and only with the token that got it; it begins with
 * the node's number, by which a proxy finds the way. `../limits.ts` says how long it is good.
 */
import { QuorliteError } from '../../../wire/error.ts';
import type { ApiContext, Call, Guest } from '../../context.ts';
import { hranaError } from '../errors.ts';
import { STREAM_IDLE_MS } from '../limits.ts';
import { StoredSql } from '../stored-sql.ts';
import { Stream } from '../stream.ts';

/** Ends the baton of a stream that a new one can stand in for. */
const PLAIN = 'plain';
/** Such a baton carries the values of `last_insert_rowid()` and `changes()`, unless both are 0. */
const COUNTERS = /~(-?\d{1,19})~(\d{1,10})plain$/;

/** A stream over HTTP. */
export interface HttpStream {
  readonly stream: Stream;
  readonly stored: StoredSql;
  /** Settles when its cursor has ended: the baton comes before the rows. */
  cursor: Promise<void> | null;
}

interface Kept extends Guest {
  readonly open: HttpStream;
  readonly owner: string;
  readonly chars: number;
  timer: ReturnType<typeof setTimeout>;
}

const ofNodes = new WeakMap<Set<Guest>, Batons>();

/** The streams that one node keeps. */
export class Batons {
  readonly #kept = new Map<string, Kept>();
  readonly #guests: Set<Guest>;
  /** Of all stored texts. */
  #chars = 0;

  private constructor(guests: Set<Guest>) {
    this.#guests = guests;
  }

  static of({ guests }: ApiContext): Batons {
    let batons = ofNodes.get(guests);
    if (batons === undefined) ofNodes.set(guests, (batons = new Batons(guests)));
    return batons;
  }

  /** The stream of a baton, which is then used up; a new one for none. `stays`: it may have to be kept afterwards. */
  take(call: Call<unknown>, baton: string | null, version: number, stays: boolean): HttpStream {
    if (baton !== null) {
      if (this.#kept.get(baton)?.owner === call.caller.id) return this.#forget(baton);
      if (!baton.endsWith(PLAIN)) throw expired(baton, call.api.service.id);
    }
    if (stays) this.#requireRoom(call.api);
    const stream = new Stream(version);
    const [, rowid = '0', changes = '0'] = COUNTERS.exec(baton?.slice(-64) ?? '') ?? [];
    stream.state.lastInsertRowid = BigInt(rowid);
    stream.state.changes = Number(changes);
    return { stream, stored: new StoredSql(), cursor: null };
  }

  /** Throws `OVERLOADED` while the texts that streams have stored take all their room. */
  requireRoomForTexts({ limits }: ApiContext): void {
    if (this.#chars < limits.maxPendingBytes) return;
    throw full(
      `too much stored SQL in open streams (${this.#chars} characters)`,
      'maxPendingBytes',
    );
  }

  /** The baton for the next request. `isPlain`: the stream will then hold nothing but texts. */
  give({ api, caller }: Call<unknown>, open: HttpStream, isPlain: boolean): string {
    const { stream, stored } = open;
    if (isPlain && stored.chars === 0) return plainBaton(stream);
    const baton = `${api.service.id}.${crypto.randomUUID()}${isPlain ? plainBaton(stream) : ''}`;
    const look = (): void => {
      if (open.cursor === null) void kept.leave();
      else kept.timer = setTimeout(look, STREAM_IDLE_MS);
    };
    const kept: Kept = {
      open,
      owner: caller.id,
      chars: stored.chars,
      timer: setTimeout(look, STREAM_IDLE_MS),
      get isBusy() {
        return !stream.isPlain;
      },
      leave: () => this.#forget(baton).stream.close(),
    };
    // A baton that is given while its node stops must not keep the process alive.
    (kept.timer as { unref?(): void }).unref?.();
    this.#kept.set(baton, kept);
    this.#guests.add(kept);
    this.#chars += kept.chars;
    return baton;
  }

  #forget(baton: string): HttpStream {
    const kept = this.#kept.get(baton)!;
    clearTimeout(kept.timer);
    this.#kept.delete(baton);
    this.#guests.delete(kept);
    this.#chars -= kept.chars;
    return kept.open;
  }

  #requireRoom({ limits }: ApiContext): void {
    if (this.#kept.size >= limits.maxConnections)
      throw full(`too many open streams (${this.#kept.size})`, 'maxConnections');
  }
}

function plainBaton({ state: { lastInsertRowid, changes } }: Stream): string {
  const isNew = Number(lastInsertRowid) === 0 && changes === 0;
  return isNew ? PLAIN : `~${lastInsertRowid}~${changes}${PLAIN}`;
}

function full(what: string, limit: string): QuorliteError {
  const hint = `close unused streams, or raise limits.${limit} on the node`;
  return new QuorliteError('OVERLOADED', what, { hint });
}

function expired(baton: string, here: number): QuorliteError {
  const node = Number(/^(\d{1,9})\./.exec(baton)?.[1] ?? here);
  if (node === here) {
    const message =
      'the stream has expired, or its baton was already used; the request was not executed';
    return hranaError('STREAM_EXPIRED', message, 'retry on a new stream');
  }
  return hranaError(
    'STREAM_EXPIRED',
    `the stream is open at node ${node}, not at node ${here}; the request was not executed`,
    "a transaction's requests must reach one node: use quorlite proxy, sticky sessions or a ws: URL",
  );
}
