/**
 * The client protocol over HTTP requests, for networks that block WebSockets. Each request carries
 * the token and frames to `POST /v1/stream`, and returns their responses. The frames are those of
 * the WebSocket, so sessions and exactly-once writes survive a switch between the two.
 *
 * `fetch` does not report the progress of an upload. A large request therefore starts with a ping,
 * whose pong marks its arrival. Until then, any response of the node counts as progress.
 */

import { lengthOf, URGENT_LANE } from '../../flow/messages.ts';
import { laneOf } from '../../flow/stream-flow.ts';
import type { TimerHandle, Timers } from '../../platform/contract.ts';
import { QuorliteError } from '../../util/error.ts';
import { SLOWEST_BYTES_PER_MS, UPLOAD_BYTES } from '../../util/slow-transfer.ts';
import { bearerHeader } from '../../wire/access/token-format.ts';
import {
  concatBytes,
  type FrameBounds,
  FrameSplitter,
  framesOf,
  readUint,
} from '../../wire/stream/frame-splitter.ts';
import * as StreamFrame from '../../wire/stream/frames.ts';
import { FLAG_CALL } from '../../wire/stream/requests.ts';
import { STREAM_MEDIA_TYPE } from '../../wire/stream/stream.ts';
import { zoneParameter } from '../../wire/time-zone-parameter.ts';
import { callFetch, LocalError } from '../local-error.ts';
import { diagnoseUrl, explainResponse } from './diagnose-url.ts';
import { LOCAL_RTT_MS } from './limits.ts';
import type { ClientLink, ClientLinkEvents, NodeProblem } from './runtime.ts';

export interface HttpLinkOptions {
  readonly fetch: typeof fetch;
  readonly timers: Timers;
  readonly token: string | undefined;
  readonly timeZone?: string | undefined;
}

/**
 * With this many requests in flight, further frames are batched. Browsers open six connections to
 * an HTTP/1.1 server.
 */
const MAX_UNBATCHED_POSTS = 4;
/** Further uploads wait, which leaves connections for small calls and pings. */
const MAX_UPLOADS = 3;
/** The time that an upload may take in addition to its bytes at the slowest rate. */
const UPLOAD_EXTRA_MS = 30_000;
/** Maximum batching delay, so that a slow response does not hold up other calls for long. */
const BATCH_DELAY_MS = 20;
/** Size at which a batch is split. */
const POST_BYTES = 256 * 1024;
/** Bytes of a stream that are read before its consumer has taken any. */
const FIRST_CREDIT_BYTES = 64 * 1024;

const PING = Uint8Array.of(StreamFrame.ping, 0, 0, 0, 0, 0);

interface Outgoing {
  /** It may overtake other frames. */
  readonly isUrgent: boolean;
  /** An SQL read, whose result may be large. */
  readonly isQuery: boolean;
  readonly request: number;
  readonly bytes: Uint8Array;
}

interface Post {
  readonly controller: AbortController;
  /** Ids of the protocol requests that still await their last frame. */
  readonly waiting: Set<number>;
  /** Bytes of a stream that may still be read; infinite for other requests. */
  credit: number;
  /** Resumes reading. */
  granted: () => void;
  /** The node has reported a long write. */
  hasLongWrite?: true;
}

/** Opens an HTTP link to the protocol's WebSocket URL. Nothing is sent before the first message. */
export function dialHttp(
  url: string,
  options: HttpLinkOptions,
  events: ClientLinkEvents,
): ClientLink {
  const link = new HttpLink(url.replace(/^ws/, 'http'), options, events);
  queueMicrotask(() => link.opened());
  return link;
}

class HttpLink implements ClientLink {
  readonly carriesToken = true;
  /** Uploads do not count, because small calls overtake them. `limits.callBytes` bounds them. */
  readonly bufferedBytes = 0;
  readonly #url: string;
  readonly #options: HttpLinkOptions;
  readonly #events: ClientLinkEvents;
  readonly #posts: Set<Post> = new Set();
  readonly #byRequest: Map<number, Post> = new Map();
  /** Running uploads, with the timer that ends a stalled one. */
  readonly #uploads: Map<Post, TimerHandle> = new Map();
  readonly #queuedUploads: Map<Post, readonly Uint8Array[]> = new Map();
  #batch: Outgoing[] = [];
  #batchTimer: TimerHandle | null = null;
  #closed = false;

  constructor(url: string, options: HttpLinkOptions, events: ClientLinkEvents) {
    this.#url = url;
    this.#options = options;
    this.#events = events;
  }

  get isUploading(): boolean {
    return this.#uploads.size > 0;
  }

  opened(): void {
    if (!this.#closed) this.#events.opened();
  }

  send(message: Uint8Array): void {
    for (const bounds of framesOf(message)) {
      const { type, request, from, body, end } = bounds;
      const isUrgent = laneOf(message, bounds) === URGENT_LANE;
      const isQuery = type === StreamFrame.query && (message[body]! & FLAG_CALL) === 0;
      const frame = { request, isUrgent, isQuery, bytes: message.subarray(from, end) };
      if (type === StreamFrame.credit) this.#grant(request, readUint(message, body).value);
      else if (type === StreamFrame.cancel) this.#cancel(request);
      else if (request === 0) this.#post([frame]);
      else if (isStream(message, bounds)) this.#post([frame], FIRST_CREDIT_BYTES);
      else this.#batch.push(frame);
    }
    if (this.#batch.length > 0) this.#postSoon();
  }

  #postSoon(): void {
    if (this.#batchTimer !== null) return;
    if (this.#posts.size < MAX_UNBATCHED_POSTS) {
      this.#postBatch();
      return;
    }
    this.#batchTimer = this.#options.timers.after(BATCH_DELAY_MS, () => {
      this.#batchTimer = null;
      this.#postBatch();
    });
  }

  #postBatch(): void {
    const frames = this.#batch;
    this.#batch = [];
    // The node sends small responses first, but does not wait long for a commit or a long poll.
    const isDistant = (this.#events.rttMs?.() ?? 0) > LOCAL_RTT_MS;
    this.#postByUrgency(frames.filter(({ isQuery }) => !(isDistant && isQuery)));
    if (isDistant) this.#postByUrgency(frames.filter(({ isQuery }) => isQuery));
  }

  #postByUrgency(frames: readonly Outgoing[]): void {
    if (lengthOf(frames.map(({ bytes }) => bytes)) <= UPLOAD_BYTES) {
      this.#postInParts(frames);
      return;
    }
    this.#postInParts(frames.filter(({ isUrgent }) => isUrgent));
    this.#postInParts(frames.filter(({ isUrgent }) => !isUrgent));
  }

  #postInParts(frames: readonly Outgoing[]): void {
    let first = 0;
    let bytes = 0;
    for (let i = 0; i < frames.length; i++) {
      const { length } = frames[i]!.bytes;
      if (i > first && bytes + length > POST_BYTES) {
        this.#post(frames.slice(first, i));
        first = i;
        bytes = 0;
      }
      bytes += length;
    }
    if (first < frames.length) this.#post(frames.slice(first));
  }

  #post(frames: readonly Outgoing[], credit: number = Infinity): void {
    if (this.#closed) return;
    const post: Post = {
      controller: new AbortController(),
      waiting: new Set(),
      credit,
      granted() {},
    };
    for (const { request } of frames) {
      if (request === 0) continue;
      post.waiting.add(request);
      this.#byRequest.set(request, post);
    }
    this.#posts.add(post);
    const pieces = frames.map(({ bytes }) => bytes);
    if (lengthOf(pieces) <= UPLOAD_BYTES) this.#start(post, pieces);
    else this.#queuedUploads.set(post, [PING, ...pieces]);
    this.#startUploads();
  }

  #startUploads(): void {
    for (const [post, pieces] of this.#queuedUploads) {
      if (this.#closed || this.#uploads.size >= MAX_UPLOADS) return;
      this.#queuedUploads.delete(post);
      const stalled = (): void => this.#ended(post, 'an upload stalled, or the link is too slow');
      const ms = UPLOAD_EXTRA_MS + lengthOf(pieces) / SLOWEST_BYTES_PER_MS;
      this.#uploads.set(post, this.#options.timers.after(ms, stalled));
      this.#start(post, pieces);
    }
  }

  #endUpload(post: Post): void {
    this.#queuedUploads.delete(post);
    const timer = this.#uploads.get(post);
    if (timer === undefined) return;
    this.#options.timers.cancel(timer);
    this.#uploads.delete(post);
    this.#startUploads();
  }

  #start(post: Post, pieces: readonly Uint8Array[]): void {
    this.#exchange(post, concatBytes(pieces, lengthOf(pieces))).then(
      () => this.#ended(post, 'the response was truncated'),
      (error) => this.#failed(post, error, error instanceof LocalError),
    );
  }

  #failed(post: Post, error: unknown, isLocal: boolean): void {
    if (!isLocal || this.#events.threw === undefined) {
      this.#ended(post, describe(error));
    } else if (!this.#closed) {
      this.close();
      this.#events.threw(error);
    }
  }

  async #exchange(post: Post, body: Uint8Array): Promise<void> {
    const { fetch, token, timeZone } = this.#options;
    const headers: Record<string, string> = { 'content-type': STREAM_MEDIA_TYPE };
    if (timeZone !== undefined) headers['accept'] = `*/*${zoneParameter(timeZone)}`;
    try {
      if (token !== undefined) headers['authorization'] = bearerHeader(token);
    } catch (error) {
      this.#failed(post, error, true);
      return;
    }
    const { signal } = post.controller;
    let response: Response;
    try {
      const init = { method: 'POST', headers, body: body as Uint8Array<ArrayBuffer>, signal };
      response = await callFetch(fetch, this.#url, init, 'not-applied');
    } catch (error) {
      if (error instanceof LocalError) throw error;
      if (error instanceof QuorliteError && error.code === 'CONFIG_INVALID') {
        this.#refuse({ code: error.code, detail: error.message, hint: error.hint });
        return;
      }
      // Browsers hide the cause, which may be a rejected origin.
      const isPage = 'origin' in globalThis;
      const problem = signal.aborted || !isPage ? null : await diagnoseUrl(this.#url, fetch);
      if (problem === null) throw error;
      this.#refuse(problem);
      return;
    }
    if (
      !response.ok ||
      response.headers.get('content-type') !== STREAM_MEDIA_TYPE ||
      !response.body
    ) {
      this.#refuse(await explainResponse(response, this.#url));
      return;
    }
    const splitter = new FrameSplitter();
    const reader = response.body.getReader();
    for (;;) {
      while (post.credit <= 0 && !signal.aborted) {
        await new Promise<void>((resolve) => {
          post.granted = resolve;
        });
      }
      const { done, value } = await reader.read();
      if (done) return;
      const message = splitter.push(value);
      const isTransfer = this.isUploading || message?.length !== value.length;
      if (isTransfer && !this.#closed) this.#events.receiving?.(value.length);
      if (message === null) continue;
      // Only whole frames count: the consumer cannot take part of one, so a part would never be
      // credited back.
      post.credit -= message.length;
      this.#received(post, message);
    }
  }

  #refuse(problem: NodeProblem): void {
    if (this.#closed) return;
    this.close();
    if (this.#events.refused) this.#events.refused(problem);
    else this.#events.closed(problem.detail);
  }

  #received(post: Post, frames: Uint8Array): void {
    const hasOwnPong = this.#uploads.has(post) && frames[0] === StreamFrame.pong;
    const message = hasOwnPong ? frames.subarray(PING.length) : frames;
    this.#endUpload(post);
    for (const frame of framesOf(message)) {
      if (isLast(message, frame)) this.#forget(post, frame.request);
      if (frame.type === StreamFrame.waiting) post.hasLongWrite = true;
    }
    if (!this.#closed) this.#events.message(message);
  }

  #forget(post: Post, request: number): void {
    if (post.waiting.delete(request)) this.#byRequest.delete(request);
  }

  #grant(request: number, bytes: number): void {
    const post = this.#byRequest.get(request);
    if (post === undefined) return;
    post.credit += bytes;
    post.granted();
  }

  /**
   * Aborts the HTTP request once none of its calls is pending. That is how the node learns of the
   * cancellation.
   */
  #cancel(request: number): void {
    this.#batch = this.#batch.filter((frame) => frame.request !== request);
    const post = this.#byRequest.get(request);
    if (post === undefined) return;
    this.#forget(post, request);
    if (post.waiting.size === 0) this.#abort(post);
    // The call may be the long write itself. Dropping the link cancels it, and the client resends the other calls.
    else if (post.hasLongWrite) queueMicrotask(() => this.#ended(post, 'a call was cancelled'));
  }

  #abort(post: Post): void {
    this.#posts.delete(post);
    this.#endUpload(post);
    post.controller.abort();
    post.granted();
  }

  /** The end of a response is an error unless all of its calls have completed. */
  #ended(post: Post, reason: string): void {
    if (!this.#posts.delete(post) || this.#closed) return;
    if (post.waiting.size > 0 || reason !== 'the response was truncated') {
      this.close();
      this.#abort(post);
      this.#events.closed(reason);
    } else if (this.#batch.length > 0 && this.#posts.size < MAX_UNBATCHED_POSTS) {
      this.#postBatch();
    }
  }

  close(): void {
    this.#closed = true;
    if (this.#batchTimer !== null) this.#options.timers.cancel(this.#batchTimer);
    for (const post of this.#posts) this.#abort(post);
  }
}

function isStream(message: Uint8Array, { type, body }: FrameBounds): boolean {
  // A query starts with its flags, and a call with the length and name of its method.
  if (type === StreamFrame.query) return (message[body]! & 1) !== 0;
  if (type === StreamFrame.call) return startsWith(message, body, EXPORT);
  return type !== StreamFrame.write;
}

const EXPORT = '\x0fresumableExport';

function startsWith(bytes: Uint8Array, at: number, text: string): boolean {
  for (let i = 0; i < text.length; i++) if (bytes[at + i] !== text.charCodeAt(i)) return false;
  return true;
}

function isLast(message: Uint8Array, { type, body, end }: FrameBounds): boolean {
  switch (type) {
    case StreamFrame.outcome:
    case StreamFrame.result:
    case StreamFrame.reply:
    case StreamFrame.error:
      return true;
    case StreamFrame.rows:
      return message[body] === 1;
    case StreamFrame.chunk:
      return body === end;
    default:
      return false;
  }
}

/** The error of `fetch` is generic. Its cause has the details. */
function describe(error: unknown): string {
  const { message, cause } = error as { message?: unknown; cause?: { message?: unknown } };
  return String(cause?.message || message || error);
}
