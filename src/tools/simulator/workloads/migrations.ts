/**
 * Concurrent deployments run migrations, some with a failing or modified file, while rows are
 * written.
 * Oracle: each migration runs once, atomically and in order, and at most one caller reports
 * applying it. Every row has seen exactly the migrations after its write, and no read sees a
 * partial migration.
 */
import type { Migration } from '../../../wire/operation.ts';
import { demand, type Workload, type WorkloadContext, type WorkloadRun } from '../contract.ts';
import { type Actor, actors } from './kit/actor.ts';
import { columnOf, eventually, unlessTooOld } from './kit/attempt.ts';
import { demandEqual, Ledger } from './kit/oracles.ts';

const REBUILD = `PRAGMA foreign_keys = OFF;
  CREATE TABLE new_people (id INTEGER PRIMARY KEY, write, migrations);
  INSERT INTO new_people SELECT id, write, migrations FROM people;
  DROP TABLE people;
  ALTER TABLE new_people RENAME TO people`;

const INSERT = 'INSERT INTO people (write, migrations) SELECT ?, count(*) FROM deployments';
const READ = 'SELECT (SELECT count(*) FROM deployments), * FROM people LIMIT 1';

export const migrations: Workload = { name: 'migrations', create };

/** A migration whose effects reveal a repeated or partial run. */
function migration(id: number): Migration {
  const changes = [
    REBUILD,
    `ALTER TABLE people ADD COLUMN c${id} DEFAULT ${id}`,
    `CREATE INDEX people_${id} ON people (write, migrations)`,
  ];
  const sql = `${changes[id % changes.length]};
    INSERT INTO deployments VALUES (${id});
    UPDATE people SET migrations = migrations + 1`;
  return { id, name: `step_${id}`, sql };
}

/** The columns beyond the first three, after `applied` migrations. */
function addedColumns(applied: number): string[] {
  return applied % 3 === 0 ? [] : [`c${applied - (applied % 3) + 1}`];
}

function upTo(last: number): number[] {
  return Array.from({ length: last }, (_, at) => at + 1);
}

function create(context: WorkloadContext): WorkloadRun {
  const ledger = new Ledger();
  const claimed = new Set<number>();
  /** The newest migration that is known to be applied. */
  let current = 0;

  async function write(actor: Actor): Promise<void> {
    const id = ledger.next();
    const call = actor.db.txn([
      { sql: INSERT, params: [id] },
      { sql: 'INSERT INTO pets VALUES (last_insert_rowid())' },
    ]);
    ledger.note(id, await actor.attempt('writes', call));
  }

  /**
   * The same SQL runs under every schema, so the caches of nodes and clients must be invalidated.
   */
  async function read(actor: Actor): Promise<void> {
    const options = { consistency: actor.anyConsistency(), cache: actor.random.chance(0.5) };
    const result = await actor.attempt('looks', unlessTooOld(actor.db.queryRaw(READ, [], options)));
    if (result.ending !== 'ok' || result.value.rows.length === 0) return;
    const [applied, , , seen] = result.value.rows[0]!;
    const added = result.value.columns.slice(4).map(({ name }) => name);
    demandEqual(
      `a row after ${applied} migrations`,
      [seen, added],
      [applied, addedColumns(Number(applied))],
    );
  }

  async function deploy(actor: Actor): Promise<void> {
    const [floor, last] = [current, Math.max(1, current + actor.random.between(-1, 2))];
    const result = await actor.attempt('deployments', actor.db.migrate(upTo(last).map(migration)));
    if (result.ending !== 'ok') return;
    for (const { id } of result.value.applied) {
      demand(id > floor && !claimed.has(id), () => `migration ${id} was applied a second time`);
      claimed.add(id);
      context.count('applied');
    }
    const reached = result.value.current;
    demand(
      reached >= Math.max(floor, last),
      () => `at ${reached} after ${floor}, asked for ${last}`,
    );
    current = Math.max(current, reached);
  }

  /**
   * Deploys a broken last file. If it is new, its last statement fails. Otherwise it mismatches the
   * applied one.
   */
  async function deployBroken(actor: Actor): Promise<void> {
    const files = upTo(current + actor.random.between(0, 1) || 1).map(migration);
    const last = files.pop()!;
    const call = actor.db.migrate([
      ...files,
      { ...last, sql: `${last.sql}; SELECT * FROM nowhere` },
    ]);
    const result = await actor.attempt('blunders', call, ['SQL_ERROR', 'MIGRATION_MISMATCH']);
    demand(result.ending !== 'ok', () => `a broken migration ${last.id} was accepted`);
  }

  return {
    async setup() {
      await context.connect().batch(`
        CREATE TABLE people (id INTEGER PRIMARY KEY, write, migrations);
        CREATE TABLE pets (owner REFERENCES people ON DELETE CASCADE);
        CREATE TABLE deployments (id)`);
    },
    actors: [
      ...actors(context, 'writer', 2, write),
      ...actors(context, 'reader', 2, read),
      ...actors(context, 'deployer', 2, async (actor) => {
        await actor.random.pick([deploy, deploy, deployBroken])(actor);
        await context.sleep(actor.random.below(1000));
      }),
    ],
    async check() {
      const db = context.connect();
      // Beyond any migration that a call with an unknown outcome may still apply.
      const all = upTo(current + 2);
      await eventually(context, 'the last migration', () => db.migrate(all.map(migration)));
      for (const table of ['deployments', 'quorlite_migrations'])
        demandEqual(table, await columnOf(context, `SELECT id FROM ${table}`), all);
      const odd = `SELECT write FROM people WHERE migrations <> ${all.length} OR id NOT IN pets`;
      demandEqual('rows that a migration missed or harmed', await columnOf(context, odd), []);
      ledger.check(await columnOf(context, 'SELECT write FROM people'));
    },
  };
}
