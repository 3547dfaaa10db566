/** The way of an import: read, plan, stage, check, publish, sweep; and what is kept when it fails (decision 0030). */
import type { ImportMeans } from '../client/importer.ts';
import { amendError, asQuorliteError, QuorliteError } from '../wire/error.ts';
import { Cluster, type Unfinished } from './cluster.ts';
import type { ImportFile, ImportInput, ImportOptions, ImportResult } from './contract.ts';
import { Inputs } from './input.ts';
import { Job } from './job.ts';
import { checkOptions } from './options.ts';
import { identify, inTurns, openReading } from './reading.ts';

/** After these the same input would fail again: what was staged is deleted. */
const FINAL = /^(BAD_REQUEST|SQL_ERROR|SQL_CONSTRAINT|SQL_NOT_ALLOWED)$/;

/** `db.import`. */
export async function runImport(
  means: ImportMeans,
  input: ImportInput,
  options: ImportOptions = {},
): Promise<ImportResult> {
  checkOptions(options);
  const cluster = new Cluster(means.client, means.driver, options);
  const inputs = new Inputs(means.spool, options.signal);
  try {
    const file = await inputs.open(
      input,
      options.name ?? (input as Partial<ImportFile> | null)?.name ?? 'input',
    );
    const wal = options.wal && (await inputs.open(options.wal, `${file.name}-wal`));
    return await importFile(cluster, inTurns(cluster, file), wal && inTurns(cluster, wal), {
      ...options,
      name: file.name,
      tableFiles: options.tableFiles?.map((one) => inTurns(cluster, one)),
    });
  } catch (error) {
    throw asQuorliteError(error, 'not-applied');
  } finally {
    await inputs.close();
  }
}

/** `db.discardImport`. */
export async function discardImport(
  means: ImportMeans,
  options: ImportOptions = {},
): Promise<boolean> {
  const cluster = new Cluster(means.client, means.driver, options);
  const unfinished = await cluster.unfinished();
  if (unfinished !== null) await cluster.sweep(unfinished.id);
  return unfinished !== null;
}

async function importFile(
  cluster: Cluster,
  file: ImportFile,
  wal: ImportFile | undefined,
  options: ImportOptions,
): Promise<ImportResult> {
  const found = await cluster.unfinished();
  const id = await identify(wal ? [file, wal] : [file, ...(options.tableFiles ?? [])], options);
  const reading = await openReading(cluster, file, wal, options);
  const earlier = options.dryRun ? null : await makeWay(cluster, found, id, options);
  if (earlier?.state === 'published') {
    const notes = [`an earlier attempt imported all of ${file.name} before it was interrupted`];
    return {
      format: reading.format,
      tables: [],
      limits: [],
      notes,
      resumedRows: 0,
      index: await cluster.sweep(id),
    };
  }
  const job = await Job.plan({ cluster, reading, options, id, earlier });
  options.onPlan?.(job.told);
  if (options.dryRun) return job.rehearse();

  await job.begin();
  let result: ImportResult;
  try {
    await job.load();
    await job.check();
    result = await job.publish();
  } catch (error) {
    throw await afterFailure(cluster, id, job.located(error), job.isPublishing);
  }
  const notes = await job
    .finish()
    .catch(() => ['the staging tables could not be deleted; the next import deletes them']);
  return { ...result, notes: [...result.notes, ...notes] };
}

/** The earlier attempt at the same input, if there is one. Throws `CONFLICT` while another import is unfinished. */
async function makeWay(
  cluster: Cluster,
  found: Unfinished | null,
  id: string,
  { restart }: ImportOptions,
): Promise<Unfinished | null> {
  if (found === null) return null;
  if (found.id === id && found.state !== 'discarded' && !restart) return found;
  if (found.state === 'loading' && !restart) {
    throw new QuorliteError(
      'CONFLICT',
      `another import is unfinished: ${found.name}, with different content or options`,
      {
        retryable: false,
        hint: 'wait for it to finish, run it again, or discard it with `restart`',
      },
    );
  }
  await cluster.sweep(found.id);
  return null;
}

/** Says what became of the import, and deletes it when it cannot go on. */
async function afterFailure(
  cluster: Cluster,
  id: string,
  error: QuorliteError,
  wasPublishing: boolean,
): Promise<QuorliteError> {
  if (wasPublishing && (error.outcome !== 'not-applied' || error.code === 'ABORTED')) {
    return amendError(error, {
      outcome: 'unknown',
      hint: 'either everything or nothing was imported; run the same import again to find out, which is safe',
    });
  }
  const isFinal = FINAL.test(error.code);
  // Whatever is left, the next import deletes it or says so.
  if (isFinal) await cluster.sweep(id).catch(() => {});
  const next =
    isFinal || error.code === 'CONFLICT' ? '' : ' yet: run the same import again to resume';
  const hint = [error.hint, `nothing was imported${next}`].filter(Boolean).join('; ');
  return amendError(error, { outcome: 'not-applied', hint });
}
