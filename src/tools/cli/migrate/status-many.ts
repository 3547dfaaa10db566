/** `quorlite migrate status --prefix`: one line for each of many databases. */
import { oneLine } from '../../../util/control-characters.ts';
import { QuorliteError } from '../../../util/error.ts';
import { ExitCode } from '../command.ts';
import { printTable, rightAligned } from '../table.ts';
import type { Comparer, Comparison } from './compare.ts';
import { databasesWith } from './many.ts';
import type { Cluster } from './rehearse.ts';

interface Summary {
  /** The highest applied migration, or null. */
  readonly current: number | null;
  readonly pending: readonly number[];
  readonly problems: readonly string[];
}

/** Resolves to the exit code. */
export async function statusOfMany(
  cluster: Cluster,
  prefix: string,
  compare: Comparer,
  concurrency: number,
): Promise<number> {
  const { output } = cluster;
  const names = await databasesWith(cluster, prefix);
  const summaries = new Map<string, Summary>();
  const unread = names.values();
  async function work(): Promise<void> {
    for (const name of unread) {
      const comparison = await compareWith(cluster, name, compare);
      if (comparison !== null) summaries.set(name, summaryOf(comparison));
    }
  }
  await Promise.all(Array.from({ length: concurrency }, work));
  const databases = names.flatMap((database) => {
    const summary = summaries.get(database);
    return summary ? [{ database, ...summary }] : [];
  });
  output.result({ databases }, () => {
    const rows = databases.map(({ database, current, pending }) => [
      database,
      String(current ?? ''),
      String(pending.length),
    ]);
    const columns = ['database', ...rightAligned('current', 'pending')];
    printTable(output, columns, rows, `no database has the prefix "${prefix}"`);
    for (const { database, problems } of databases)
      for (const text of problems)
        output.line(output.paint('bad', `${database}: ${oneLine(text)}`));
  });
  return databases.some(({ problems }) => problems.length > 0) ? ExitCode.failed : ExitCode.ok;
}

/** Null if the database was deleted after it was listed. */
async function compareWith(
  { client, calls }: Cluster,
  name: string,
  compare: Comparer,
): Promise<Comparison | null> {
  const database = client.database(name);
  try {
    return await compare(database, calls);
  } catch (error) {
    if (error instanceof QuorliteError && error.code === 'NOT_FOUND') return null;
    throw error;
  } finally {
    await database.close();
  }
}

function summaryOf({ compared, problems }: Comparison): Summary {
  const applied = compared.filter(
    ({ state, appliedAt }) => state === 'applied' || appliedAt !== null,
  );
  return {
    current: applied.at(-1)?.id ?? null,
    pending: compared.filter(({ state }) => state === 'pending').map(({ id }) => id),
    problems,
  };
}
