/**
 * Creates tokens at one node, uses them immediately at others, and revokes them or lets them
 * expire.
 * Oracle: a valid token is never refused. After a revocation is acknowledged, no write or
 * linearizable read succeeds, and stale reads succeed for at most `TRUST_MS`. A token never reaches
 * a table outside its scope, and its write outcomes are accurate.
 */
import { TRUST_MS } from '../../../api/access/credentials/token-table.ts';
import type { Client } from '../../../client/contract.ts';
import { demand, type Workload, type WorkloadContext, type WorkloadRun } from '../contract.ts';
import { Actor, actors } from './kit/actor.ts';
import { type Attempt, columnOf, eventually, slackMs } from './kit/attempt.ts';
import { Ledger } from './kit/oracles.ts';

const TTLS_MS = [undefined, undefined, 3000];
/** The maximum number of calls by a holder in each phase, before and after the revocation. */
const CALLS = 6;

/** Times are true milliseconds; Infinity means never. */
interface Issued {
  readonly name: string;
  /** The earliest time at which the token may be refused. */
  mayEndAt: number;
  revokedAt: number;
}

export const tokens: Workload = { name: 'tokens', needsSecret: true, create };

function create(context: WorkloadContext): WorkloadRun {
  const ledger = new Ledger();
  const issued: Issued[] = [];
  /** Writes that began after their token's revocation. The holder may never learn their outcome. */
  const tooLate = new Set<number>();
  let names = 0;

  async function issueAndRevoke(admin: Actor): Promise<void> {
    const { random } = admin;
    const [name, ttlMs] = [`holder-${++names}`, random.pick(TTLS_MS)];
    const known = { name, mayEndAt: context.nowMs() + minTtl(ttlMs), revokedAt: Infinity };
    const what = { rights: ['write'], tables: ['granted'], ttlMs } as const;
    const call = context.createToken!(random.pick(context.nodes), name, what);
    const made = await admin.attempt('made', call);
    if (made.ending !== 'ok') return;
    issued.push(known);
    const nodes = random.chance(0.7) ? [random.pick(context.nodes)] : undefined;
    const db = context.connect({ token: made.value, nodes, followLeader: false, timeoutMs: 1000 });
    const holder = new Actor(context, name, db);
    async function revokeAndTry(): Promise<void> {
      await context.sleep(random.below(1500));
      await revoke(admin, known);
      // Immediately, while the holder's node may not know of the revocation yet.
      await random.pick([write, read])(holder, known);
    }
    await Promise.all([revokeAndTry(), use(holder, known)]);
    await use(holder, known);
    await db.close();
  }

  function minTtl(ttlMs: number | undefined): number {
    if (ttlMs === undefined) return Infinity;
    // Wall clocks have been drifting apart since the start of the run.
    return context.conditions.clockJumps ? 0 : ttlMs - slackMs(context, context.nowMs() + ttlMs);
  }

  async function revoke(admin: Actor, known: Issued): Promise<void> {
    if (admin.random.chance(0.2)) return;
    const { mayEndAt } = known;
    known.mayEndAt = Math.min(mayEndAt, context.nowMs());
    const result = await admin.attempt('revoked', admin.db.tokens.revoke(known.name));
    if (result.ending === 'fail') known.mayEndAt = mayEndAt;
    if (result.ending !== 'ok') return;
    demand(result.value || mayEndAt <= context.nowMs(), () => `${known.name} was not there`);
    known.revokedAt = context.nowMs();
  }

  async function use(holder: Actor, known: Issued): Promise<void> {
    for (let left = holder.random.between(1, CALLS); left > 0; left--) {
      await holder.random.pick([write, write, read, accessForbidden])(holder, known);
      await holder.rest();
    }
  }

  async function write(holder: Actor, known: Issued): Promise<void> {
    const id = ledger.next();
    if (known.revokedAt < Infinity) tooLate.add(id);
    const call = holder.db.execute('INSERT INTO granted VALUES (?)', [id]);
    ledger.note(id, await checkAccess(holder, known, 'writes', call, 0));
  }

  async function read(holder: Actor, known: Issued): Promise<void> {
    const consistency = holder.random.pick(['linearizable', 'stale'] as const);
    const call = holder.db.query('SELECT count(*) FROM granted', [], { consistency });
    const graceMs = consistency === 'stale' ? TRUST_MS + slackMs(context, TRUST_MS) : 0;
    await checkAccess(holder, known, `${consistency} reads`, call, graceMs);
  }

  async function accessForbidden({ db, random }: Actor, { name }: Issued): Promise<void> {
    const call = random.chance(0.5)
      ? db.execute('INSERT INTO barred VALUES (1)')
      : db.query('SELECT * FROM barred');
    const code = await call.then(
      () => 'no error',
      (error) => error.code,
    );
    demand(code !== 'no error', () => `${name} reaches a table that it was not given`);
    if (code === 'FORBIDDEN') context.count('forbidden');
  }

  async function checkAccess(
    holder: Actor,
    known: Issued,
    what: string,
    call: Promise<unknown>,
    graceMs: number,
  ): Promise<Attempt<unknown>> {
    const [begunMs, { name, revokedAt }] = [context.nowMs(), known];
    const result = await holder.attempt(what, call, ['UNAUTHENTICATED']);
    if (result.ending === 'ok') {
      const late = () => `${what} of ${name}, revoked at ${revokedAt} ms, succeed at ${begunMs} ms`;
      demand(begunMs < revokedAt + graceMs, late);
    } else if (result.error.code === 'UNAUTHENTICATED') {
      demand(known.mayEndAt <= context.nowMs(), () => `${name} is valid but was rejected`);
      context.count('refused');
    }
    return result;
  }

  async function checkList(db: Client): Promise<void> {
    const call = () => db.tokens.list({ prefix: 'holder-', limit: 1000 });
    const listed = (await eventually(context, 'the list', call)).map(({ name }) => name);
    for (const { name, mayEndAt, revokedAt } of issued) {
      if (listed.includes(name))
        demand(revokedAt === Infinity, () => `${name} reappeared after its revocation`);
      else demand(mayEndAt <= context.nowMs(), () => `${name} is lost`);
    }
  }

  return {
    async setup() {
      await context.connect().batch('CREATE TABLE granted (id); CREATE TABLE barred (id)');
    },
    actors: actors(context, 'admin', 4, issueAndRevoke),
    async check() {
      await checkList(context.connect());
      const written = await columnOf(context, 'SELECT id FROM granted');
      ledger.check(written);
      const late = written.filter((id) => tooLate.has(id));
      demand(late.length === 0, () => `writes ${late} took effect with a revoked token`);
      const trespassed = await columnOf(context, 'SELECT id FROM barred');
      demand(trespassed.length === 0, () => 'a token wrote a table that it was not given');
    },
  };
}
