/** Finds the database that a request names, in the running cluster and in a replayed backup. */

import { PAGE_SIZE } from '../../../wasm/page-store.ts';
import type { BoundDatabase } from '../../node/backup-contract.ts';
import { machineOf } from '../../node/in-database.ts';
import { applyAt, fastForward } from '../../node/recovery/fast-forward.ts';
import { areRelated } from '../../node/recovery/successor-cluster.ts';
import type { RestorePoint, RestoreRequest, RestoreResult } from '../../node/restore-contract.ts';
import type { StateMachine } from '../../state-machine/contract.ts';
import { mayBeForeign } from '../../state-machine/history/numbering.ts';
import type { DatabaseRecord } from '../../state-machine/modules/databases.ts';
import { amendError, badRequest, QuorliteError } from '../../util/error.ts';
import { databaseNameIn, MAIN, MAIN_ID, noSuchDatabase } from '../../wire/databases.ts';
import { ABORT } from '../../wire/modules/moves.ts';
import type { Replayed } from './replay.ts';

type Request = Pick<RestoreRequest, 'database'> & BoundDatabase;
/** One database of a replayed backup. */
export type ReplayedDatabase = Pick<Replayed, 'machine' | 'report'> &
  Partial<Pick<Replayed, 'endIndex'>>;

/** Throws `BAD_REQUEST`, `NOT_FOUND`. */
export function requestedName(main: StateMachine, { database, databaseId }: Request): string {
  if (!databaseId) return databaseNameIn(database ?? MAIN);
  const { name } = machineOf(main, databaseId).database;
  if (databaseNameIn(database ?? name) === name) return name;
  throw badRequest(
    `the request names the database "${database}", but its client or URL selects "${name}"`,
    'nothing was changed: name the database only once',
  );
}

/** The database that a restore changes. Throws `BAD_REQUEST`, `NOT_FOUND`. */
export function restoreTarget(main: StateMachine, request: Request): DatabaseRecord {
  const name = requestedName(main, request);
  const target = main.databases.find(name);
  if (target !== undefined) return target.database;
  throw amendError(noSuchDatabase(name), {
    hint: `nothing was changed: to recover a deleted database, run quorlite databases fork ${name} ${name} --at TIME`,
  });
}

/** Refuses a point whose index names no cluster, if this cluster and another have both returned it for the database. */
export function requireOwnIndex(
  { index, cluster }: RestorePoint,
  machine: StateMachine | undefined,
  own: string,
): void {
  const numbering = machine?.modules?.numbering;
  if (index === undefined || cluster !== undefined || numbering === undefined) return;
  if (!mayBeForeign(index, numbering)) return;
  const message = `the database was moved or restored, and index ${index} may belong to another cluster`;
  throw new QuorliteError('INDEX_GONE', message, {
    hint: `nothing was changed: select the cluster that returned it, such as this one with --cluster ${own}`,
  });
}

/** A database that had moved away still has the data of its cutover, so the replay reopens it. Throws `NOT_FOUND`. */
export async function databaseIn(replayed: ReplayedDatabase, name: string): Promise<StateMachine> {
  const { databases } = replayed.machine;
  const { id, outgoing } = recordIn(replayed, name);
  if (outgoing?.committedAt !== undefined) {
    const main = databases.get(MAIN_ID)!;
    // A restore of `main` that is in progress in the backup would refuse the step.
    await fastForward(main, main.wall);
    await applyAt(main, main.wall, { op: 'call', code: ABORT.code, params: [name, id, null, 1] });
  }
  return machineOf(replayed.machine, id);
}

/** Throws `NOT_FOUND`. */
export function recordIn({ machine, report }: ReplayedDatabase, name: string): DatabaseRecord {
  const found = machine.databases.recordOf(name);
  if (found !== undefined && found.incoming === undefined) return found;
  const point = `at index ${report.index} (${report.at})`;
  if (found !== undefined)
    throw new QuorliteError(
      'NOT_FOUND',
      `the database "${name}" was still being moved here ${point}`,
      {
        hint: 'nothing was changed: choose a later point, or use the backups of the cluster that it came from',
      },
    );
  const message = `there was no database "${name}" ${point}`;
  throw new QuorliteError('NOT_FOUND', message, {
    hint: `nothing was changed: choose a point at which it existed; quorlite log --cluster ${report.cluster} --grep databases. shows when databases were created and deleted`,
  });
}

/**
 * The past state of `target`, a database of the cluster `own`. An earlier database of the same name is refused, because
 * it may have belonged to another tenant. Throws `NOT_FOUND`, `CONFLICT`.
 */
export async function restoreSource(
  replayed: ReplayedDatabase,
  target: DatabaseRecord,
  own: string,
): Promise<ReplayedDatabase> {
  const { databases: _, ...report } = replayed.report;
  const machine = await databaseIn(replayed, target.name);
  const { name, id, createdAt } = machine.database;
  // A restored cluster assigns the ids again that were used after the end of its backup.
  if (areRelated(report.cluster, own) && (id !== target.id || createdAt !== target.createdAt)) {
    const message = `at index ${report.index}, the name "${name}" belonged to another database, which no longer exists`;
    throw new QuorliteError('CONFLICT', message, {
      retryable: false,
      hint: `nothing was changed: to recover that database, run quorlite databases fork ${name} NEW_NAME --cluster ${report.cluster} --index ${report.index}`,
    });
  }
  const bytes = machine.stats()['pages']! * PAGE_SIZE;
  return { machine, report: { ...report, bytes, ...nameField(target) } };
}

/** Results omit the name of `main`. */
export function nameField({ id, name }: DatabaseRecord): Pick<RestoreResult, 'database'> {
  return id === MAIN_ID ? {} : { database: name };
}
