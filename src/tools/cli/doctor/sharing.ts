/** Checks the stored sharing definitions against the current schemas. */
import type { Client, ReadOptions } from '../../../client/contract.ts';
import { inspectSharing } from '../../../features/devices/sharing/client/share.ts';
import { misfitsOf } from '../../../features/devices/sharing/definition/misfits.ts';
import { asQuorliteError } from '../../../util/error.ts';
import { MAIN } from '../../../wire/databases.ts';
import { type Target, withClient } from '../connection.ts';
import { reasonOf } from '../errors.ts';
import { counted } from '../shell/tally.ts';
import { total } from '../survey/scrape.ts';
import type { Survey } from '../survey/survey.ts';
import { type Finding, finding } from './finding.ts';

/** Each check opens a database, which may close one that is in use. */
const MAX_DATABASES = 100;

export async function checkSharing({ best }: Survey, target: Target): Promise<Finding[]> {
  if (best.status.leader === null) return [];
  const hasNamed = (total(best.samples, 'databases') ?? 1) > 1;
  // Stale reads do not wait for a cluster that is losing its quorum.
  return withClient(target, (db, { timeoutMs }) =>
    checkDefinitions(db, hasNamed, { timeoutMs, consistency: 'stale' }),
  ).catch(unchecked);
}

async function checkDefinitions(
  db: Client,
  hasNamed: boolean,
  options: ReadOptions,
): Promise<Finding[]> {
  const listed = hasNamed ? await db.databases.list({ ...options, limit: MAX_DATABASES }) : [];
  const findings: Finding[] = [];
  let valid = 0;
  for (const name of new Set([MAIN, ...listed.map(({ name }) => name)])) {
    try {
      const sharing = await inspectSharing(db.database(name), options);
      if (sharing?.problems.length === 0) valid++;
      for (const problem of sharing?.problems ?? [])
        findings.push(
          finding(
            'sharing',
            'fail',
            misfitsOf([problem]).tables
              ? `devices of ${name} cannot sync: ${problem}`
              : `calls in ${name} are not applied: ${problem}`,
            'correct the schema with a migration, or share a new version of the definition',
          ),
        );
      for (const warning of sharing?.warnings ?? [])
        findings.push(finding('sharing', 'warn', `in ${name}, ${warning}`));
    } catch (error) {
      // The token does not cover this database, or it was deleted or moved.
      if (!isOutOfReach(error)) return [...findings, ...unchecked(error)];
    }
  }
  const scope =
    listed.length === MAX_DATABASES ? ` in main and the first ${MAX_DATABASES} databases` : '';
  if (valid > 0)
    findings.unshift(finding('sharing', 'ok', counted(valid, 'valid definition') + scope));
  return findings;
}

function isOutOfReach(error: unknown): boolean {
  const { code } = asQuorliteError(error);
  return code === 'FORBIDDEN' || code === 'NOT_FOUND' || code === 'MOVED';
}

function unchecked(error: unknown): Finding[] {
  return isOutOfReach(error)
    ? []
    : [finding('sharing', 'warn', `cannot be checked: ${reasonOf(error)}`)];
}
