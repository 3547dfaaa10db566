/**
 * How the API serves Server-Sent Events: their headers and lines, how long a quiet stream waits, when a listener comes back. Events are
 * read when the connection has taken those before, so that whoever is slow holds up nobody, and no memory.
 */
import { QuorliteError } from '../wire/error.ts';
import { sayWhoServed } from './answer.ts';
import type { Call } from './context.ts';

/** Media type of the answer. */
export const EVENT_STREAM = 'text/event-stream';
/** After so long without an event the listener is sent a line all the same, which shows that the connection lives. */
export const QUIET_MS = 15_000;
/** When an `EventSource` that lost its connection comes back, milliseconds. */
const RETRY_MS = 1000;

/** One event. Without `data` a listener sees nothing of it, but remembers its `id`. */
export interface ServerEvent {
  /** Its type, `message` if absent. One line. */
  readonly event?: string;
  /** What a listener that comes back names as `Last-Event-ID`. One line. */
  readonly id?: string;
  /** Any text. */
  readonly data?: string;
}

/** Reads the next events, within `QUIET_MS` or so; null ends the stream. The request of `call` is aborted when the listener leaves. */
export type NextEvents<B> = (
  call: Call<B>,
  isFirst: boolean,
) => Promise<readonly ServerEvent[] | null>;

/** Answers a call with a stream of events. Throws what the first `next` throws; a later failure ends the stream. */
export async function serveEvents<B>(call: Call<B>, next: NextEvents<B>): Promise<Response> {
  const left = new AbortController();
  const leave = (): void => left.abort();
  const listening = { ...call, request: new Request(call.request.url, { signal: left.signal }) };
  let first: string | null = `retry: ${RETRY_MS}\n${textOf((await next(listening, true)) ?? [])}`;
  const headers = new Headers({
    'content-type': EVENT_STREAM,
    'cache-control': 'no-store',
    'x-content-type-options': 'nosniff',
    // Proxies pass it on as it comes.
    'x-accel-buffering': 'no',
  });
  sayWhoServed(call.api, headers);
  if (call.request.method === 'HEAD') {
    leave();
    return new Response(null, { headers });
  }
  const encoder = new TextEncoder();
  async function pull(controller: ReadableStreamDefaultController<Uint8Array>): Promise<void> {
    // After a failure the listener comes back, here or at another node, and goes on behind its last event.
    const events = first === null ? await next(listening, false).catch(() => null) : [];
    if (left.signal.aborted) return;
    if (events === null) {
      leave();
      controller.close();
    } else controller.enqueue(encoder.encode(first ?? textOf(events)));
    first = null;
  }
  const body = new ReadableStream<Uint8Array>({ pull, cancel: leave }, { highWaterMark: 0 });
  return new Response(body, { headers });
}

/** Where a listener was that comes back by itself; such a one cannot read an error. */
export function lastEventId(call: Call<unknown>): string | null {
  return call.request.headers.get('last-event-id') || null;
}

/** The event `gap` for `INDEX_GONE`: the listener goes on at 0, with what is kept. Throws every other error. */
export function gapOf(error: unknown): ServerEvent {
  if (!(error instanceof QuorliteError) || error.code !== 'INDEX_GONE') throw error;
  const { code, message: detail } = error;
  return { event: 'gap', id: '0', data: JSON.stringify({ code, detail }) };
}

function textOf(events: readonly ServerEvent[]): string {
  let text = '';
  for (const { event, id, data } of events) {
    if (event !== undefined) text += `event: ${event}\n`;
    if (id !== undefined) text += `id: ${id}\n`;
    if (data !== undefined) text += `data: ${data.replaceAll(/\r\n?|\n/g, '\ndata: ')}\n`;
    text += '\n';
  }
  return text || ':\n\n';
}
