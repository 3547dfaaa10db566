/** Applies the migrations of a standalone database when its node starts. */
import {
  type MigrationTarget,
  needsLevel,
  requireMigrationLevel,
} from '../../client/migration-level.ts';
import { checkMigrations } from '../../client/writes.ts';
import type { NodeService } from '../../node/contract.ts';
import { asQuorliteError } from '../../util/error.ts';
import { type Migration, writeOperation } from '../../wire/operation.ts';
import type { ObjectNode } from './object-server.ts';

const LIMITS = { timeoutMs: 10_000, waitForLongWrites: true } as const;

/**
 * Never rejects. After a failure the database serves with the schema that it has, so that its data can be repaired or
 * exported, and the next start tries again.
 */
export async function migrateAtStart(
  { service, logger }: ObjectNode,
  given: readonly Migration[],
): Promise<void> {
  try {
    const migrations = checkMigrations(given);
    const target = targetOf(service);
    // Reading first keeps a wake free of writes, which are billed and would schedule a backup.
    const applied = await appliedIds(target);
    if (migrations.every(({ id }) => applied.has(id))) return;
    if (migrations.some(needsLevel)) await requireMigrationLevel(migrations, target);
    await new Promise<void>((resolve, reject) => {
      service.write(
        { ...LIMITS, operation: (out) => writeOperation(out, { op: 'migrate', migrations }) },
        (outcome) => (outcome.ok ? resolve() : reject(outcome.error)),
      );
    });
  } catch (error) {
    const { code, message } = asQuorliteError(error);
    const database = service.status().clusterId;
    logger.error('migration failed: serving the previous schema', {
      database,
      code,
      error: message,
    });
  }
}

async function appliedIds(target: MigrationTarget): Promise<Set<unknown>> {
  const tables = await target.query(
    "SELECT 1 FROM sqlite_schema WHERE name = 'quorlite_migrations'",
  );
  if (tables.rows.length === 0) return new Set();
  return new Set((await target.query('SELECT id FROM quorlite_migrations')).rows.flat());
}

function targetOf(service: NodeService): MigrationTarget {
  return {
    status: async () => service.status(),
    query: (sql) =>
      new Promise((resolve, reject) => {
        service.query({ ...LIMITS, sql, consistency: 'linearizable' }, (error, result) =>
          result ? resolve(result) : reject(error),
        );
      }),
  };
}
