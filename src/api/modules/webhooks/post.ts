/** Sends one webhook request, signed according to the Standard Webhooks specification. */

import { toBase64 } from '@exodus/bytes/base64.js';
import type { Platform } from '../../../platform/contract.ts';
import { SECRET_PREFIX, type Webhook } from '../../../state-machine/modules/webhooks.ts';
import { QuorliteError } from '../../../util/error.ts';
import { requireNetPermission } from '../../../util/permissions.ts';

/** The specification recommends 15 to 30 s. */
const RESPONSE_TIMEOUT_MS = 15_000;

const encoder = new TextEncoder();

/** The same events always have the same `id`. */
export interface Message {
  readonly id: string;
  readonly body: string;
}

export interface Failure {
  readonly error: string;
  /** Absent if there was no response. */
  readonly status?: number;
  /** The delay that the response asks for. */
  readonly retryAfterMs?: number;
}

export type Post = typeof post;

/**
 * Returns null on success. The runtime's error message is not used, because it may contain the URL.
 */
export async function post(
  webhook: Pick<Webhook, 'url' | 'secret' | 'previous'>,
  { id, body }: Message,
  { clock, timers }: Pick<Platform, 'clock' | 'timers'>,
  stopped: AbortSignal,
): Promise<Failure | null> {
  const request = new AbortController();
  const end = (): void => request.abort();
  const timer = timers.after(RESPONSE_TIMEOUT_MS, end);
  stopped.addEventListener('abort', end);
  try {
    requireNetPermission(webhook.url);
    const seconds = String(Math.floor(clock.wallMs() / 1000));
    const { previous } = webhook;
    const secrets = previous ? [webhook.secret, previous.secret] : [webhook.secret];
    const signatures = await Promise.all(
      secrets.map((one) => sign(one, `${id}.${seconds}.${body}`)),
    );
    const headers = {
      'content-type': 'application/json',
      'webhook-id': id,
      'webhook-timestamp': seconds,
      'webhook-signature': signatures.join(' '),
    };
    const { signal } = request;
    // Redirects are not followed, so that rows go only to the configured address.
    const response = await fetch(webhook.url, {
      method: 'POST',
      headers,
      body,
      redirect: 'manual',
      signal,
    });
    response.body?.cancel().catch(() => {});
    if (response.ok) return null;
    const { status } = response;
    const retryAfterMs = retryDelay(response.headers, clock.wallMs());
    return { error: `status ${status}`, status, retryAfterMs };
  } catch (error) {
    if (request.signal.aborted) return { error: `no response within ${RESPONSE_TIMEOUT_MS} ms` };
    if (error instanceof QuorliteError) return { error: error.message };
    const { code } = ((error as Error).cause ?? error) as { code?: unknown };
    return {
      error: typeof code === 'string' ? `no connection: ${code.slice(0, 60)}` : 'no connection',
    };
  } finally {
    timers.cancel(timer);
    stopped.removeEventListener('abort', end);
  }
}

/** `Retry-After` is seconds, or a date on the receiver's clock. Returns 0 if it is absent or invalid. */
function retryDelay(headers: Headers, wallMs: number): number {
  const value = headers.get('retry-after') ?? '';
  if (/^\d+$/.test(value)) return Number(value) * 1000;
  if (!value.endsWith(' GMT')) return 0;
  const now = Date.parse(headers.get('date') ?? '') || wallMs;
  return Math.max(0, Date.parse(value) - now || 0);
}

async function sign(secret: string, text: string): Promise<string> {
  // `atob` tolerates the nonzero trailing bits that level 2 accepts in a secret.
  const bytes = secret.startsWith(SECRET_PREFIX)
    ? Uint8Array.from(atob(secret.slice(SECRET_PREFIX.length)), (char) => char.charCodeAt(0))
    : encoder.encode(secret);
  const hmac = { name: 'HMAC', hash: 'SHA-256' };
  const key = await crypto.subtle.importKey('raw', bytes.slice(), hmac, false, ['sign']);
  const mac = await crypto.subtle.sign(hmac, key, encoder.encode(text));
  return `v1,${toBase64(new Uint8Array(mac))}`;
}
