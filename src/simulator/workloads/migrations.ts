/**
 * Several deployments migrate at once, some with a file that fails or was changed, while rows are written. Oracle: each migration runs
 * once, whole and in order; one caller at most hears that it applied it; every row has seen exactly the migrations after its write;
 * no read shows half of one.
 */
import type { Migration } from '../../wire/operation.ts';
import type { Workload, WorkloadContext, WorkloadRun } from '../contract.ts';
import { type Actor, actors } from './kit/actor.ts';
import { columnOf, eventually, unlessTooOld } from './kit/attempt.ts';
import { demand, demandEqual, Ledger } from './kit/oracles.ts';

const REBUILD = `PRAGMA foreign_keys = OFF;
  CREATE TABLE new_people (id INTEGER PRIMARY KEY, write, migrations);
  INSERT INTO new_people SELECT id, write, migrations FROM people;
  DROP TABLE people;
  ALTER TABLE new_people RENAME TO people`;

const INSERT = 'INSERT INTO people (write, migrations) SELECT ?, count(*) FROM deployments';
const LOOK = 'SELECT (SELECT count(*) FROM deployments), * FROM people LIMIT 1';

/** See the file's comment. */
export const migrations: Workload = { name: 'migrations', level: 1, create };

/** It would show if any part of it ran twice, or without the others. */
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

/** The columns behind the first three, after so many migrations. */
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

  /** One text under all schemas: what nodes and clients keep of it has to follow them. */
  async function look(actor: Actor): Promise<void> {
    const options = { consistency: actor.anyConsistency(), cache: actor.random.chance(0.5) };
    const result = await actor.attempt('looks', unlessTooOld(actor.db.queryRaw(LOOK, [], options)));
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

  /** The last file fails at its end if it is new, and is another one than the cluster's if it is not. */
  async function blunder(actor: Actor): Promise<void> {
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
      ...actors(context, 'reader', 2, look),
      ...actors(context, 'deployer', 2, async (actor) => {
        await actor.random.pick([deploy, deploy, blunder])(actor);
        await context.sleep(actor.random.below(1000));
      }),
    ],
    async check() {
      const db = context.connect();
      // Beyond whatever a call of unknown outcome may still apply.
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
