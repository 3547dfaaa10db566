/**
 * `db.share` and its inspection. The checks are reads, so their messages are not replicated state. The
 * write then fails with `CONFLICT` if the schema or the stored definition is no longer the one that was checked.
 */

import type { Client, ReadOptions } from '../../../../client/contract.ts';
import type { CallLimits, Driver } from '../../../../client/driver.ts';
import { statementOf } from '../../../../client/results.ts';
import { startCountdown } from '../../../../util/deadline.ts';
import { badRequest, QuorliteError } from '../../../../util/error.ts';
import { HAS_SHARING, READ_SHARING } from '../../../../wire/action-tables.ts';
import { releaseOf } from '../../../../wire/feature-level.ts';
import { Op, writeOperation } from '../../../../wire/operation.ts';
import type { CommandOutcome } from '../../../../wire/result.ts';
import * as Since from '../../../../wire/since.ts';
import { fencedReads } from '../../sharing/definition/fenced-sql.ts';
import type { Querying, Rows } from '../../sharing/definition/schema.ts';
import { shapeProblems } from '../../sharing/definition/shape.ts';
import { timeZoneProblems } from '../../sharing/definition/time-zones.ts';
import { breakingChanges, canonicalJson } from '../../sharing/definition/versions.ts';
import { reviewDefinition, type SharingReview } from '../../sharing/definition/warnings.ts';
import type { SharingDefinition } from '../wire/definition.ts';
import type { ShareResult } from './contract.ts';

const MAX_ATTEMPTS = 20;

/** The check of the definition with the highest version, at one version of the schema. */
interface Survey extends SharingReview {
  readonly stored: SharingDefinition | undefined;
  readonly schemaVersion: number;
}

export async function share(
  driver: Driver,
  given: SharingDefinition,
  callLimits: CallLimits,
): Promise<ShareResult> {
  const json = canonicalJson(given);
  const definition: SharingDefinition = JSON.parse(json);
  refuse(shapeProblems(definition));
  const { version } = definition;
  const leftMs = startCountdown(callLimits, () => driver.monotonicMs());
  const limits = (): CallLimits => ({ ...callLimits, timeoutMs: leftMs() });
  for (let attempt = 1; ; attempt++) {
    const { stored, schemaVersion, problems, ...notes } = await run(survey(definition), (sql) =>
      linearizableRead(driver, sql, limits()),
    );
    const replaces = stored?.version ?? 0;
    if (replaces === version && canonicalJson(stored) !== json) {
      throw new QuorliteError(
        'VERSION_MISMATCH',
        `version ${version} of the sharing definition is stored with other content`,
        {
          hint: `nothing was stored; set version: ${version + 1}`,
        },
      );
    }
    const isComparable = stored !== undefined && shapeProblems(stored).length === 0;
    if (replaces <= version)
      refuse([...problems, ...(isComparable ? breakingChanges(stored, definition) : [])]);
    if (replaces >= version) return { version: replaces, changed: false, ...notes };
    refuse(timeZoneProblems(definition));

    // A node that has just started reports the current feature level only after a read.
    await requireSupport(driver, definition, isComparable ? stored : undefined, limits());
    const operation = { op: 'share', definition: json, replaces, schemaVersion } as const;
    const outcome = await new Promise<CommandOutcome>((done) =>
      driver.write((out) => writeOperation(out, operation), limits(), done, Op.share),
    );
    if (outcome.ok) {
      if (statementOf(outcome.result).rowsAffected > 0) return { version, changed: true, ...notes };
    } else if (outcome.error.code !== 'CONFLICT') throw outcome.error;
    if (attempt === MAX_ATTEMPTS) throw keepsChanging();
  }
}

/** Checks the stored definition against the current schema. Null if the database has none. */
export async function inspectSharing(
  client: Pick<Client, 'queryRaw'>,
  options?: ReadOptions,
): Promise<(SharingReview & { readonly definition: SharingDefinition }) | null> {
  const read = { ...options, integers: 'auto', cache: false } as const;
  const query = (sql: string): Promise<{ rows: Rows }> => client.queryRaw(sql, [], read);
  if ((await query(HAS_SHARING)).rows.length === 0) return null;
  const { stored, schemaVersion: _, ...review } = await run(survey(), query);
  return stored ? { definition: stored, ...review } : null;
}

/** Storing a definition also changes the schema's version, so equal versions show that all reads agree. */
function* survey(given?: SharingDefinition): Querying<Survey> {
  for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt++) {
    const schemaVersion = yield* readSchemaVersion();
    const [row] = (yield HAS_SHARING).length > 0 ? yield READ_SHARING : [];
    const stored = row && parseStored(row);
    const newest = given && given.version >= (stored?.version ?? 0) ? given : stored;
    const check = yield* reviewDefinition(newest!);
    if (schemaVersion === (yield* readSchemaVersion())) return { ...check, stored, schemaVersion };
  }
  throw keepsChanging();
}

/** A drop-in driver can store anything. The checks then report it, and a higher version replaces it. */
function parseStored([version, json]: readonly unknown[]): SharingDefinition {
  try {
    return { ...JSON.parse(json as string), version };
  } catch {
    return { version } as SharingDefinition;
  }
}

function* readSchemaVersion(): Querying<number> {
  const [row] = yield 'PRAGMA schema_version';
  return (row![0] as number) >>> 0;
}

async function run<T>(
  steps: Querying<T>,
  query: (sql: string) => Promise<{ readonly rows: Rows }>,
): Promise<T> {
  let step = steps.next();
  while (!step.done) {
    step = await query(step.value).then(
      ({ rows }) => steps.next(rows),
      (error) => steps.throw(error),
    );
  }
  return step.value;
}

function linearizableRead(
  driver: Driver,
  sql: string,
  limits: CallLimits,
): Promise<{ readonly rows: Rows }> {
  const query = {
    sql,
    params: undefined,
    consistency: 'linearizable',
    minIndex: undefined,
  } as const;
  return new Promise((resolve, reject) => {
    driver.query(query, limits, (error, result) => (error ? reject(error) : resolve(result!)));
  });
}

async function requireSupport(
  driver: Driver,
  definition: SharingDefinition,
  stored: SharingDefinition | undefined,
  limits: CallLimits,
): Promise<void> {
  const { features, engines } = await driver.status(limits);
  const hasReads = Object.values(definition.actions).some(({ reads }) => reads !== undefined);
  if (hasReads && features.level < Since.fencedReads) {
    throw new QuorliteError('NOT_SUPPORTED', `reads needs feature level ${Since.fencedReads}`, {
      hint: `nothing was stored; upgrade all nodes to ${releaseOf(Since.fencedReads)}, and until then name those tables in unfenced`,
    });
  }
  if (features.level < Since.fencedReads) refuseNewReads(definition, stored);
  if (engines?.current.startsWith('sqljs')) {
    throw new QuorliteError('NOT_SUPPORTED', 'the engine sqljs cannot fence actions', {
      hint: 'nothing was stored; switch to the engine sqlite',
    });
  }
}

/** An unchanged action is accepted, because it reads nothing that it did not read before. */
function refuseNewReads(next: SharingDefinition, stored: SharingDefinition | undefined): void {
  for (const [name, action] of Object.entries(next.actions)) {
    const isStored = stored && canonicalJson([stored.actions[name]]) === canonicalJson([action]);
    const known = isStored ? fencedReads(action, stored) : [];
    const tables = fencedReads(action, next).filter((table) => !known.includes(table));
    if (tables.length === 0) continue;
    throw new QuorliteError(
      'NOT_SUPPORTED',
      `action ${name} reads ${tables.join(', ')}, and would see other groups' rows below feature level ${Since.fencedReads}`,
      {
        hint: `nothing was stored; first upgrade all nodes to ${releaseOf(Since.fencedReads)}, and remove the option featureLevel`,
      },
    );
  }
}

function refuse(problems: readonly string[]): void {
  if (problems.length > 0)
    throw badRequest(
      ['the sharing definition is invalid:', ...problems].join('\n- '),
      'nothing was stored',
    );
}

function keepsChanging(): QuorliteError {
  return new QuorliteError(
    'CONFLICT',
    'the schema kept changing while the sharing definition was checked',
    {
      hint: 'nothing was stored; try again after the migration',
    },
  );
}
