/** Backup verification: a full replay must match the recorded hashes and find no damage. */

import type { RestorePoint, Verification } from '../../node/restore-contract.ts';
import { asQuorliteError, QuorliteError } from '../../util/error.ts';
import type { Base } from '../format/base.ts';
import { clearGaps } from '../format/gap-records.ts';
import { baseKey } from '../format/object-keys.ts';
import { writeVerificationRecord } from '../format/verification-record.ts';
import { discardReplay, type ReplayOptions, replay } from './replay.ts';

/**
 * Replays a backup and discards the result. Verifying the latest point is recorded in the store,
 * which feeds the cluster's metric.
 */
export async function verifyBackup(
  options: ReplayOptions,
  point: RestorePoint,
  own?: string,
): Promise<Verification> {
  const provenAt = Math.floor(options.platform.clock.wallMs());
  const { machine, base, report } = await replay(options, point, own);
  const { wall } = machine;
  machine.close();
  await discardReplay(options);
  if (report.warnings.some((warning) => concerns(warning, report.cluster, base))) {
    throw new QuorliteError('CORRUPT', report.warnings.join('; '), {
      hint: `index ${report.index} can still be restored; take a new backup: quorlite backup create`,
    });
  }
  // With read-only access, the records stay.
  await clearGaps(options.store, base, report.index).catch(() => {});
  if (point.at !== undefined || point.index !== undefined) return report;
  try {
    const index = report.verifiedIndex;
    await writeVerificationRecord(options.store, report.cluster, {
      chain: base.chain,
      index,
      wall,
      provenAt,
    });
    return report;
  } catch (error) {
    // With read-only access to the store, the verification still succeeds.
    return {
      ...report,
      warnings: [
        ...report.warnings,
        `the verification could not be recorded in the store: ${asQuorliteError(error).message}`,
      ],
    };
  }
}

/**
 * Damage older than a good base is only a warning, or no later backup could pass. A cluster's keys
 * sort by age.
 */
function concerns(warning: string, cluster: string, { chain, name }: Base): boolean {
  const at = warning.indexOf(cluster);
  return at >= 0 && warning.slice(at) > baseKey(chain, name);
}
