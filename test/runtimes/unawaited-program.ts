/** Transaction callbacks that do not await a failing statement. Runs on every runtime. */
import { Kysely, sql } from 'kysely';
import type { Client } from '../../src/client/contract.ts';
import { drizzle } from '../../src/exports/drizzle.ts';
import { ConcurrentKysely, QuorliteDialect } from '../../src/exports/kysely.ts';

type Run = (sql: string) => PromiseLike<unknown>;
type Style = (run: Run) => unknown;
type Transact = (body: (run: Run) => Promise<void>) => Promise<unknown>;

const BAD = 'INSERT INTO t VALUES (NULL)';
const GOOD = 'INSERT INTO t VALUES (1)';

function ignore(): void {}

async function fail(run: Run): Promise<void> {
  await run(BAD);
}

/** Waits for `work` without handling its failure. */
function outlast(work: Promise<unknown>): Promise<void> {
  return new Promise((resolve) => void work.finally(resolve));
}

const UNHANDLED: Record<string, Style> = {
  late: (run) => void fail(run),
  early: (run) => outlast(fail(run)),
  all: (run) => outlast(Promise.all([run(GOOD), run(BAD)])),
  any: (run) => outlast(Promise.any([run(BAD)])),
  wrapped: (run) => outlast(fail(run).catch((cause) => Promise.reject(new Error('no', { cause })))),
};

const CAUGHT: Record<string, Style> = {
  awaited: (run) => fail(run).catch(ignore),
  detached: (run) => outlast(fail(run).catch(ignore)),
  twice: (run) => Promise.allSettled([run(BAD), run(BAD)]),
  unrelated: (run) => fail(run).catch(() => void Promise.reject(new Error('unrelated'))),
  async afterReport(run) {
    const failing = fail(run);
    await run(GOOD);
    await new Promise((resolve) => setTimeout(resolve, 5));
    await failing.catch(ignore);
  },
};

function entryPoints(db: Client): Record<string, Transact> {
  const dialect = new QuorliteDialect(db);
  function kysely(orm: Kysely<unknown>): Transact {
    return (body) => orm.transaction().execute((tx) => body((text) => sql.raw(text).execute(tx)));
  }
  return {
    client: (body) => db.transaction((tx) => body(tx.execute), { mode: 'concurrent' }),
    ownCommit: (body) =>
      db.transaction((tx) => body(tx.execute).then(() => tx.commit()), { mode: 'immediate' }),
    drizzle: (body) => drizzle(db).transaction((tx) => body((text) => tx.run(text))),
    kysely: kysely(new Kysely({ dialect })),
    concurrentKysely: kysely(new ConcurrentKysely({ dialect })),
  };
}

/** Returns the cases with a wrong outcome. */
export async function runUnawaited(db: Client): Promise<string[]> {
  const wrong: string[] = [];
  await db.execute('CREATE TABLE IF NOT EXISTS t (a NOT NULL)');
  for (const [entry, transact] of Object.entries(entryPoints(db))) {
    for (const [name, style] of Object.entries({ ...UNHANDLED, ...CAUGHT })) {
      const outcome = await transact(async (run) => {
        await run(GOOD);
        await style(run);
      }).then(
        () => 'committed',
        (error) => (/NOT NULL/.test(`${error} ${error.cause}`) ? 'failed' : `${error}`),
      );
      const { rowsAffected } = await db.execute('DELETE FROM t');
      const found = `${outcome} ${rowsAffected > 0}`;
      if (found !== (name in CAUGHT ? 'committed true' : 'failed false'))
        wrong.push(`${entry} ${name}: ${found}`);
    }
  }
  return wrong;
}
