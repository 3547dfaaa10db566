/** `quorlite backup verify`: replays a backup and compares it with the recorded hash. */

import { verifyBackup } from '../../../backup/restore/verify.ts';
import { formatBytes } from '../../../config/units.ts';
import type { RestoreResult, Verification } from '../../../node/restore-contract.ts';
import { oneLine } from '../../../util/control-characters.ts';
import type { Command, Invocation } from '../command.ts';
import type { Output } from '../output.ts';
import {
  askCluster,
  inTemporaryFolder,
  openSource,
  pointOf,
  readsLocally,
  SOURCE_FLAGS,
} from './source.ts';

export const verifyCommand: Command = {
  name: 'verify',
  summary: 'Verify a backup by replaying it and comparing the result with the recorded hash',
  argumentSyntax: '[URL…]',
  flags: SOURCE_FLAGS,
  details: `With --from or --config, runs locally in a temporary directory and needs no cluster. Otherwise the node at URL
runs it. A successful verification of the latest backup is recorded at the backup location, and the metric
quorlite_backup_verified_age_ms reports its age. Exits with code 1 if verification fails.`,
  examples: ['quorlite backup verify', 'quorlite backup verify --from ./backups --key backup.key'],
  run: verify,
};

async function verify(invocation: Invocation): Promise<void> {
  const { flags, output } = invocation;
  const point = pointOf(flags);
  const report = readsLocally(invocation)
    ? await inTemporaryFolder(await openSource(invocation), (options) =>
        verifyBackup(options, point),
      )
    : await askCluster(invocation, 'verify', (backups, request) => backups.verify(request));
  output.result(report, () => printVerification(report, output));
}

export function printVerification(
  report: Verification & Pick<RestoreResult, 'database'>,
  output: Output,
): void {
  const { cluster, index, at, hash, verifiedIndex, bytes, entries, warnings } = report;
  const verdict =
    verifiedIndex === index
      ? output.paint('good', 'matches the recorded hash')
      : output.paint(
          'warn',
          `no hash was recorded at this index; matches the recorded hash at index ${verifiedIndex}`,
        );
  output.line(`backup    cluster ${cluster}, index ${index}, last write ${at}`);
  const name = report.database === undefined ? '' : `${oneLine(report.database)}, `;
  const count = report.databases === undefined ? '' : ` in ${report.databases} databases`;
  output.line(`database  ${name}${formatBytes(bytes)}${count}, ${entries} entries replayed`);
  output.line(`hash      ${hash}: ${verdict}`);
  for (const warning of warnings) output.note(`warning: ${oneLine(warning)}`, 'warn');
}
