/** An HTTP connection from the proxy to a node, on undici. */
import type { Socket } from 'node:net';
import { PassThrough, Readable } from 'node:stream';
import { json } from 'node:stream/consumers';
import type { Dispatcher } from 'undici';
import Client from 'undici/lib/dispatcher/client.js';

/** Names are in lower case. */
export type HeaderFields = { [name: string]: string | undefined };

export interface ResponseHead {
  readonly status: number;
  readonly headers: HeaderFields;
}

export interface NodeRequest {
  readonly method: string;
  readonly target: string;
  readonly headers: HeaderFields;
  readonly body?: Buffer;
  /** The remainder of the body. `content-length`, if present, includes it. */
  readonly rest?: Readable | undefined;
}

/** The body is a stream unless it arrived together with the head. */
export interface NodeResponse extends ResponseHead {
  readonly body: Buffer | Readable;
}

export interface ResponseEvents {
  /** The request is about to be written. Before this, no part of it can have reached the node. */
  sending?(): void;
  answered(answer: NodeResponse): void;
  /** The request no longer uses the connection. */
  ended(error: Error | null): void;
}

export async function jsonOf({ body }: NodeResponse): Promise<unknown> {
  return body instanceof Readable ? json(body) : JSON.parse(body.toString());
}

/** undici uses it only as the `Host` of a request that has none. */
const ORIGIN = 'http://unknown.invalid';
/** The proxy has its own deadlines, and a streamed response may be silent for long. */
const OPTIONS = { headersTimeout: 0, bodyTimeout: 0, maxHeaderSize: 64 * 1024 };

/** Carries one request at a time over one socket. undici gets no other, so it cannot repeat a request. */
export class NodeConnection {
  idleSince = 0;
  readonly #socket: Socket;
  readonly #client: Client;
  #reader: ResponseReader | undefined;

  constructor(socket: Socket) {
    this.#socket = socket.on('error', (error) => this.#reader?.end(error));
    this.#client = new Client(ORIGIN, {
      ...OPTIONS,
      // undici does not continue after a synchronous callback.
      connect: (_, done) =>
        queueMicrotask(() => (this.isOpen ? done(null, socket) : done(closed(), null))),
    });
  }

  get isOpen(): boolean {
    return !this.#socket.destroyed;
  }

  send(request: NodeRequest, events: ResponseEvents): void {
    const { method, target: path, headers } = request;
    this.#reader = new ResponseReader(events);
    // Without `servername`, undici would parse the client's Host header for one.
    const options = { method, path, headers, body: bodyOf(request), servername: '' };
    this.#client.dispatch(options, this.#reader);
  }

  destroy(error?: Error): void {
    this.#socket.destroy();
    this.#reader?.end(error ?? closed());
  }
}

function closed(): Error {
  return new Error('the connection was closed');
}

/** undici destroys the stream that it gets. That must not close the client's connection. */
function bodyOf({ body, rest }: NodeRequest): Buffer | Readable | null {
  if (rest === undefined) return body ?? null;
  const stream = new PassThrough();
  if (body !== undefined) stream.write(body);
  return rest.pipe(stream);
}

/** Turns undici's callbacks for one request into `ResponseEvents`. */
class ResponseReader implements Dispatcher.DispatchHandler {
  /** Null once the request has ended. */
  #events: ResponseEvents | null;
  #head!: ResponseHead;
  /** The parts of the body that arrived together with the head. */
  readonly #pieces: Buffer[] = [];
  #stream: Readable | null = null;

  constructor(events: ResponseEvents) {
    this.#events = events;
  }

  onRequestStart(controller: Dispatcher.DispatchController): void {
    if (this.#events === null) controller.abort(closed());
    else this.#events.sending?.();
  }

  onResponseStart(
    controller: Dispatcher.DispatchController,
    status: number,
    headers: { [name: string]: string | string[] | undefined },
  ): void {
    if (status < 200) return;
    for (const name in headers) {
      const value = headers[name];
      if (Array.isArray(value)) headers[name] = value.join(', ');
    }
    this.#head = { status, headers: headers as HeaderFields };
    // By then, undici has parsed all bytes that have arrived.
    queueMicrotask(() => this.#openStream(controller));
  }

  onResponseData(controller: Dispatcher.DispatchController, piece: Buffer): void {
    if (this.#stream === null) this.#pieces.push(piece);
    else if (!this.#stream.push(piece)) controller.pause();
  }

  onResponseEnd(): void {
    if (this.#stream === null) {
      const pieces = this.#pieces;
      const body = pieces.length === 1 ? pieces[0]! : Buffer.concat(pieces);
      this.#events?.answered({ ...this.#head, body });
    }
    this.end(null);
  }

  onResponseError(_: unknown, error: Error): void {
    this.end(error);
  }

  end(error: Error | null): void {
    const events = this.#events;
    if (events === null) return;
    this.#events = null;
    if (error === null) this.#stream?.push(null);
    else this.#stream?.destroy(error);
    events.ended(error);
  }

  #openStream(controller: Dispatcher.DispatchController): void {
    if (this.#events === null) return;
    const body = new Readable({ read: () => controller.resume() });
    for (const piece of this.#pieces.splice(0)) body.push(piece);
    // The consumer detects errors with `finished`, which also reports earlier ones.
    this.#stream = body.on('error', () => {});
    this.#events.answered({ ...this.#head, body });
  }
}
