/** Sends one webhook request, signed according to the Standard Webhooks specification. */

import type { Platform } from '../../platform/contract.ts';
import { decodeBase64, encodeBase64 } from '../../wire/base64.ts';
import type { Webhook } from './state.ts';

const RESPONSE_TIMEOUT_MS = 10_000;
/** Prefix of a Base64-encoded secret. */
const ENCODED = 'whsec_';

const encoder = new TextEncoder();

/** The same events always have the same `id`. */
export interface Message {
  readonly id: string;
  readonly body: string;
}

export type Post = typeof post;

/**
 * Returns null on success, otherwise a description of the failure. The runtime's message is not
 * used, because it may contain the URL.
 */
export async function post(
  { url, secret }: Pick<Webhook, 'url' | 'secret'>,
  { id, body }: Message,
  { clock, timers }: Pick<Platform, 'clock' | 'timers'>,
  stopped: AbortSignal,
): Promise<string | null> {
  const request = new AbortController();
  const end = (): void => request.abort();
  const timer = timers.after(RESPONSE_TIMEOUT_MS, end);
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
    // Redirects are not followed, so that rows go only to the configured address.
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
    if (request.signal.aborted) return `no response within ${RESPONSE_TIMEOUT_MS} ms`;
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
