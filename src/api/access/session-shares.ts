/**
 * Divides the cluster setting `sessions` between tenants. A session belongs to no database, so it counts for the only
 * database that its token opens, on the node through which it was opened. The setting is replicated and cannot be
 * exceeded, so the reserve is a part of it. Only databases with limits give way, and only if there are other databases.
 */

import type { NodeService } from '../../node/contract.ts';
import type { StateMachine } from '../../state-machine/contract.ts';
import { QuorliteError } from '../../util/error.ts';
import { fitsShare } from '../../util/shares.ts';
import type { Grant } from '../../wire/access/grant.ts';
import type { DatabaseId } from '../../wire/databases.ts';
import { RateLimiter } from './rate-limiter.ts';
import { type CountedSession, SessionGroup } from './session-group.ts';

/** The reserve, as a fraction of the setting. */
const RESERVE = 1 / 4;
/** The minimum interval between two searches for sessions that have ended. */
const SWEEP_MS = 1000;
/** From this `evictionLoad` on, each tenant opens sessions at a limited rate, so that it cannot use up the rest. */
const THROTTLE = { load: 1 / 2, perSecond: 10 } as const;

export class SessionShares {
  /** The open operations of tokens in flight, which the cluster's count may still lack. */
  opening = 0;
  readonly #groups = new Map<DatabaseId, SessionGroup>();
  /** By the databases that a token opens. */
  readonly #rates = new Map<string, RateLimiter>();
  #sweptAt = -Infinity;

  /** Counts an open operation. Throws `RATE_LIMITED`. */
  checkRate({ databases = [] }: Grant, main: StateMachine, now: number): void {
    if (main.sessions.evictionLoad < THROTTLE.load) {
      this.#rates.clear();
      return;
    }
    const tenant = databases.join();
    const rate = this.#rates.get(tenant) ?? new RateLimiter(THROTTLE.perSecond);
    this.#rates.set(tenant, rate);
    if (rate.take(now)) return;
    throw new QuorliteError(
      'RATE_LIMITED',
      'clients are abandoning sessions faster than the cluster can evict them',
      {
        hint: 'reuse or close clients, or raise the cluster setting sessions',
      },
    );
  }

  /** Evicts a session of the token's database if that has used up its share. Returns the error if none is idle. */
  makeRoom(grant: Grant, service: NodeService): QuorliteError | undefined {
    const main = service.inside!.replica.stateMachine.main;
    const group = this.#groupOf(grant, main);
    if (group === undefined) return undefined;
    const all = main.settings()['sessions']!;
    const reserve = Math.floor(RESERVE * all);
    const used = main.sessions.size + this.opening;
    const fits = (held: number): boolean => fitsShare(held, used, 1, all - reserve, reserve);
    if (fits(group.members.size)) return undefined;
    const held = group.sweep(main).length;
    // The abandoned sessions of others may fill the cluster, which then evicts one of those.
    if (fits(held) || group.makeRoom(Math.max(held, reserve), service)) return undefined;
    return new QuorliteError(
      'OVERLOADED',
      `this database has used up its share of the ${all} sessions of the cluster`,
      { hint: 'close clients that are not used, or raise the cluster setting sessions' },
    );
  }

  /** Counts a session until it ends. */
  add(session: CountedSession, grant: Grant, main: StateMachine, now: number): void {
    this.#sweep(main, now);
    this.#groupOf(grant, main)?.members.set(session.id, session);
  }

  #groupOf(grant: Grant, main: StateMachine): SessionGroup | undefined {
    const database = tenantOf(grant, main);
    if (database === undefined) return undefined;
    if (!this.#groups.has(database)) this.#groups.set(database, new SessionGroup());
    return this.#groups.get(database);
  }

  #sweep(main: StateMachine, now: number): void {
    if (now - this.#sweptAt < SWEEP_MS) return;
    this.#sweptAt = now;
    for (const [database, group] of this.#groups) {
      group.sweep(main);
      if (group.members.size === 0) this.#groups.delete(database);
    }
  }
}

function tenantOf({ databases = [] }: Grant, main: StateMachine): DatabaseId | undefined {
  // The count includes `main`.
  if (databases.length !== 1 || main.databases.count <= 2) return undefined;
  const record = main.databases.find(databases[0]!)?.database;
  return record && Object.keys(record.limits).length > 0 ? record.id : undefined;
}
