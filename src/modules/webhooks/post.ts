/** One request of a webhook: how it is signed (as Standard Webhooks are), how long its receiver has, and what counts as taken. */

import type { Platform } from '../../platform/contract.ts';
import { decodeBase64, encodeBase64 } from '../../wire/base64.ts';
import type { Webhook } from './state.ts';

/** A receiver answers within so many milliseconds. */
const ANSWER_MS = 10_000;
/** How a secret begins that is bytes in base64. */
const ENCODED = 'whsec_';

const encoder = new TextEncoder();

/** What is sent. The same `id` stands for the same events. */
export interface Message {
  readonly id: string;
  readonly body: string;
}

/** How a request is made. */
export type Post = typeof post;

/** Null when the receiver has taken it, else what went wrong: in words of our own, since a runtime's may hold the URL. */
export async function post(
  { url, secret }: Pick<Webhook, 'url' | 'secret'>,
  { id, body }: Message,
  { clock, timers }: Pick<Platform, 'clock' | 'timers'>,
  stopped: AbortSignal,
): Promise<string | null> {
  const request = new AbortController();
  const end = (): void => request.abort();
  const timer = timers.after(ANSWER_MS, end);
  stopped.addEventListener('abort', end);
  try {
    const seconds = String(Math.floor(clock.wallMs() / 1000));
    const headers = {
      'content-type': 'application/json',
      'webhook-id': id,
      'webhook-timestamp': seconds,
      'webhook-signature': `v1,${await sign(secret, `${id}.${seconds}.${body}`)}`,
    };
    const { signal } = request;
    // Rows go to the address that an admin named, and to no other.
    const response = await fetch(url, {
      method: 'POST',
      headers,
      body,
      redirect: 'manual',
      signal,
    });
    response.body?.cancel().catch(() => {});
    return response.ok ? null : `status ${response.status}`;
  } catch (error) {
    if (request.signal.aborted) return `no response within ${ANSWER_MS} ms`;
    const { code } = ((error as Error).cause ?? error) as { code?: unknown };
    return typeof code === 'string' ? `no connection: ${code.slice(0, 60)}` : 'no connection';
  } finally {
    timers.cancel(timer);
    stopped.removeEventListener('abort', end);
  }
}

async function sign(secret: string, text: string): Promise<string> {
  const bytes = secret.startsWith(ENCODED)
    ? decodeBase64(secret.slice(ENCODED.length))!
    : encoder.encode(secret);
  const hmac = { name: 'HMAC', hash: 'SHA-256' };
  const key = await crypto.subtle.importKey('raw', bytes.slice(), hmac, false, ['sign']);
  return encodeBase64(new Uint8Array(await crypto.subtle.sign(hmac, key, encoder.encode(text))));
}
