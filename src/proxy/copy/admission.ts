/**
 * Whose reads the proxy's own copy may answer: those of callers of whom a node says that they may read every table, without
 * limits and without audit. The copy knows no tokens, so all others are left to the cluster.
 */
import type { IncomingHttpHeaders } from 'node:http';
import type { Pool } from '../cluster/pool.ts';
import type { Prober } from '../cluster/probe.ts';
import { ADMITTED_CALLERS, ADMITTED_MS } from '../limits.ts';

/** What of `/v1/whoami` counts. */
export interface WhoAmI {
  readonly rights?: readonly string[];
  readonly narrowed?: boolean;
  readonly limits?: object;
  readonly audited?: boolean;
}

/** All that a node judges a caller by. */
const JUDGED = ['authorization', 'host', 'origin', 'sec-fetch-site', 'sec-fetch-mode'] as const;

/** See the file's comment. */
export function mayReadCopy(caller: WhoAmI | null): boolean {
  if (caller?.narrowed !== false || caller.audited) return false;
  return caller.rights?.includes('read') === true && Object.keys(caller.limits ?? {}).length === 0;
}

/** Asks the cluster about callers over HTTP, in their own name, and believes it for `ADMITTED_MS` at most. */
export class Admission {
  readonly #pool: Pool;
  readonly #prober: Prober;
  readonly #verdicts: Map<string, Promise<boolean>> = new Map();
  #validUntil = 0;

  constructor(pool: Pool, prober: Prober) {
    this.#pool = pool;
    this.#prober = prober;
  }

  admits(headers: IncomingHttpHeaders): Promise<boolean> | false {
    if (performance.now() >= this.#validUntil) {
      this.#verdicts.clear();
      this.#validUntil = performance.now() + ADMITTED_MS;
    }
    const judged = JUDGED.filter((name) => name in headers).map((name) => [name, headers[name]]);
    const key = judged.join('\n');
    const known = this.#verdicts.get(key);
    if (known !== undefined) return known;
    const node = this.#pool.choose('leader');
    if (node === null || this.#verdicts.size >= ADMITTED_CALLERS) return false;
    const verdict = this.#prober
      .get<WhoAmI>(node, '/v1/whoami', Object.fromEntries(judged))
      .then(({ status, body }) => status === 200 && mayReadCopy(body))
      .catch(() => false);
    this.#verdicts.set(key, verdict);
    return verdict;
  }
}
