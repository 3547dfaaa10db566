/** Rehearses migrations on a temporary fork, and removes the forks that killed rehearsals left. */

import { randomBytes } from 'node:crypto';
import type { CallOptions, Client } from '../../../client/contract.ts';
import type { DroppedTrigger } from '../../../sql/dropped-triggers.ts';
import { amendError, asQuorliteError } from '../../../util/error.ts';
import { REHEARSAL_PREFIX } from '../../../wire/databases.ts';
import { reasonOf } from '../errors.ts';
import type { Output } from '../output.ts';
import type { Comparison } from './compare.ts';
import { requireValidSharing } from './sharing.ts';

/** A younger fork may belong to a rehearsal that is still running. */
const ABANDONED_MS = 24 * 3_600_000;
/** Follows the prefix: the start in Unix milliseconds, and a random part. */
const FORK_SUFFIX = /^(\d+)\.[\da-f]{16}$/;

export interface Cluster {
  readonly client: Client;
  readonly output: Output;
  /** For the catalog. It has no signal, so that an interrupted rehearsal still deletes its fork. */
  readonly calls: CallOptions;
}

/** The result of a rehearsal or a dry run. */
export interface Rehearsed {
  /** The duration of the migrations. */
  readonly ms: number;
  readonly droppedTriggers?: readonly DroppedTrigger[];
}

export async function rehearse(
  cluster: Cluster,
  database: string,
  comparison: Comparison,
  options: CallOptions,
): Promise<Rehearsed> {
  const { client, calls } = cluster;
  const name = `${REHEARSAL_PREFIX}${Date.now()}.${randomBytes(8).toString('hex')}`;
  try {
    await client.databases.fork(database, name, calls);
  } catch (error) {
    if (asQuorliteError(error).outcome !== 'not-applied') await deleteFork(cluster, name);
    throw error;
  }
  const fork = client.database(name);
  const begun = performance.now();
  const elapsed = (): number => Math.round(performance.now() - begun);
  try {
    const { droppedTriggers } = await comparison.apply(fork, options);
    const ms = elapsed();
    await requireValidSharing(fork, options);
    return { ms, ...(droppedTriggers && { droppedTriggers }) };
  } catch (error) {
    throw amendError(asQuorliteError(error), {
      outcome: 'not-applied',
      hint: `the rehearsal stopped after ${elapsed()} ms; the database "${database}" was not changed`,
    });
  } finally {
    await deleteFork(cluster, name);
    await fork.close();
  }
}

/** Reports a failure instead of throwing it, which would hide the rehearsal's result. */
async function deleteFork({ client, output, calls }: Cluster, name: string): Promise<boolean> {
  try {
    return await client.databases.delete(name, calls);
  } catch (error) {
    warn(output, `the fork ${name} may still exist (${reasonOf(error)}). ${howToDelete(name)}`);
    return false;
  }
}

/** Deletes the abandoned forks of other rehearsals, and reports those that may be in use. */
export async function sweepForks(cluster: Cluster): Promise<void> {
  const { client, output, calls } = cluster;
  for (const { name } of await client.databases.list({ ...calls, prefix: REHEARSAL_PREFIX })) {
    const startedAt = FORK_SUFFIX.exec(name.slice(REHEARSAL_PREFIX.length))?.[1];
    if (startedAt === undefined) continue;
    if (Date.now() - Number(startedAt) < ABANDONED_MS)
      warn(
        output,
        `another rehearsal is running, or was killed and left its fork. ${howToDelete(name)}`,
      );
    else if (await deleteFork(cluster, name))
      warn(output, `deleted ${name}, the fork of a rehearsal that did not finish`);
  }
}

function howToDelete(name: string): string {
  return `To delete it: quorlite databases delete ${name} --yes`;
}

function warn(output: Output, warning: string): void {
  if (output.json) output.note(JSON.stringify({ warning }));
  else output.note(warning, 'warn');
}
