/**
 * Keeps migrations away from a cluster whose feature level would misread them. Below level 3 a node runs Down sections,
 * ignores directives and rejects the id 0.
 */
import type { ClusterStatus } from '../node/contract.ts';
import { BASELINE, sectionError, upSectionOf } from '../sql/migration-sections.ts';
import { QuorliteError } from '../util/error.ts';
import type { Migration } from '../wire/operation.ts';
import * as Since from '../wire/since.ts';
import type { CallLimits, Driver } from './driver.ts';

const HAS_TABLE = "SELECT 1 FROM sqlite_schema WHERE name = 'quorlite_migrations'";

export interface MigrationTarget {
  status(): Promise<Pick<ClusterStatus, 'features'>>;
  /** A linearizable read. */
  query(sql: string): Promise<{ readonly rows: readonly (readonly unknown[])[] }>;
}

export function driverTarget(driver: Driver, limits: CallLimits): MigrationTarget {
  const read = {
    params: undefined,
    consistency: 'linearizable',
    minIndex: undefined,
    tables: false,
  } as const;
  return {
    status: () => driver.status(limits),
    query: (sql) =>
      new Promise((resolve, reject) => {
        driver.query({ ...read, sql }, limits, (error, result) =>
          error ? reject(error) : resolve(result!),
        );
      }),
  };
}

/** Throws if one of `migrations` is pending and needs a higher feature level than the cluster has. */
export async function requireMigrationLevel(
  migrations: readonly Migration[],
  target: MigrationTarget,
): Promise<void> {
  if (await hasLevel(target)) return;
  const demanding = migrations.filter(needsLevel);
  if (demanding.length === 0) return;
  const hasTable = (await target.query(HAS_TABLE)).rows.length > 0;
  const rows = hasTable ? (await target.query('SELECT id FROM quorlite_migrations')).rows : [];
  const applied = new Set(rows.map(([id]) => id));
  const pending = demanding.find(({ id }) => !applied.has(id));
  // A node that has just started reports the current level only after a read.
  if (pending !== undefined && !(await hasLevel(target))) throw refusal(pending);
}

/** Whether a node below feature level 3 would misread the migration. */
export function needsLevel({ id, sql }: Migration): boolean {
  if (id === 0) return true;
  if (sql.startsWith(BASELINE)) return false;
  const { hasDown, problem } = upSectionOf(sql);
  return hasDown || problem !== null;
}

async function hasLevel(target: MigrationTarget): Promise<boolean> {
  return ((await target.status()).features?.level ?? 1) >= Since.migrationSections;
}

function refusal({ id, name, sql }: Migration): QuorliteError {
  const problem = id === 0 ? null : upSectionOf(sql).problem;
  if (problem !== null) return sectionError(`${id} "${name}"`, problem);
  const [what, remedy] =
    id === 0 ? ['the id 0', 'number the migrations from 1'] : ['a Down section', 'delete it'];
  return new QuorliteError(
    'NOT_SUPPORTED',
    `migration ${id} "${name}" has ${what}, which needs feature level ${Since.migrationSections}`,
    { hint: `nothing was applied; ${remedy}, or upgrade all nodes to Quorlite 0.3 or newer` },
  );
}
