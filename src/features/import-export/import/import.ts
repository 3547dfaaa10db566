/**
 * Entry point of an import (decision 0030). The phases are read, plan, stage, check, publish and
 * sweep. After a transient failure, staged data is retained so that the import can resume.
 */

import type { Client } from '../../../client/contract.ts';
import type {
  ImportFile,
  ImportInput,
  ImportOptions,
  ImportResult,
} from '../../../client/import-contract.ts';
import type { ImportDeps } from '../../../client/importer.ts';
import { amendError, asQuorliteError, type ErrorCode, QuorliteError } from '../../../util/error.ts';
import { BINDING_MARK_AT, bindingMark, dumpEnd } from '../../../wire/binding-mark.ts';
import { isDatabaseProtected } from '../../../wire/databases.ts';
import { ClusterClient, type UnfinishedImport } from './cluster-client.ts';
import { Inputs } from './input.ts';
import { Job } from './job.ts';
import { probe } from './load/probe-schema.ts';
import { identify, openInput } from './open-source.ts';
import { checkOptions } from './options.ts';
import { yieldingFile } from './source.ts';
import { copyPages } from './sqlite/copy-pages.ts';
import { HEADER_BYTES, MAGIC } from './sqlite/pages.ts';

const USER_TABLES = `SELECT count(*) FROM sqlite_schema WHERE type = 'table'
  AND name NOT GLOB 'sqlite_*' AND name NOT GLOB 'quorlite_*'`;

/** The same input would fail again with these errors, so its staged data is deleted. */
const FINAL: readonly ErrorCode[] = [
  'BAD_REQUEST',
  'SQL_ERROR',
  'SQL_CONSTRAINT',
  'SQL_NOT_ALLOWED',
];

/** Implements `Client.import`. */
export async function runImport(
  means: ImportDeps,
  input: ImportInput,
  options: ImportOptions = {},
): Promise<ImportResult> {
  checkOptions(options);
  const cluster = new ClusterClient(means.client, means.driver, options);
  const inputs = new Inputs(means.spool, options.signal);
  try {
    const file = await inputs.open(
      input,
      options.name ?? (input as Partial<ImportFile> | null)?.name ?? 'input',
    );
    const wal = options.wal && (await inputs.open(options.wal, `${file.name}-wal`));
    const applyBinding = await planBinding(means.client, cluster, file, options);
    const result = options.pages
      ? await importPages(means, cluster, [file, wal], options)
      : await importFile(cluster, yieldingFile(cluster, file), wal && yieldingFile(cluster, wal), {
          ...options,
          name: file.name,
          tableFiles: options.tableFiles?.map((one) => yieldingFile(cluster, one)),
        });
    return { ...result, notes: [...result.notes, ...(await applyBinding())] };
  } catch (error) {
    throw asQuorliteError(error, 'not-applied');
  } finally {
    await inputs.close();
  }
}

/** Implements `Client.discardImport`. */
export async function discardImport(
  means: ImportDeps,
  options: ImportOptions = {},
): Promise<boolean> {
  const cluster = new ClusterClient(means.client, means.driver, options);
  const unfinished = await cluster.unfinished();
  if (unfinished !== null) await cluster.sweep(unfinished.id);
  return unfinished !== null;
}

async function importPages(
  means: ImportDeps,
  cluster: ClusterClient,
  files: readonly [ImportFile, ImportFile | undefined],
  options: ImportOptions,
): Promise<ImportResult> {
  const result = await copyPages(means, cluster, files, options);
  return options.dryRun ? result : { ...result, notes: await probe(cluster, () => true) };
}

async function importFile(
  cluster: ClusterClient,
  file: ImportFile,
  wal: ImportFile | undefined,
  options: ImportOptions,
): Promise<ImportResult> {
  const unfinished = await cluster.unfinished();
  const id = await identify(wal ? [file, wal] : [file, ...(options.tableFiles ?? [])], options);
  const reading = await openInput(cluster, file, wal, options);
  const earlier = options.dryRun ? null : await resumeOrSweep(cluster, unfinished, id, options);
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
  options.onPlan?.(job.publicPlan);
  if (options.dryRun) return job.dryRun();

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

/**
 * Returns the earlier attempt at the same input, if any, and sweeps a stale one. Throws `CONFLICT`
 * while another import is unfinished.
 */
async function resumeOrSweep(
  cluster: ClusterClient,
  unfinished: UnfinishedImport | null,
  id: string,
  { restart }: ImportOptions,
): Promise<UnfinishedImport | null> {
  if (unfinished === null) return null;
  if (unfinished.id === id && unfinished.state !== 'discarded' && !restart) return unfinished;
  if (unfinished.state === 'loading' && !restart) {
    throw new QuorliteError(
      'CONFLICT',
      `another import is unfinished: ${unfinished.name}, with different content or options`,
      {
        retryable: false,
        hint: 'wait for it to finish, run it again, or discard it with `restart`',
      },
    );
  }
  await cluster.sweep(unfinished.id);
  return null;
}

/** Sets the error's outcome and hint, and deletes the import if it cannot be resumed. */
async function afterFailure(
  cluster: ClusterClient,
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
  const isFinal = FINAL.includes(error.code) || isDatabaseProtected(error);
  // If this fails, the next import deletes or reports the leftovers.
  if (isFinal) await cluster.sweep(id).catch(() => {});
  const next =
    isFinal || error.code === 'CONFLICT' ? '' : ' yet: run the same import again to resume';
  const hint = [error.hint, `nothing was imported${next}`].filter(Boolean).join('; ');
  return amendError(error, { outcome: 'not-applied', hint });
}

/**
 * Applies the `numberBinding` that an export carries. With another one, the D1 and Prisma adapters miss numbers in TEXT columns.
 *
 * Call it before the import, and its result afterwards, which returns the notes. The setting applies to all databases, so it
 * changes only in a cluster that had no other data.
 */
async function planBinding(
  client: Client,
  cluster: ClusterClient,
  file: ImportFile,
  { dryRun, signal, timeoutMs }: ImportOptions,
): Promise<() => Promise<string[]>> {
  const wanted = await bindingOf(file);
  const own = wanted === undefined ? undefined : ((await cluster.settings())['numberBinding'] ?? 0);
  if (wanted === undefined || wanted === own) return async () => [];
  const difference = `${file.name} was exported with ${bindingMark(wanted)}, but this cluster has ${own}, so lookups of the D1 and Prisma adapters can miss numbers in TEXT columns: convert those values, or run quorlite settings ${bindingMark(wanted)}, which affects all databases`;
  // Listing the databases and changing a setting need rights that an import does not.
  const databases = await client.databases.list({ limit: 2, signal, timeoutMs }).catch(() => null);
  if (databases?.length !== 1 || (await cluster.number(USER_TABLES)) > 0)
    return async () => [difference];
  const changed = `the cluster setting numberBinding ${dryRun ? 'would be' : 'is'} changed to ${wanted}, as in the exported cluster; restart applications that already use the D1 or Prisma adapter`;
  return async () => {
    if (dryRun) return [changed];
    return cluster.settings({ numberBinding: wanted }).then(
      () => [changed],
      () => [difference],
    );
  };
}

/** Undefined unless the file is an export of release 0.7 or later. */
async function bindingOf(file: ImportFile): Promise<number | undefined> {
  const textAt = async (offset: number): Promise<string> =>
    String.fromCharCode(...(await file.read(offset, Math.min(HEADER_BYTES, file.size))));
  const start = await textAt(0);
  const end = start.startsWith('PRAGMA') ? await textAt(Math.max(0, file.size - HEADER_BYTES)) : '';
  return [0, 1].find((binding) =>
    start.startsWith(MAGIC)
      ? start.startsWith(bindingMark(binding), BINDING_MARK_AT)
      : end.replaceAll('\r', '').endsWith(dumpEnd(binding)),
  );
}
