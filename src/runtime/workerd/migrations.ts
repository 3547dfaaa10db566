/** Applies the migrations and the sharing definition of a standalone database when its node starts. */

import type { SharingDefinition } from '../../client/contract.ts';
import { createEmbeddedClient } from '../../client/embedded.ts';
import { checkMigrations } from '../../client/writes.ts';
import { findInvalidated } from '../../features/devices/sharing/client/invalidated.ts';
import { canonicalJson, onlyExtends } from '../../features/devices/sharing/definition/versions.ts';
import type { NodeService, QueryResult } from '../../node/contract.ts';
import { writeOf } from '../../node/writes/encode-command.ts';
import {
  type DroppedTrigger,
  describeDroppedTriggers,
  findDroppedTriggers,
  READ_TRIGGERS,
  scriptsOf,
} from '../../sql/dropped-triggers.ts';
import { restarting } from '../../util/deadline.ts';
import { asQuorliteError, QuorliteError } from '../../util/error.ts';
import { HAS_SHARING, READ_SHARING } from '../../wire/action-tables.ts';
import type { Migration } from '../../wire/operation.ts';
import { applyDrizzle, type DrizzleMigrations, readDrizzle } from '../migrators/drizzle.ts';
import {
  checkFiles,
  type Migrated,
  type MigrationClient,
  type MigrationFile,
  recordApplied,
} from '../migrators/ledger.ts';
import { applyWrangler } from '../migrators/wrangler.ts';
import type { DeployResult } from './deployment.ts';
import type { ObjectNode } from './object-server.ts';

const LIMITS = restarting(10_000);

/** Applies the pending migrations. With none pending it only reads: writes are billed, and would schedule a backup. */
export type Migrator = (node: ObjectNode) => Promise<void>;

/** Wrangler's migration files in order, alone or with the `migrations_table` of Wrangler's configuration. */
export type WranglerMigrations =
  | readonly MigrationFile[]
  | { readonly migrations: readonly MigrationFile[]; readonly migrationsTable: string };

/** Returns null for an empty list. Throws `CONFIG_INVALID` for a value that is in no known format. */
export function migratorOf(
  given: readonly Migration[] | DrizzleMigrations | WranglerMigrations,
): Migrator | null {
  if (isWranglerList(given)) return withClient((client) => applyFiles(client, given));
  const { migrations, migrationsTable } = Object(given);
  if (isWranglerList(migrations))
    return withClient((client) => applyFiles(client, migrations, migrationsTable));
  // A mistake within a list counts as a failed migration, so administrators can still use the database.
  if (Array.isArray(given))
    return given.length === 0 ? null : (node) => applyList(node, checkMigrations(given));
  try {
    const source = given as DrizzleMigrations;
    const listing = readDrizzle(source);
    return withClient((client) => applyDrizzle(client, listing, source));
  } catch (cause) {
    const isRecognized = Object.hasOwn(Object(given), 'migrations');
    const problem = isRecognized ? (cause as Error).message : 'they are in no known format';
    throw new QuorliteError(
      'CONFIG_INVALID',
      `the migrations of this Durable Object class are invalid, so the database did not start: ${problem}`,
      {
        hint: "set migrations to [{ id, name, sql }], to Wrangler's files as [{ name, sql }], or to the default export of drizzle-kit's migrations.js",
        outcome: 'not-applied',
        cause,
      },
    );
  }
}

function isWranglerList(given: unknown): given is readonly MigrationFile[] {
  if (!Array.isArray(given) || given.length === 0) return false;
  return given.every((file) => file?.id === undefined && String(file?.name).endsWith('.sql'));
}

function withClient(apply: (client: MigrationClient) => Promise<Migrated>): Migrator {
  return async (node) => {
    const client = createEmbeddedClient(node.service, { platform: node.platform });
    const { droppedTriggers = [] } = await apply(client).finally(() => client.close());
    logDropped(node, droppedTriggers);
  };
}

function logDropped({ service, logger }: ObjectNode, triggers: readonly DroppedTrigger[]): void {
  if (triggers.length === 0) return;
  const database = service.status().clusterId;
  logger.warn('migration dropped triggers', {
    database,
    warning: describeDroppedTriggers(triggers),
  });
}

async function applyFiles(
  client: MigrationClient,
  files: readonly MigrationFile[],
  migrationsTable?: string,
): Promise<Migrated> {
  const migrated = await applyWrangler(client, checkFiles(files), {
    migrationsTable,
    dialect: 'd1',
  });
  // Clients may require the newest file, although D1 applied it before the import.
  await recordApplied(client, files.at(-1)!.name);
  return migrated;
}

/** Never rejects. After a failure the database keeps the schema that it has, so that its data can be repaired or exported. */
export async function deploy(
  node: ObjectNode,
  migrator: Migrator | null,
  sharing?: SharingDefinition,
): Promise<DeployResult> {
  const { service } = node;
  const schemaBefore = migrator && (await schemaVersionOf(service));
  const migrationError = await errorOf(node, 'migration failed: serving only administrators', () =>
    migrator?.(node),
  );
  let undeployedActions: readonly string[] = [];
  const sharingError = await errorOf(node, 'sharing failed: actions and pulls wait', async () => {
    if (sharing) undeployedActions = await applySharing(node, sharing, migrationError === null);
  });
  // After `share`, which usually repairs what the migrations of its release have invalidated.
  if (migrator && schemaBefore !== (await schemaVersionOf(service))) await logInvalidated(node);
  return { migrationError, isInForce: sharingError === null, undeployedActions };
}

/** Logs the error too. */
async function errorOf(
  { service, logger }: ObjectNode,
  failure: string,
  step: () => Promise<void> | undefined,
): Promise<QuorliteError | null> {
  try {
    await step();
    return null;
  } catch (thrown) {
    const error = asQuorliteError(thrown);
    const { code, message, hint } = error;
    const database = service.status().clusterId;
    logger.error(failure, { database, code, error: message, ...(hint && { hint }) });
    return error;
  }
}

async function schemaVersionOf(service: NodeService): Promise<unknown> {
  const result = await query(service, 'PRAGMA schema_version').catch(() => null);
  return result?.rows[0]?.[0];
}

async function logInvalidated({ service, platform, logger }: ObjectNode): Promise<void> {
  const client = createEmbeddedClient(service, { platform });
  const invalidated = await findInvalidated(client);
  await client.close();
  if (invalidated === undefined) return;
  logger.error('the sharing definition does not fit the migrated schema', {
    database: service.status().clusterId,
    tables: invalidated.tables,
    actions: invalidated.actions.join(),
    error: invalidated.problems.join('; '),
  });
}

async function applyList(node: ObjectNode, migrations: readonly Migration[]): Promise<void> {
  const { service } = node;
  const applied = await appliedIds(service);
  const pending = migrations.filter(({ id }) => !applied.has(id));
  if (pending.length === 0) return;
  const triggers = (await query(service, READ_TRIGGERS)).rows.map(String);
  await new Promise<void>((resolve, reject) => {
    service.write({ ...LIMITS, ...writeOf({ op: 'migrate', migrations }) }, (outcome) =>
      outcome.ok ? resolve() : reject(outcome.error),
    );
  });
  logDropped(node, findDroppedTriggers(triggers, scriptsOf(pending)));
}

/** Throws unless the rules of `sharing` are in force afterwards. Returns the stored actions that it lacks. */
async function applySharing(
  { service, platform, logger }: ObjectNode,
  sharing: SharingDefinition,
  isMigrated: boolean,
): Promise<string[]> {
  const exists = (await query(service, HAS_SHARING)).rows.length > 0;
  const [version, stored] = (exists && (await query(service, READ_SHARING)).rows[0]) || [];
  // `share` would not write either, but its checks would slow every wake.
  if (stored === canonicalJson(sharing)) return [];
  // A rollback cannot lower the version, because devices may have queued calls under the higher one.
  if (Number(version) > sharing.version) {
    const newer: SharingDefinition = JSON.parse(stored as string);
    if (onlyExtends(newer, sharing)) {
      const added = Object.keys(newer.actions).filter(
        (one) => !Object.hasOwn(sharing.actions, one),
      );
      if (added.length > 0) {
        logger.warn('calls wait for actions that the deployed sharing definition lacks', {
          database: service.status().clusterId,
          actions: added.join(),
          hint: `deploy them, or list them as retired in version ${Number(version) + 1}`,
        });
      }
      return added;
    }
    throw new QuorliteError(
      'VERSION_MISMATCH',
      `version ${version} of the sharing definition is stored, and shares more data or has other rules than the deployed version ${sharing.version}`,
      {
        hint: `nothing was stored; deploy the rules that you want as version ${Number(version) + 1}`,
      },
    );
  }
  if (!isMigrated) {
    throw new QuorliteError('NOT_READY', 'the definition may rely on the failed migration', {
      hint: 'nothing was stored; fix the migration',
    });
  }
  const client = createEmbeddedClient(service, { platform });
  const { warnings = [] } = await client.share(sharing).finally(() => client.close());
  for (const warning of warnings) logger.warn('sharing definition', { warning });
  return [];
}

async function appliedIds(service: NodeService): Promise<Set<unknown>> {
  const tables = await query(
    service,
    "SELECT 1 FROM sqlite_schema WHERE name = 'quorlite_migrations'",
  );
  if (tables.rows.length === 0) return new Set();
  return new Set((await query(service, 'SELECT id FROM quorlite_migrations')).rows.flat());
}

function query(service: NodeService, sql: string): Promise<QueryResult> {
  return new Promise((resolve, reject) => {
    service.query({ ...LIMITS, sql, consistency: 'linearizable' }, (error, result) =>
      result ? resolve(result) : reject(error),
    );
  });
}
