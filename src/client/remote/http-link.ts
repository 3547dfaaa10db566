/**
 * The client protocol over plain HTTP requests, for where no WebSocket gets through; how many run at a time before
 * frames are gathered. Each request carries frames to `POST /v1/stream` and brings their answers back. The frames are
 * those of the WebSocket, so that sessions, and with them writes that happen once, outlive a change from one to the
 * other. The token goes along with every request.
 */
import type { Timers } from '../../platform/contract.ts';
import { STREAM_MEDIA_TYPE } from '../../wire/stream.ts';
import * as StreamFrame from '../../wire/stream-frames.ts';
import {
  concatBytes,
  type FrameBounds,
  FrameSplitter,
  framesOf,
  readUint,
} from './frame-splitter.ts';
import type { ClientLink, ClientLinkEvents, NodeProblem } from './runtime.ts';
import { explainAnswer, whoAnswers } from './who-answers.ts';

/** What such a link is made with. */
export interface HttpLinkOptions {
  readonly fetch: typeof fetch;
  readonly timers: Timers;
  readonly token: string | undefined;
}

/** Requests under way beyond which what comes is gathered. Browsers have six connections to an HTTP/1.1 server. */
const BUSY = 4;
/** How long it is gathered then, milliseconds: a slow answer must not hold up others for long. */
const GATHER_MS = 20;
/** Bytes after which a request takes no more frames. */
const POST_BYTES = 256 * 1024;
/** Bytes of a stream that are read before its reader has taken any. */
const FIRST_CREDIT_BYTES = 64 * 1024;

/** A frame on its way out. */
interface Outgoing {
  readonly request: number;
  readonly bytes: Uint8Array;
}

/** One HTTP request under way. */
interface Post {
  readonly life: AbortController;
  /** Requests of the protocol that it has not answered yet. */
  readonly waiting: Set<number>;
  /** Bytes of a stream that may still be read; infinite for all else. */
  credit: number;
  /** Reading goes on. */
  granted: () => void;
}

/** Opens a link to a WebSocket URL of the protocol, over HTTP. Nothing is sent before the first message. */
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
  #gathered: Outgoing[] = [];
  #gathering = false;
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
      else this.#gathered.push(frame);
    }
    if (this.#gathered.length > 0) this.#postSoon();
  }

  #postSoon(): void {
    if (this.#gathering) return;
    if (this.#posts.size < BUSY) {
      this.#postGathered();
      return;
    }
    this.#gathering = true;
    this.#options.timers.after(GATHER_MS, () => {
      this.#gathering = false;
      this.#postGathered();
    });
  }

  #postGathered(): void {
    const frames = this.#gathered;
    this.#gathered = [];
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
    const post: Post = { life: new AbortController(), waiting: new Set(), credit, granted() {} };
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
      (error) => this.#ended(post, describe(error)),
    );
  }

  async #exchange(post: Post, body: Uint8Array): Promise<void> {
    const { fetch, token } = this.#options;
    const headers: Record<string, string> = { 'content-type': STREAM_MEDIA_TYPE };
    if (token !== undefined) headers['authorization'] = `Bearer ${token}`;
    const { signal } = post.life;
    this.bufferedBytes += body.length;
    let response: Response;
    try {
      response = await fetch(this.#url, {
        method: 'POST',
        headers,
        body: body as Uint8Array<ArrayBuffer>,
        signal,
      });
    } catch (error) {
      // A page is not told why: its origin may be refused.
      const isPage = 'origin' in globalThis;
      const problem = signal.aborted || !isPage ? null : await whoAnswers(this.#url, fetch);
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
      this.#refuse(await explainAnswer(response, this.#url));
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
      // Only whole frames count: nobody takes a part of one, and what nobody takes brings no credit.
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

  /** The node is told by the end of the request, when nothing else is awaited there. */
  #cancel(request: number): void {
    this.#gathered = this.#gathered.filter((frame) => frame.request !== request);
    const post = this.#byRequest.get(request);
    if (post === undefined) return;
    this.#forget(post, request);
    if (post.waiting.size === 0) this.#abort(post);
  }

  #abort(post: Post): void {
    this.#posts.delete(post);
    post.life.abort();
    post.granted();
  }

  /** Only when everything was answered it is as it should be. */
  #ended(post: Post, reason: string): void {
    if (!this.#posts.delete(post) || this.#closed) return;
    if (post.waiting.size > 0 || reason !== 'the response was truncated') {
      this.close();
      this.#events.closed(reason);
    } else if (this.#gathered.length > 0 && this.#posts.size < BUSY) {
      this.#postGathered();
    }
  }

  close(): void {
    this.#closed = true;
    for (const post of this.#posts) this.#abort(post);
  }
}

/** Whether answers come as their reader takes them. */
function isStream(message: Uint8Array, { type, body }: FrameBounds): boolean {
  // Read ahead of the rest of a query: its flags; of a call: the length and the text of its method.
  if (type === StreamFrame.query) return (message[body]! & 1) !== 0;
  if (type === StreamFrame.call) return startsWith(message, body, EXPORT);
  return type !== StreamFrame.write;
}

const EXPORT = '\x06export';

function startsWith(bytes: Uint8Array, at: number, text: string): boolean {
  for (let i = 0; i < text.length; i++) if (bytes[at + i] !== text.charCodeAt(i)) return false;
  return true;
}

/** Whether nothing more answers the request. */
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

/** What `fetch` throws says little; what is behind it says more. */
function describe(error: unknown): string {
  const { message, cause } = error as { message?: unknown; cause?: { message?: unknown } };
  return String(cause?.message || message || error);
}
