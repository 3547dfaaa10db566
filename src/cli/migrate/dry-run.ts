/** Dry-runs migrations on a temporary node with a copy of the cluster's data and settings. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { CallOptions, Client } from '../../client/contract.ts';
import { migrateFiles } from '../../runtime/servers/migration-folder.ts';
import type { MigrationFile } from '../../runtime/servers/read-migrations.ts';
import { SETTINGS } from '../../state-machine/settings.ts';
import { amendError, QuorliteError } from '../../wire/error.ts';
import { loadStartNode } from '../runtime.ts';

/** Resolves to the duration in milliseconds. Without `cluster`, the database starts empty. */
export async function dryRun(
  files: readonly MigrationFile[],
  cluster: Client | null,
  options: CallOptions,
): Promise<number> {
  const folder = temporaryFolder();
  const startNode = await loadStartNode();
  const node = await startNode({ dataDir: join(folder, 'node'), sync: 'os', log: 'silent' });
  try {
    await node.client.ready(options);
    if (cluster) await copy(cluster, node.client, options);
    const begun = performance.now();
    await migrateFiles(node.client, files, options);
    return Math.round(performance.now() - begun);
  } catch (error) {
    if (!(error instanceof QuorliteError)) throw error;
    throw amendError(error, {
      outcome: 'not-applied',
      hint: 'this was a dry run: no cluster was changed',
    });
  } finally {
    await node.shutdown();
  }
}

/** The directory holds a copy of all data, so it is removed on exit, including on a signal. */
function temporaryFolder(): string {
  const folder = mkdtempSync(join(tmpdir(), 'quorlite-migrate-'));
  process.once('exit', () => rmSync(folder, { recursive: true, force: true }));
  process.once('SIGINT', () => process.exit(130)).once('SIGTERM', () => process.exit(143));
  return folder;
}

async function copy(from: Client, to: Client, options: CallOptions): Promise<void> {
  // dateForm cannot be set, and a newer cluster has settings that this release does not know.
  const settings = Object.entries(await from.settings.get(options)).filter(
    ([name]) => name !== 'dateForm' && Object.hasOwn(SETTINGS, name),
  );
  await to.settings.set(Object.fromEntries(settings), options);
  const schema = await from.query('SELECT 1 FROM sqlite_schema LIMIT 1', [], options);
  if (schema.length === 0) return;
  await to.import(from.export(options));
}
