/**
 * Diagnoses a URL that does not serve the client protocol: another server, a proxy whose node is
 * down, or a node that rejects the web page's origin. Browsers hide the last case from scripts.
 */
import { isUnread } from './http/unread.ts';
import type { NodeProblem } from './runtime.ts';

const PROBE_TIMEOUT_MS = 2_000;
/** Statuses with which proxies report an unreachable or overloaded upstream. */
const TRANSIENT_STATUSES: readonly number[] = [408, 425, 429, 502, 503, 504];
/** CDNs use higher statuses for an unreachable server. */
const LAST_STATUS = 511;
/** How a node reports a path without a route. Any other `NOT_FOUND` names what is missing. */
const UNKNOWN_PATH = 'no such path';
/** Errors that the probe itself cannot cause. A working node rejects it with `BAD_REQUEST`. */
const FINDINGS: readonly string[] = ['NOT_SUPPORTED', 'NOT_FOUND', 'CONFIG_INVALID'];

/**
 * Explains a response from `url` that does not carry the protocol. A node's own error is passed on.
 */
export async function explainResponse(response: Response, url: string): Promise<NodeProblem> {
  const base = baseOf(url);
  const type = response.headers.get('content-type')?.split(';')[0] ?? '';
  const problem = type === 'application/problem+json' ? await problemIn(response) : null;
  if (problem === null) response.body?.cancel().catch(() => {});
  const { status } = response;
  if (problem ? isUnread(problem) : TRANSIENT_STATUSES.includes(status) || status > LAST_STATUS) {
    const detail =
      problem?.detail ?? `${base}: the response with status ${status} is not from Quorlite`;
    return { code: 'NO_QUORUM', detail };
  }
  if (response.redirected) {
    return {
      code: 'NOT_SUPPORTED',
      detail: `${base} redirects to ${baseOf(response.url)}`,
      hint: 'use the URL of the node itself',
    };
  }
  if (problem?.code === 'NOT_FOUND' && problem.detail === UNKNOWN_PATH) {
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
 * Probes `url` without a token, after a connection has failed. Returns null if a node there accepts
 * this origin, or if nothing responds.
 */
export async function diagnoseUrl(
  url: string,
  send: typeof fetch = globalThis.fetch,
): Promise<NodeProblem | null> {
  const base = baseOf(url);
  const signal = probeSignal();
  // Only browsers have an origin. A web page loaded from a file has none that a node could allow.
  const { origin = 'null' } = globalThis as { readonly origin?: string };
  try {
    const response = await send(`${base}/v1/stream`, { credentials: 'omit', signal });
    const problem = await explainResponse(response, base);
    if (problem.code === 'FORBIDDEN' && origin !== 'null') return refusedOrigin(base, origin);
    return FINDINGS.includes(problem.code) ? problem : null;
  } catch {
    if (origin === 'null' || !(await isReachable(base))) return null;
  }
  // The server may or may not be a node. Clients retry, as they do when a proxy's node is down.
  return { ...refusedOrigin(base, origin), code: 'NO_QUORUM' };
}

/** Null on a runtime that has no such signal. The call's own timeout still applies. */
function probeSignal(): AbortSignal | null {
  return globalThis.AbortSignal?.timeout?.(PROBE_TIMEOUT_MS) ?? null;
}

function refusedOrigin(base: string, origin: string): NodeProblem {
  return {
    code: 'FORBIDDEN',
    detail: `${new URL(base).host} is reachable, but does not allow the origin ${origin} (CORS)`,
    hint: `add ${origin} to origins in the configuration of the nodes`,
  };
}

async function isReachable(base: string): Promise<boolean> {
  try {
    await fetch(`${base}/livez`, { mode: 'no-cors', credentials: 'omit', signal: probeSignal() });
    return true;
  } catch {
    return false;
  }
}

export async function problemIn(response: Response): Promise<NodeProblem | null> {
  const problem = await response.json().catch(() => null);
  return isProblem(problem) ? problem : null;
}

/** Other servers also use RFC 9457, so the type is checked. */
export function isProblem(json: { readonly type?: unknown } | null): boolean {
  return String(json?.type).startsWith('urn:quorlite:error:');
}

function baseOf(url: string): string {
  return url.replace(/^ws/, 'http').replace(/\/(v1\/stream|raft)?\/?(\?.*)?$/, '');
}
