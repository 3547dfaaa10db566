/**
 * The client protocol over HTTP requests, for networks that block WebSockets. Each request carries
 * the token and frames to `POST /v1/stream`, and returns their responses. The frames are those of
 * the WebSocket, so sessions and exactly-once writes survive a switch between the two.
 */

import type { Timers } from '../../platform/contract.ts';
import {
  concatBytes,
  type FrameBounds,
  FrameSplitter,
  framesOf,
  readUint,
} from '../../wire/frame-splitter.ts';
import { STREAM_MEDIA_TYPE } from '../../wire/stream.ts';
import * as StreamFrame from '../../wire/stream-frames.ts';
import { bearerHeader } from '../../wire/token-format.ts';
import { callFetch, LocalError } from '../local-error.ts';
import { diagnoseUrl, explainResponse } from './diagnose-url.ts';
import type { ClientLink, ClientLinkEvents, NodeProblem } from './runtime.ts';

export interface HttpLinkOptions {
  readonly fetch: typeof fetch;
  readonly timers: Timers;
  readonly token: string | undefined;
}

/**
 * With this many requests in flight, further frames are batched. Browsers open six connections to
 * an HTTP/1.1 server.
 */
const MAX_UNBATCHED_POSTS = 4;
/** Maximum batching delay, so that a slow response does not hold up other calls for long. */
const BATCH_DELAY_MS = 20;
/** Size at which a batch is split. */
const POST_BYTES = 256 * 1024;
/** Bytes of a stream that are read before its consumer has taken any. */
const FIRST_CREDIT_BYTES = 64 * 1024;

interface Outgoing {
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
  isHeld?: true;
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
  bufferedBytes = 0;
  readonly #url: string;
  readonly #options: HttpLinkOptions;
  readonly #events: ClientLinkEvents;
  readonly #posts: Set<Post> = new Set();
  readonly #byRequest: Map<number, Post> = new Map();
  #batch: Outgoing[] = [];
  #isBatching = false;
  #closed = false;

  constructor(url: string, options: HttpLinkOptions, events: ClientLinkEvents) {
    this.#url = url;
    this.#options = options;
    this.#events = events;
  }

  opened(): void {
    if (!this.#closed) this.#events.opened();
  }

  send(message: Uint8Array): void {
    for (const bounds of framesOf(message)) {
      const { type, request, from, body, end } = bounds;
      const frame = { request, bytes: message.subarray(from, end) };
      if (type === StreamFrame.credit) this.#grant(request, readUint(message, body).value);
      else if (type === StreamFrame.cancel) this.#cancel(request);
      else if (request === 0) this.#post([frame]);
      else if (isStream(message, bounds)) this.#post([frame], FIRST_CREDIT_BYTES);
      else this.#batch.push(frame);
    }
    if (this.#batch.length > 0) this.#postSoon();
  }

  #postSoon(): void {
    if (this.#isBatching) return;
    if (this.#posts.size < MAX_UNBATCHED_POSTS) {
      this.#postBatch();
      return;
    }
    this.#isBatching = true;
    this.#options.timers.after(BATCH_DELAY_MS, () => {
      this.#isBatching = false;
      this.#postBatch();
    });
  }

  #postBatch(): void {
    const frames = this.#batch;
    this.#batch = [];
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
    let length = 0;
    for (const { request, bytes } of frames) {
      length += bytes.length;
      if (request === 0) continue;
      post.waiting.add(request);
      this.#byRequest.set(request, post);
    }
    this.#posts.add(post);
    const pieces = frames.map(({ bytes }) => bytes);
    this.#exchange(post, concatBytes(pieces, length)).then(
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
    const { fetch, token } = this.#options;
    const headers: Record<string, string> = { 'content-type': STREAM_MEDIA_TYPE };
    try {
      if (token !== undefined) headers['authorization'] = bearerHeader(token);
    } catch (error) {
      this.#failed(post, error, true);
      return;
    }
    const { signal } = post.controller;
    this.bufferedBytes += body.length;
    let response: Response;
    try {
      const init = { method: 'POST', headers, body: body as Uint8Array<ArrayBuffer>, signal };
      response = await callFetch(fetch, this.#url, init, 'not-applied');
    } catch (error) {
      if (error instanceof LocalError) throw error;
      // Browsers hide the cause, which may be a rejected origin.
      const isPage = 'origin' in globalThis;
      const problem = signal.aborted || !isPage ? null : await diagnoseUrl(this.#url, fetch);
      if (problem === null) throw error;
      this.#refuse(problem);
      return;
    } finally {
      this.bufferedBytes -= body.length;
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

  #received(post: Post, message: Uint8Array): void {
    for (const frame of framesOf(message)) {
      if (isLast(message, frame)) this.#forget(post, frame.request);
      if (frame.type === StreamFrame.waiting) post.isHeld = true;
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
    else if (post.isHeld) queueMicrotask(() => this.#ended(post, 'a call was cancelled'));
  }

  #abort(post: Post): void {
    this.#posts.delete(post);
    post.controller.abort();
    post.granted();
  }

  /** The end of a response is an error unless all of its calls have completed. */
  #ended(post: Post, reason: string): void {
    if (!this.#posts.delete(post) || this.#closed) return;
    if (post.waiting.size > 0 || reason !== 'the response was truncated') {
      post.controller.abort();
      this.close();
      this.#events.closed(reason);
    } else if (this.#batch.length > 0 && this.#posts.size < MAX_UNBATCHED_POSTS) {
      this.#postBatch();
    }
  }

  close(): void {
    this.#closed = true;
    for (const post of this.#posts) this.#abort(post);
  }
}

function isStream(message: Uint8Array, { type, body }: FrameBounds): boolean {
  // A query starts with its flags, and a call with the length and name of its method.
  if (type === StreamFrame.query) return (message[body]! & 1) !== 0;
  if (type === StreamFrame.call) return startsWith(message, body, EXPORT);
  return type !== StreamFrame.write;
}

const EXPORT = '\x06export';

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
