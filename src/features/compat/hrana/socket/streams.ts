/**
 * The streams and cursors of one Hrana WebSocket. Requests on one stream run in order, and streams
 * run concurrently.
 */

import type { JsonText } from '../../../../api/json/streaming.ts';
import { QuorliteError } from '../../../../util/error.ts';
import type { Steps } from '../../../../wire/long-result.ts';
import { Cursor } from '../cursor.ts';
import { hranaError } from '../errors.ts';
import type { Executor } from '../executor.ts';
import {
  type Fields,
  idIn,
  readBatch,
  readRequest,
  type StoreRequest,
  textIn,
} from '../requests.ts';
import { done, respond } from '../respond.ts';
import { StoredSql } from '../stored-sql.ts';
import { Stream } from '../stream.ts';

/** Estimated memory of an open stream. */
const STREAM_BYTES = 512;

export interface StreamQueue {
  readonly stream: Stream;
  last: Promise<void> | null;
  cursorId: number | null;
}

/** A parsed request. Without a queue it can run immediately. */
export interface Task {
  readonly queue: StreamQueue | null;
  run(): JsonText | Promise<JsonText>;
  /** The request's claim lasts until its cursor is closed. */
  readonly keepsClaim?: boolean;
}

interface OpenCursor {
  readonly queue: StreamQueue;
  readonly cursor: Cursor;
  close(): void;
}

export class Streams {
  readonly #version: number;
  readonly #queues = new Map<number, StreamQueue>();
  /** Includes streams whose id was released but whose requests still run. */
  readonly #open = new Set<Stream>();
  readonly #cursors = new Map<number, OpenCursor>();
  readonly #stored = new StoredSql();
  readonly #hold: (bytes: number) => void;

  /** `hold` charges the memory of the streams and their stored SQL, and throws if it does not fit. */
  constructor(version: number, hold: (bytes: number) => void) {
    this.#version = version;
    this.#hold = hold;
  }

  /** Whether any stream has state or a cursor. */
  get areInUse(): boolean {
    return this.#cursors.size > 0 || [...this.#open].some((stream) => !stream.isPlain);
  }

  /**
   * Parses a request. Ids are reserved and released immediately, because clients use them without
   * waiting for the response.
   */
  *read(executor: Executor, fields: Fields): Steps<Task> {
    const type = textIn(fields, 'type');
    const after = (queue: StreamQueue | null, effect?: () => void): Task => ({
      queue,
      run() {
        effect?.();
        return done({ type });
      },
    });
    switch (type) {
      case 'open_stream':
        this.#openStream(idIn(fields, 'stream_id'), executor.call.api.limits.maxClientRequests);
        return after(null);
      case 'close_stream': {
        const queue = this.#queues.get(idIn(fields, 'stream_id'));
        if (queue === undefined) return after(null);
        const cursor = this.#dropCursor(queue);
        this.#queues.delete(idIn(fields, 'stream_id'));
        return after(queue, () => {
          cursor?.close();
          queue.stream.close();
          this.#open.delete(queue.stream);
          this.#hold(this.#bytes());
        });
      }
      case 'open_cursor':
        return { ...after(yield* this.#openCursor(executor, fields)), keepsClaim: true };
      case 'fetch_cursor':
        return this.#fetch(idIn(fields, 'cursor_id'), idIn(fields, 'max_count'));
      case 'close_cursor': {
        const queue = this.#cursors.get(idIn(fields, 'cursor_id'))?.queue ?? null;
        const cursor = queue && this.#dropCursor(queue);
        return after(queue, () => cursor?.close());
      }
    }
    const request = yield* readRequest(fields);
    if ('id' in request) {
      this.#hold(this.#bytes(request));
      try {
        this.#stored.change(request);
      } finally {
        this.#hold(this.#bytes());
      }
      return after(null);
    }
    const queue = this.#idleQueue(fields);
    const resolved = this.#stored.resolve(request);
    const { failures } = queue.stream;
    return { queue, run: () => respond(executor, queue.stream, resolved, failures) };
  }

  /** Rolls back open transactions. Queued requests will fail. */
  close(): void {
    for (const cursor of this.#cursors.values()) cursor.close();
    for (const stream of this.#open) stream.close();
    this.#cursors.clear();
  }

  #bytes(request?: StoreRequest): number {
    return this.#open.size * STREAM_BYTES + this.#stored.bytes(request);
  }

  #openStream(id: number, max: number): void {
    if (this.#queues.has(id)) throw hranaError('STREAM_ID_IN_USE', `stream_id ${id} is in use`);
    if (this.#open.size >= max) {
      throw new QuorliteError('OVERLOADED', `${max} streams are open on this connection`, {
        hint: 'close unused streams, or raise limits.maxClientRequests on the node',
      });
    }
    this.#hold(this.#bytes() + STREAM_BYTES);
    const stream = new Stream(this.#version);
    this.#open.add(stream);
    this.#queues.set(id, { stream, last: null, cursorId: null });
  }

  *#openCursor(executor: Executor, fields: Fields): Steps<StreamQueue> {
    const id = idIn(fields, 'cursor_id');
    if (this.#cursors.has(id)) throw hranaError('CURSOR_ID_IN_USE', `cursor_id ${id} is in use`);
    const queue = this.#idleQueue(fields);
    const steps = this.#stored.steps(yield* readBatch(fields));
    // The connection may have closed while the steps were read.
    queue.stream.requireOpen();
    const cursor = new Cursor(executor, queue.stream, steps);
    function close(): void {
      cursor.close();
      executor.call.claim.close();
    }
    this.#cursors.set(id, { queue, cursor, close });
    queue.cursorId = id;
    return queue;
  }

  #fetch(id: number, count: number): Task {
    const found = this.#cursors.get(id);
    if (found === undefined) throw hranaError('CURSOR_NOT_OPEN', `cursor ${id} is not open`);
    const { queue, cursor } = found;
    async function run(): Promise<string> {
      const entries = await cursor.take(count);
      return `{"type":"fetch_cursor","entries":[${entries}],"done":${cursor.isDone}}`;
    }
    return { queue, run };
  }

  #dropCursor(queue: StreamQueue): OpenCursor | undefined {
    if (queue.cursorId === null) return undefined;
    const cursor = this.#cursors.get(queue.cursorId);
    this.#cursors.delete(queue.cursorId);
    queue.cursorId = null;
    return cursor;
  }

  #idleQueue(fields: Fields): StreamQueue {
    const id = idIn(fields, 'stream_id');
    const queue = this.#queues.get(id);
    if (queue === undefined) throw hranaError('STREAM_NOT_OPEN', `stream ${id} is not open`);
    if (queue.cursorId === null) return queue;
    throw hranaError('CURSOR_OPEN', `stream ${id} has an open cursor`, 'close the cursor first');
  }
}
