/**
 * Makes cache reads count for LRU eviction. A node collects the keys that it served and proposes them as one `cache.touch` operation,
 * so all replicas evict the same entries and no read waits. Touches are best effort: those that fail or exceed the limits are dropped,
 * and the next read of the key tries again.
 */

import type { TimerHandle } from '../../platform/contract.ts';
import type { Capacity, Store } from '../../state-machine/modules/cache/store/store.ts';
import { type DatabaseId, MAIN_ID } from '../../wire/databases.ts';
import type { ModuleOperation } from '../../wire/module-operation.ts';
import { MAX_TOUCHED_KEYS } from '../../wire/modules/cache.ts';
import { writeOperation } from '../../wire/operation.ts';
import type { QueryRequest, WriteRequest } from '../contract.ts';
import type { Node } from '../node.ts';

/** How long keys are collected, in milliseconds, unless a write through this node sends them earlier. */
const DELAY_MS = 20;
/** A batch is closed at this total length of names and keys, so that it fits the smallest `entryBytes`. */
const MAX_TEXT_LENGTH = 16_384;
/** A batch is closed at this total size of entries, because applying a touch copies the entry. */
const MAX_COPIED_BYTES = 4 * 1024 * 1024;

/** The durable or the volatile caches of a node. */
export interface TouchedCaches {
  readonly operation: ModuleOperation;
  store(database: DatabaseId): Store | undefined;
  /** Whether all databases share the store and its capacity. */
  readonly isShared?: boolean;
  /** Proposes a write. It may throw instead of calling `done`. */
  write(request: WriteRequest, done: () => void): void;
}

/** The touches of one database. It exists only while some are pending or in flight. */
interface Touches {
  readonly pending: Map<string, readonly [cache: string, key: string]>;
  timer: TimerHandle | null;
  isInFlight: boolean;
}

/** Batches the touches for one kind of cache, with at most one batch in flight per database. */
export class CacheTouches {
  readonly #node: Node;
  readonly #caches: TouchedCaches;
  readonly #byDatabase = new Map<DatabaseId, Touches>();
  #isClosed = false;

  constructor(node: Node, caches: TouchedCaches) {
    this.#node = node;
    this.#caches = caches;
  }

  /** Records a successful `cache.get`, whose arguments are a cache and its keys. */
  noteGet(params: QueryRequest['params'], database?: DatabaseId): void {
    const args = params as readonly string[];
    for (let i = 1; i < args.length; i++) this.noteRead(args[0]!, args[i]!, database);
  }

  /** Records that a key was read. */
  noteRead(cache: string, key: string, database: DatabaseId = MAIN_ID): void {
    if (this.#isClosed || this.#bytesToTouch(database, cache, key) === 0) return;
    const touches: Touches = this.#byDatabase.get(database) ?? {
      pending: new Map(),
      timer: null,
      isInFlight: false,
    };
    if (touches.pending.size >= MAX_TOUCHED_KEYS) return;
    this.#byDatabase.set(database, touches);
    touches.pending.set(`${cache.length} ${cache}${key}`, [cache, key]);
    this.#schedule(database, touches);
  }

  /** Proposes the pending touches now. Called before a write, so that the write does not evict what was just read. */
  flush(database: DatabaseId = MAIN_ID): void {
    const touches = this.#byDatabase.get(database);
    if (touches === undefined || touches.pending.size === 0 || touches.isInFlight) return;
    const params = this.#takeBatch(database, touches);
    if (params.length === 0) return;
    const { code } = this.#caches.operation;
    const request: WriteRequest = {
      operation: (out) => writeOperation(out, { op: 'call', code, params }),
      code,
      database,
      timeoutMs: this.#node.options.limits.requestTimeoutMs,
    };
    const done = (): void => {
      touches.isInFlight = false;
      this.#schedule(database, touches);
    };
    touches.isInFlight = true;
    try {
      this.#caches.write(request, done);
    } catch {
      done();
    }
  }

  /** Drops the pending touches and accepts no more. */
  close(): void {
    this.#isClosed = true;
    for (const { pending, timer } of this.#byDatabase.values()) {
      pending.clear();
      if (timer !== null) this.#node.options.platform.timers.cancel(timer);
    }
  }

  #schedule(database: DatabaseId, touches: Touches): void {
    if (touches.timer !== null || touches.isInFlight) return;
    if (touches.pending.size === 0) {
      this.#byDatabase.delete(database);
      return;
    }
    touches.timer = this.#node.options.platform.timers.after(DELAY_MS, () => {
      touches.timer = null;
      this.flush(database);
      this.#schedule(database, touches);
    });
  }

  /** Skips entries that were touched, rewritten or removed since they were read. */
  #takeBatch(database: DatabaseId, { pending }: Touches): string[] {
    const params: string[] = [];
    let length = 0;
    let copied = 0;
    for (const [id, [cache, key]] of pending) {
      if (length >= MAX_TEXT_LENGTH || copied >= MAX_COPIED_BYTES) break;
      pending.delete(id);
      const bytes = this.#bytesToTouch(database, cache, key);
      if (bytes === 0) continue;
      params.push(cache, key);
      length += cache.length + key.length;
      copied += bytes;
    }
    return params;
  }

  #bytesToTouch(database: DatabaseId, cache: string, key: string): number {
    const { stateMachine, stopped } = this.#node.replica;
    if (stopped) return 0;
    const own = database ? stateMachine.databases.get(database) : stateMachine.main;
    if (own === undefined) return 0;
    const room = (this.#caches.isShared
      ? stateMachine.main
      : own
    ).settings() as unknown as Capacity;
    return this.#caches.store(database)?.bytesToTouch(cache, key, room) ?? 0;
  }
}
