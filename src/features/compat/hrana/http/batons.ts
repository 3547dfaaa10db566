/**
 * Hrana baton store: maps batons to the streams that stay open between HTTP requests.
 *
 * A stream without state is not stored, and its baton is valid on every node indefinitely. Any
 * other baton is random, single-use, and bound to its token and database. It starts with the
 * node id, so that a proxy can route it, and expires after `STREAM_IDLE_MS`.
 */

import type { ApiContext, Call, OpenResource } from '../../../../api/context.ts';
import { Claim } from '../../../../node/pools.ts';
import type { QuorliteError } from '../../../../util/error.ts';
import { hranaError } from '../errors.ts';
import { STREAM_IDLE_MS } from '../limits.ts';
import { StoredSql } from '../stored-sql.ts';
import { Stream } from '../stream.ts';

/** Suffix of a baton whose stream can be replaced by a new one. */
const PLAIN = 'plain';
/** Such a baton carries the values of `last_insert_rowid()` and `changes()`, once the stream has written. */
const COUNTERS = /~(-?\d{1,19})~(\d{1,10})plain$/;

export interface HttpStream {
  readonly stream: Stream;
  readonly stored: StoredSql;
  /** Resolves when the stream's cursor has finished. The baton is sent before the rows. */
  cursor: Promise<void> | null;
}

interface Entry extends OpenResource {
  readonly open: HttpStream;
  readonly owner: string;
  readonly claim: Claim;
  readonly unwatch: () => void;
  timer: ReturnType<typeof setTimeout>;
}

const storesByNode = new WeakMap<Set<OpenResource>, Batons>();

export class Batons {
  readonly #entries = new Map<string, Entry>();
  readonly #resources: Set<OpenResource>;

  private constructor(resources: Set<OpenResource>) {
    this.#resources = resources;
  }

  static of({ resources }: ApiContext): Batons {
    let batons = storesByNode.get(resources);
    if (batons === undefined) storesByNode.set(resources, (batons = new Batons(resources)));
    return batons;
  }

  /**
   * Consumes a baton and returns its stream, or a new stream for null. `staysOpen` means that the
   * stream may need storing afterwards. The call is charged for the stream until `issue`.
   */
  take(call: Call<unknown>, baton: string | null, version: number, staysOpen: boolean): HttpStream {
    const { pools } = call.api.gate;
    if (baton !== null) {
      if (this.#entries.get(baton)?.owner === ownerOf(call)) {
        const open = this.#remove(baton);
        call.claim.force(pools.batons, 1);
        call.claim.force(pools.hranaState, open.stored.bytes());
        return open;
      }
      if (!baton.endsWith(PLAIN)) throw expired(baton, call.api.service.id);
    }
    if (staysOpen) call.claim.set(pools.batons, 1);
    const stream = new Stream(version);
    const [counters, rowid = '0', changes = '0'] = COUNTERS.exec(baton?.slice(-64) ?? '') ?? [];
    stream.state.hasCounters = counters !== undefined;
    stream.state.hasChangedRows = counters !== undefined;
    stream.state.lastInsertRowid = BigInt(rowid);
    stream.state.changes = Number(changes);
    return { stream, stored: new StoredSql(), cursor: null };
  }

  /**
   * Issues the baton for the next request. `isPlain` means that the stream's only state will be
   * stored SQL. `hasCursor` means that a cursor still has steps to run, which the next request must wait for.
   */
  issue(call: Call<unknown>, open: HttpStream, isPlain: boolean, hasCursor = false): string {
    const { api, caller } = call;
    const { batons, hranaState } = api.gate.pools;
    const { stream, stored } = open;
    call.claim.set(batons, 0);
    call.claim.set(hranaState, 0);
    if (isPlain && stored.chars === 0 && !hasCursor) return plainBaton(stream);
    const baton = `${api.service.id}.${crypto.randomUUID()}${isPlain ? plainBaton(stream) : ''}`;
    const expire = (): void => {
      if (open.cursor === null) void entry.drain();
      else entry.timer = setTimeout(expire, STREAM_IDLE_MS);
    };
    const entry: Entry = {
      open,
      owner: ownerOf(call),
      claim: new Claim(call.claim),
      unwatch: caller.onEnd(() => void entry.drain()),
      timer: setTimeout(expire, STREAM_IDLE_MS),
      get isBusy() {
        return !stream.isPlain;
      },
      drain: () => this.#remove(baton).stream.close(),
    };
    // A baton issued during shutdown must not keep the process alive.
    (entry.timer as { unref?(): void }).unref?.();
    this.#entries.set(baton, entry);
    this.#resources.add(entry);
    entry.claim.force(batons, 1);
    entry.claim.force(hranaState, stored.bytes());
    return baton;
  }

  #remove(baton: string): HttpStream {
    const entry = this.#entries.get(baton)!;
    clearTimeout(entry.timer);
    this.#entries.delete(baton);
    this.#resources.delete(entry);
    entry.claim.close();
    entry.unwatch();
    return entry.open;
  }
}

function ownerOf({ api, caller }: Call<unknown>): string {
  return `${api.service.databaseId ?? ''} ${caller.id}`;
}

function plainBaton({ state: { hasCounters, lastInsertRowid, changes } }: Stream): string {
  return hasCounters ? `~${lastInsertRowid}~${changes}${PLAIN}` : PLAIN;
}

function expired(baton: string, ownId: number): QuorliteError {
  const node = Number(/^(\d{1,9})\./.exec(baton)?.[1] ?? ownId);
  if (node === ownId) {
    const message =
      'the stream has expired, or its baton was already used; the request was not executed';
    return hranaError('STREAM_EXPIRED', message, 'retry on a new stream');
  }
  return hranaError(
    'STREAM_EXPIRED',
    `the stream is open at node ${node}, not at node ${ownId}; the request was not executed`,
    "a transaction's requests must reach one node: use quorlite proxy, sticky sessions or a ws: URL",
  );
}
