/** When a backup counts as proven: it was replayed to its end, had the recorded hash, and nothing on the way was damaged. */

import type { RestorePoint, Verification } from '../../node/restore-contract.ts';
import { asQuorliteError, QuorliteError } from '../../wire/error.ts';
import type { Base } from '../format/base.ts';
import { baseKey } from '../format/names.ts';
import { writeProof } from '../format/proof.ts';
import { discardReplay, type ReplayPlace, replay } from './replay.ts';

/** Replays a backup and throws the result away. The proof of the newest one is noted in the store, where the cluster's metric finds it. */
export async function verifyBackup(
  place: ReplayPlace,
  point: RestorePoint,
  own?: string,
): Promise<Verification> {
  const provenAt = Math.floor(place.platform.clock.wallMs());
  const { machine, base, report } = await replay(place, point, own);
  const { wall } = machine;
  machine.close();
  await discardReplay(place);
  if (report.warnings.some((warning) => concerns(warning, report.cluster, base))) {
    throw new QuorliteError('CORRUPT', report.warnings.join('; '), {
      hint: `index ${report.index} can still be restored; take a new backup: quorlite backup create`,
    });
  }
  if (point.at !== undefined || point.index !== undefined) return report;
  try {
    const index = report.verifiedIndex;
    await writeProof(place.store, report.cluster, { chain: base.chain, index, wall, provenAt });
    return report;
  } catch (error) {
    // Whoever may only read the store has verified it nevertheless.
    return {
      ...report,
      warnings: [
        ...report.warnings,
        `the verification could not be recorded in the store: ${asQuorliteError(error).message}`,
      ],
    };
  }
}

/** Damage that is older than a good copy stays a warning, else no new copy would ever pass. A cluster's keys sort by age. */
function concerns(warning: string, cluster: string, { chain, name }: Base): boolean {
  const at = warning.indexOf(cluster);
  return at >= 0 && warning.slice(at) > baseKey(chain, name);
}
