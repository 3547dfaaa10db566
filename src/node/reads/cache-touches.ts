/**
 * Makes cache reads count for LRU eviction. A node collects the keys that it served and proposes them as one `cache.touch` operation,
 * so all replicas evict the same entries and no read waits. Touches are best effort: those that fail or exceed the limits are dropped,
 * and the next read of the key tries again.
 */

import type { TimerHandle } from '../../platform/contract.ts';
import type { Capacity, Store } from '../../state-machine/modules/cache/store/store.ts';
import type { ModuleOperation } from '../../wire/module-operation.ts';
import { MAX_TOUCHED_KEYS } from '../../wire/modules/cache.ts';
import { writeOperation } from '../../wire/operation.ts';
import type { QueryRequest, WriteRequest } from '../contract.ts';
import type { NodeInside } from '../inside.ts';

/** How long keys are collected, in milliseconds, unless a write through this node sends them earlier. */
const DELAY_MS = 20;
/** A batch is closed at this total length of names and keys, so that it fits the smallest `entryBytes`. */
const MAX_TEXT_LENGTH = 16_384;
/** A batch is closed at this total size of entries, because applying a touch copies the entry. */
const MAX_COPIED_BYTES = 4 * 1024 * 1024;

/** The durable or the volatile caches of a node. */
export interface TouchedCaches {
  readonly operation: ModuleOperation;
  store(): Store | undefined;
  /** Proposes a write. It may throw instead of calling `done`. */
  write(request: WriteRequest, done: () => void): void;
}

/** Batches the touches for one kind of cache, with at most one batch in flight. */
export class CacheTouches {
  readonly #node: NodeInside;
  readonly #caches: TouchedCaches;
  readonly #pending = new Map<string, readonly [cache: string, key: string]>();
  #timer: TimerHandle | null = null;
  #isInFlight = false;
  #isClosed = false;

  constructor(node: NodeInside, caches: TouchedCaches) {
    this.#node = node;
    this.#caches = caches;
  }

  /** Records a successful `cache.get`, whose arguments are a cache and its keys. */
  noteGet(params: QueryRequest['params']): void {
    const args = params as readonly string[];
    for (let i = 1; i < args.length; i++) this.noteRead(args[0]!, args[i]!);
  }

  /** Records that a key was read. */
  noteRead(cache: string, key: string): void {
    if (this.#isClosed || this.#pending.size >= MAX_TOUCHED_KEYS) return;
    if (this.#bytesToTouch(cache, key) === 0) return;
    this.#pending.set(`${cache.length} ${cache}${key}`, [cache, key]);
    this.#schedule();
  }

  /** Proposes the pending touches now. Called before a write, so that the write does not evict what was just read. */
  flush(): void {
    if (this.#pending.size === 0 || this.#isInFlight) return;
    const params = this.#takeBatch();
    if (params.length === 0) return;
    const { code } = this.#caches.operation;
    const request: WriteRequest = {
      operation: (out) => writeOperation(out, { op: 'call', code, params }),
      code,
      timeoutMs: this.#node.options.limits.requestTimeoutMs,
    };
    const done = (): void => {
      this.#isInFlight = false;
      this.#schedule();
    };
    this.#isInFlight = true;
    try {
      this.#caches.write(request, done);
    } catch {
      done();
    }
  }

  /** Drops the pending touches and accepts no more. */
  close(): void {
    this.#isClosed = true;
    this.#pending.clear();
    if (this.#timer !== null) this.#node.options.platform.timers.cancel(this.#timer);
  }

  #schedule(): void {
    if (this.#timer !== null || this.#isInFlight || this.#pending.size === 0) return;
    this.#timer = this.#node.options.platform.timers.after(DELAY_MS, () => {
      this.#timer = null;
      this.flush();
    });
  }

  /** Skips entries that were touched, rewritten or removed since they were read. */
  #takeBatch(): string[] {
    const params: string[] = [];
    let length = 0;
    let copied = 0;
    for (const [id, [cache, key]] of this.#pending) {
      if (length >= MAX_TEXT_LENGTH || copied >= MAX_COPIED_BYTES) break;
      this.#pending.delete(id);
      const bytes = this.#bytesToTouch(cache, key);
      if (bytes === 0) continue;
      params.push(cache, key);
      length += cache.length + key.length;
      copied += bytes;
    }
    return params;
  }

  #bytesToTouch(cache: string, key: string): number {
    const { stateMachine, stopped } = this.#node.replica;
    if (stopped || stateMachine.level < this.#caches.operation.since) return 0;
    const room = stateMachine.settings() as unknown as Capacity;
    return this.#caches.store()?.bytesToTouch(cache, key, room) ?? 0;
  }
}
