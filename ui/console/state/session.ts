/**
 * Where the console keeps the token, and what happens when it is refused: it lives in this tab alone, and requests
 * carry it.
 */
import { batch, computed, type ReadonlySignal, type Signal, signal } from '@preact/signals';
import type { Problem, TokenHolder } from '../logic/api-types.ts';

/** Below which all paths are: the page's own folder, whatever it is mounted under. */
export const BASE: URL = new URL('.', document.baseURI);

/** The page says whether a token is needed. */
const needed =
  document.querySelector('meta[name="quorlite-access"]')?.getAttribute('content') !== 'open';

/** Several nodes may share an origin, below paths of their own. */
const KEY = `quorlite-token ${BASE.pathname}`;

const token: Signal<string | null> = signal(needed ? recall() : null);

const ANYBODY: TokenHolder = { kind: 'open', name: '', rights: ['admin'], expiresAt: null };

/** Whose token it is, and what it may do; null until the node has said so. */
export const holder: Signal<TokenHolder | null> = signal(needed ? null : ANYBODY);

/** How often a request is sent again that the token's rate held back, and after how long. */
const RATE_RETRIES = 3;
const RATE_PAUSE_MS = 1000;

/** Why the sign-in is shown again; ''. */
export const refusal: Signal<string> = signal('');

/** Whether requests can be made. */
export const signedIn: ReadonlySignal<boolean> = computed(() => !needed || token.value !== null);

/** Whether there is somebody to sign out. */
export const canSignOut: ReadonlySignal<boolean> = computed(() => needed && token.value !== null);

/** Whether the node answered the last request; false after one that did not come through. */
export const answering: Signal<boolean> = signal(true);

/** Storage that is forbidden counts as empty: the token then lives until the page is left. */
function recall(): string | null {
  try {
    return sessionStorage.getItem(KEY);
  } catch {
    return null;
  }
}

function remember(value: string | null): void {
  try {
    if (value === null) sessionStorage.removeItem(KEY);
    else sessionStorage.setItem(KEY, value);
  } catch {
    // As above.
  }
}

/** Tries a token; throws what the node says of it. `keep`: until the tab is closed, else until the page is left. */
export async function signIn(candidate: string, keep: boolean): Promise<void> {
  const response = await request('v1/whoami', {}, candidate);
  const found = (await response.json()) as TokenHolder;
  batch(() => {
    holder.value = found;
    token.value = candidate;
    refusal.value = '';
  });
  remember(keep ? candidate : null);
}

/** Asks what a token may do that the tab has kept. */
export async function learnHolder(): Promise<void> {
  const used = token.peek();
  const found = await get<TokenHolder>('v1/whoami');
  if (used === token.peek()) holder.value = found;
}

/** Forgets the token. */
export function signOut(why: string = ''): void {
  batch(() => {
    token.value = null;
    refusal.value = why;
    if (needed) holder.value = null;
  });
  remember(null);
}

/** What went wrong with a request, in the API's words. */
export class ApiError extends Error {
  readonly problem: Problem;

  constructor(problem: Problem) {
    super(problem.detail);
    this.problem = problem;
  }
}

const NO_ANSWER: Problem = {
  title: 'No response',
  status: 0,
  code: 'NO_ANSWER',
  detail: 'this node is not responding',
  outcome: 'unknown',
  retryable: true,
};

const DOTS: Problem = {
  title: 'Not sent',
  status: 0,
  code: 'BAD_REQUEST',
  detail: 'a browser cannot send the names "." and ".." in a path',
  hint: 'use the shell or a client',
  outcome: 'not-applied',
  retryable: false,
};

/** A request below the base; throws `ApiError`, or an `AbortError` when `signal` ended it. */
async function request(path: string, init: RequestInit, bearer: string | null): Promise<Response> {
  // The browser would resolve it, and the request would be about something else.
  if (/^[^?]*\/\.\.?([/?]|$)/.test(path)) throw new ApiError(DOTS);
  const headers = new Headers(init.headers);
  if (bearer !== null) headers.set('authorization', `Bearer ${bearer}`);
  let response: Response;
  try {
    response = await fetch(new URL(path, BASE), {
      ...init,
      headers,
      cache: 'no-store',
      redirect: 'error',
      referrerPolicy: 'no-referrer',
    });
  } catch (error) {
    if (init.signal?.aborted) throw error;
    answering.value = false;
    throw new ApiError(NO_ANSWER);
  }
  answering.value = true;
  if (response.ok) return response;
  throw new ApiError(await problemOf(response));
}

async function problemOf(response: Response): Promise<Problem> {
  const { status, statusText } = response;
  try {
    const problem = (await response.json()) as Partial<Problem>;
    if (typeof problem.code === 'string') return { ...NO_ANSWER, ...problem };
  } catch {
    // Something in between answered, in its own words.
  }
  const detail = `received ${status} ${statusText} from a server that is not a Quorlite node`;
  return { ...NO_ANSWER, title: 'Unexpected response', status, code: 'STRANGE_ANSWER', detail };
}

/** A request with the token in use. A refused one leads back to the sign-in. */
export async function call(path: string, init: RequestInit = {}): Promise<Response> {
  const used = token.peek();
  for (let retries = 0; ; retries++) {
    try {
      return await request(path, init, used);
    } catch (error) {
      if (!(error instanceof ApiError) || used !== token.peek()) throw error;
      const { status, code } = error.problem;
      if (status === 401) signOut('The token was revoked or has expired.');
      if (code !== 'RATE_LIMITED' || retries === RATE_RETRIES) throw error;
      await new Promise((resolve) => setTimeout(resolve, RATE_PAUSE_MS));
      if (used !== token.peek()) throw error;
    }
  }
}

/** The JSON that `GET path` answers. */
export async function get<T>(path: string, signal: AbortSignal | null = null): Promise<T> {
  const response = await call(path, { signal });
  return (await response.json()) as T;
}

/** Options of `send`. */
export interface SendOptions {
  readonly method?: 'POST' | 'DELETE';
  readonly signal?: AbortSignal;
  /** Makes a write that is sent again answer its first result. */
  readonly key?: string;
}

/** The JSON that a request with a JSON body answers. */
export async function send<T>(path: string, body: unknown, options: SendOptions = {}): Promise<T> {
  const { method = 'POST', signal = null, key } = options;
  const headers: Record<string, string> = {};
  if (body !== undefined) headers['content-type'] = 'application/json';
  if (key !== undefined) headers['idempotency-key'] = key;
  const text = body === undefined ? null : JSON.stringify(body);
  const response = await call(path, { method, headers, signal, body: text });
  return (await response.json()) as T;
}

/** What of an error is told. */
export function problemIn(error: unknown): Problem {
  if (error instanceof ApiError) return error.problem;
  const aborted = error instanceof DOMException && error.name === 'AbortError';
  const detail = error instanceof Error ? error.message : String(error);
  return aborted
    ? {
        ...NO_ANSWER,
        title: 'Cancelled',
        code: 'ABORTED',
        detail: 'the request was cancelled in the browser',
      }
    : { ...NO_ANSWER, title: 'Failed', code: 'FAILED', detail };
}
