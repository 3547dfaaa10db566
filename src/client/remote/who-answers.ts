/**
 * What a client says when no node answers at its URL, but another server, a proxy whose node is away, or a node that
 * refuses this page's origin. Browsers keep the last from scripts. Loaded when somebody wonders, so it imports types
 * alone.
 */
import type { NodeProblem } from './runtime.ts';

const PATIENCE_MS = 2_000;
/** Statuses with which proxies say that the node behind them is away, or that it is too much just now. */
const PASSING: ReadonlySet<number> = new Set([408, 425, 429, 502, 503, 504]);
/** Beyond it are those of CDNs that do not reach a server. */
const LAST_STATUS = 511;

/**
 * What to say of an answer that does not carry the protocol. A problem of a node is told in its own words. `url` is the
 * one that was asked.
 */
export async function explainAnswer(response: Response, url: string): Promise<NodeProblem> {
  const base = baseOf(url);
  const type = response.headers.get('content-type')?.split(';')[0] ?? '';
  const problem = type === 'application/problem+json' ? await problemIn(response) : null;
  if (problem === null) response.body?.cancel().catch(() => {});
  const { status } = response;
  if (problem === null && (PASSING.has(status) || status > LAST_STATUS)) {
    const detail = `${base}: the response with status ${status} is not from Quorlite`;
    return { code: 'NO_QUORUM', detail };
  }
  if (response.redirected) {
    return {
      code: 'NOT_SUPPORTED',
      detail: `${base} redirects to ${baseOf(response.url)}`,
      hint: 'use the URL of the node itself',
    };
  }
  // A database that is not there is told by its name.
  if (problem?.code === 'NOT_FOUND' && !base.includes('/databases/')) {
    return {
      code: 'NOT_FOUND',
      detail: `${base} reaches a Quorlite node, but the path is wrong`,
      hint: problem.hint ?? 'use the part of the URL before /v1',
    };
  }
  if (problem !== null) return problem;
  const server = response.headers.get('server') ?? 'another server';
  return {
    code: 'NOT_SUPPORTED',
    detail: `no Quorlite node at ${base}: ${server} responded with status ${status}${type && ` and ${type}`}`,
    hint: 'use the URL of a node, including its mount path',
  };
}

/**
 * Asks who is at `url` (of a WebSocket that did not open), without a token. Null when it is a node that takes callers from
 * here, or nobody answers.
 */
export async function whoAnswers(
  url: string,
  send: typeof fetch = globalThis.fetch,
): Promise<NodeProblem | null> {
  const base = baseOf(url);
  const signal = AbortSignal.timeout(PATIENCE_MS);
  // Browsers alone have an origin, and rules for it; a page from a file has none that a node could allow.
  const { origin = 'null' } = globalThis as { readonly origin?: string };
  try {
    const response = await send(`${base}/v1/stream`, { credentials: 'omit', signal });
    const problem = await explainAnswer(response, base);
    if (problem.code === 'FORBIDDEN' && origin !== 'null') return refusedOrigin(base, origin);
    return problem.code === 'NOT_SUPPORTED' || problem.code === 'NOT_FOUND' ? problem : null;
  } catch {
    if (origin === 'null' || !(await answersAtAll(base))) return null;
  }
  // Whether a node is behind it cannot be seen from here: clients try again, as they do when a proxy's node is away.
  return { ...refusedOrigin(base, origin), code: 'NO_QUORUM' };
}

function refusedOrigin(base: string, origin: string): NodeProblem {
  return {
    code: 'FORBIDDEN',
    detail: `${new URL(base).host} is reachable, but does not allow the origin ${origin} (CORS)`,
    hint: `add ${origin} to origins in the configuration of the nodes`,
  };
}

async function answersAtAll(base: string): Promise<boolean> {
  const signal = AbortSignal.timeout(PATIENCE_MS);
  try {
    await fetch(`${base}/livez`, { mode: 'no-cors', credentials: 'omit', signal });
    return true;
  } catch {
    return false;
  }
}

/** Other servers have problems, too (RFC 9457). */
async function problemIn(response: Response): Promise<NodeProblem | null> {
  const problem = (await response.json().catch(() => null)) as
    | (NodeProblem & { readonly type?: unknown })
    | null;
  return String(problem?.type).startsWith('urn:quorlite:error:') ? problem : null;
}

/** The URL of the node, as a caller of `connect` writes it. */
function baseOf(url: string): string {
  return url.replace(/^ws/, 'http').replace(/\/(v1\/stream|raft)?\/?$/, '');
}
